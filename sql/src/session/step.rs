//! Plans `CALL system.run_command(..)` and the file operations. See [`thalweg_plan::step`].

use std::{collections::BTreeMap, time::UNIX_EPOCH};

use datafusion::execution::SessionState;
use thalweg_graph::{
    RuntimeMode,
    options::{FIXED_DELAY_ATTEMPTS, FIXED_DELAY_DELAY, RESTART_STRATEGY, RUN_FAILED_AT},
    table::{Column, SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_plan::{
    external_catalog::ProcedureJob,
    step::{CONNECTOR, PROCEDURE, PROCEDURES, Parameters, SINCE_FAILED_RUN, Step},
};

use super::Session;
use crate::{
    catalog::Name,
    error::PlanError,
    planner::{Root, RootOutput},
};

/// Returns the name and the parameters of the step that a `CALL` names, if it names one.
pub(super) fn find(name: &Name) -> Option<(&'static str, Parameters)> {
    let [system, procedure] = &name.parts[..] else { return None };
    let found = PROCEDURES.iter().find(|(known, _)| known.eq_ignore_ascii_case(procedure));
    found.copied().filter(|_| system.eq_ignore_ascii_case("system"))
}

/// Returns the options that make the retries of a command the restarts of its job.
pub(super) fn restart_options(root: &Root) -> Vec<(String, String)> {
    let RootOutput::Sink(sink) = &root.output else { return Vec::new() };
    let Ok(Step::Command(command)) = Step::of(&sink.table.options) else { return Vec::new() };
    vec![
        (RESTART_STRATEGY.name.to_owned(), "fixed-delay".to_owned()),
        (FIXED_DELAY_ATTEMPTS.name.to_owned(), command.retries.to_string()),
        (FIXED_DELAY_DELAY.name.to_owned(), format!("{} ms", command.retry_delay.as_millis())),
    ]
}

impl Session {
    pub(super) async fn step_root(
        &self,
        name: &str,
        mut options: BTreeMap<String, String>,
        state: &SessionState,
    ) -> Result<Root, PlanError> {
        options.insert("connector".to_owned(), CONNECTOR.to_owned());
        options.insert(PROCEDURE.to_owned(), name.to_owned());
        // The time is the leader's, and a worker's clock may differ.
        if let Some(failed_ms) = self.options.0.get(RUN_FAILED_AT).and_then(|text| text.parse().ok()) {
            let since_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis().saturating_sub(failed_ms);
            options.insert(SINCE_FAILED_RUN.to_owned(), format!("{since_ms} ms"));
        }
        let table = TableDescriptor {
            path: TablePath::of_files(name),
            columns: vec![Column { name: "unused".to_owned(), data_type: "INT".to_owned(), nullable: true }],
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: Vec::new(),
            options,
        };
        self.connectors.validate(&table)?;
        let sink = SinkDescriptor { table, overwrite: false, static_partition: BTreeMap::new() };
        let job = ProcedureJob { source: None, sink };
        let plan = self.binder(state, RuntimeMode::Batch).bind_procedure(&job).await?;
        Ok(Root { plan, output: RootOutput::Sink(Box::new(job.sink)) })
    }
}
