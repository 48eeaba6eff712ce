//! Watermark alignment. A source may run ahead of the slowest source in its group by at most its maximum
//! drift. Subtasks that poll one table also learn the highest of their watermarks here.

use std::collections::BTreeMap;

use thalweg_graph::{Attempt, SubtaskId, VertexId, WorkerId};

use super::{Action, JobMaster};

/// The watermarks that sources have reported, in milliseconds.
#[derive(Debug, Default)]
pub struct AlignmentGroups {
    /// The latest of each subtask, by alignment group.
    latest: BTreeMap<String, BTreeMap<SubtaskId, i64>>,
    /// The highest of each source that polls a table.
    highest: BTreeMap<VertexId, Option<i64>>,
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
        self.highest.remove(&source.vertex);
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

    /// Records a polling subtask's watermark and replies with the highest one of its source.
    pub(super) fn share_watermark(&mut self, attempt: Attempt, watermark_ms: Option<i64>) {
        let Some(worker) = self.source_worker(attempt) else { return };
        let highest = self.alignment.highest.entry(attempt.subtask.vertex).or_default();
        *highest = watermark_ms.max(*highest);
        if let Some(watermark_ms) = *highest {
            self.actions.push(Action::ShareWatermark { worker, attempt, watermark_ms });
        }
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
}
