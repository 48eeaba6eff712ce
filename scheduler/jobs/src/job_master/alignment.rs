//! Watermark alignment. A source may run ahead of the slowest source in its group by at most its maximum
//! drift. Subtasks that poll one table also agree on their watermark here.

use std::collections::BTreeMap;

use thalweg_graph::{Attempt, SubtaskId, VertexId, WorkerId};

use super::{Action, JobMaster};

/// The watermarks that sources have reported, in milliseconds.
#[derive(Debug, Default)]
pub struct AlignmentGroups {
    /// The latest of each subtask, by alignment group.
    latest: BTreeMap<String, BTreeMap<SubtaskId, i64>>,
    tables: BTreeMap<VertexId, PolledTable>,
}

/// The reports of the subtasks that poll one table.
#[derive(Debug, Default)]
struct PolledTable {
    highest_ms: Option<i64>,
    polled_ms: BTreeMap<u32, Option<i64>>,
}

impl PolledTable {
    /// Returns the watermark after which every subtask has polled.
    fn polled_by_all(&self, parallelism: u32) -> Option<i64> {
        (0..parallelism).map(|index| self.polled_ms.get(&index).copied().flatten()).min().flatten()
    }
}

impl AlignmentGroups {
    /// Records a source's watermark and returns the group's minimum. `None` excludes the source, for example
    /// while it is idle.
    fn note(&mut self, group: &str, source: SubtaskId, watermark_ms: Option<i64>) -> Option<i64> {
        let group = self.latest.entry(group.to_owned()).or_default();
        match watermark_ms {
            Some(watermark) => group.insert(source, watermark),
            None => group.remove(&source),
        };
        group.values().min().copied()
    }

    /// Removes a stopped source subtask from all groups.
    pub fn forget(&mut self, source: SubtaskId) {
        self.tables.remove(&source.vertex);
        for group in self.latest.values_mut() {
            group.remove(&source);
        }
    }
}

impl JobMaster {
    /// Records a source's watermark and replies with the highest watermark that it may reach.
    pub(super) fn align_source(
        &mut self,
        attempt: Attempt,
        group: &str,
        watermark_ms: Option<i64>,
        max_drift_ms: i64,
    ) {
        let Some(worker) = self.source_worker(attempt) else { return };
        if let Some(slowest) = self.alignment.note(group, attempt.subtask, watermark_ms) {
            let allowed_ms = slowest.saturating_add(max_drift_ms);
            self.actions.push(Action::AlignSource { worker, attempt, allowed_ms });
        }
    }

    /// Records a polling subtask's watermarks and replies with those of its table.
    pub(super) fn share_watermark(
        &mut self,
        attempt: Attempt,
        highest_ms: Option<i64>,
        polled_ms: Option<i64>,
    ) {
        let Some(worker) = self.source_worker(attempt) else { return };
        let SubtaskId { vertex, index } = attempt.subtask;
        let table = self.alignment.tables.entry(vertex).or_default();
        table.highest_ms = table.highest_ms.max(highest_ms);
        table.polled_ms.insert(index, polled_ms);
        let polled_ms = table.polled_by_all(self.execution.graph.vertices[vertex.index()].parallelism);
        self.actions.push(Action::ShareWatermark {
            worker,
            attempt,
            highest_ms: table.highest_ms,
            polled_ms,
        });
    }

    fn source_worker(&self, attempt: Attempt) -> Option<WorkerId> {
        let subtask = self.execution.current(attempt).filter(|subtask| subtask.is_live())?;
        Some(subtask.location()?.worker.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_minimum_ignores_idle_and_stopped_sources() {
        let source = |index| SubtaskId { vertex: VertexId(0), index };
        let mut groups = AlignmentGroups::default();
        assert_eq!(groups.note("a", source(0), Some(50)), Some(50));
        assert_eq!(groups.note("a", source(1), Some(20)), Some(20));
        assert_eq!(groups.note("b", source(2), Some(1)), Some(1), "another group");
        assert_eq!(groups.note("a", source(1), None), Some(50), "it is idle");
        assert_eq!(groups.note("a", source(1), Some(60)), Some(50));
        groups.forget(source(0));
        assert_eq!(groups.note("a", source(1), Some(70)), Some(70));
    }

    #[test]
    fn a_table_waits_for_the_poll_of_every_subtask() {
        let table = PolledTable { highest_ms: Some(9), polled_ms: [(0, Some(9)), (1, Some(5))].into() };
        assert_eq!(table.polled_by_all(2), Some(5));
        assert_eq!(table.polled_by_all(3), None);
    }
}
