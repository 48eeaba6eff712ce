//! Finds out whether restored state needs `table.exec.legacy-filter-order`.

use thalweg_graph::{JobGraph, JobId, RuntimeMode, checkpoint::StateMeaning, options::LEGACY_FILTER_ORDER};

use super::Session;
use crate::{parser::Command, planner::fitting_states};

impl Session {
    /// Returns a copy of the session with the option on, if its plan fits the `stored` state better.
    pub(super) async fn with_legacy_filters(
        &self,
        command: &Command,
        job: JobId,
        stored: &[StateMeaning],
    ) -> Option<Self> {
        let mut legacy = self.clone();
        if legacy.options.0.insert(LEGACY_FILTER_ORDER.name.to_owned(), true.to_string()).is_some() {
            return None;
        }
        let new = Box::pin(self.trial_plan(command, job)).await?;
        let old = Box::pin(legacy.trial_plan(command, job)).await?;
        if old.state_meanings() == new.state_meanings() {
            return None;
        }
        // All checkpoints without meanings are older than the option.
        (stored.is_empty() || fit(old, stored) > fit(new, stored)).then_some(legacy)
    }

    async fn trial_plan(&self, command: &Command, job: JobId) -> Option<JobGraph> {
        let state = self.state();
        let roots = self.stream_roots(command, &state).await?;
        self.plan_anew(roots, "", job, &state, RuntimeMode::Streaming).await.ok()
    }
}

/// Counts the states that the job would restore, and then the equal parts of their meanings. The second count
/// decides if the state also needs another legacy option, so that neither plan restores it.
fn fit(graph: JobGraph, stored: &[StateMeaning]) -> (usize, usize) {
    let planned = graph.state_meanings();
    let aspects = stored.iter().flat_map(|state| &state.aspects);
    let equal = aspects
        .filter(|&(aspect, texts)| planned.iter().any(|state| state.aspects.get(aspect) == Some(texts)));
    (fitting_states(graph, stored).unwrap_or(0), equal.count())
}
