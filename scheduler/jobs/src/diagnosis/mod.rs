//! Explains in plain words why a job waits, restarts, is slow or late, or has failed.
//!
//! [`diagnose`] applies rules to the [`Facts`] that the dispatcher gathers. It uses no clock and no I/O.
//! `thalweg why`, an attached client and REST all show its findings. `docs/operations/diagnosis.md` lists
//! their codes.

mod facts;
mod finding;
mod words;
mod failures;
mod waiting;
mod slow;
mod late;
mod state;
mod scaling;
mod change_log;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thalweg_graph::{JobId, JobStatus};
use thalweg_scheduler_core::graph_schemas;

pub use self::{
    facts::{Facts, Supply, TaskFacts, VertexFacts, Wait},
    finding::{Finding, Level},
    scaling::describe_decision,
};

/// What the rules found about one job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Diagnosis {
    #[serde(rename = "jid")]
    #[schemars(with = "graph_schemas::JobId")]
    pub job: JobId,
    pub name: String,
    #[serde(rename = "state")]
    #[schemars(with = "graph_schemas::JobStatus")]
    pub status: JobStatus,
    /// Restarts counted against the restart strategy.
    pub restarts: u32,
    /// Causes come before their possible effects. Never empty.
    pub findings: Vec<Finding>,
}

/// Applies all rules to a job.
pub fn diagnose(facts: &Facts) -> Diagnosis {
    let mut findings = Vec::new();
    findings.extend(failures::restart(facts));
    findings.extend(failures::silent_workers(facts));
    findings.extend(waiting::reason(facts).or_else(|| state::phase(facts)));
    if facts.status() == JobStatus::Running {
        findings.extend(slow::bottlenecks(facts));
        findings.extend(slow::checkpoints(facts));
        findings.extend(late::watermarks(facts));
    }
    findings.extend(late::dropped_rows(facts));
    let progress = [change_log::readers(facts), scaling::autoscaler(facts)].concat();
    if findings.is_empty() && progress.iter().all(|finding| finding.level == Level::Note) {
        findings.push(state::healthy(facts));
    }
    findings.extend(progress);
    let summary = &facts.job.summary;
    Diagnosis {
        job: summary.job,
        name: summary.name.clone(),
        status: summary.status,
        restarts: facts.job.restarts,
        findings,
    }
}

#[cfg(test)]
mod tests;
