//! Finds out what a restart replays, which decides when an upsert sink may delete a lost attempt's keys.

use thalweg_graph::{
    replay::Replay,
    table::{SinkDescriptor, TableDescriptor},
};
use thalweg_plan::{changelog_mode::ChangelogMode, connect::Connectors};

pub(super) fn of(
    sources: &[TableDescriptor],
    sinks: &[&SinkDescriptor],
    connectors: &dyn Connectors,
) -> Replay {
    let upserts = sinks.iter().any(|sink| matches!(connectors.sink_changes(sink), Ok(ChangelogMode::Upsert)));
    if !upserts || sources.is_empty() {
        return Replay::Unbounded;
    }
    if sources.iter().any(starts_at_latest) {
        return Replay::OnlyFromCheckpoint;
    }
    let is_repeatable = |table: &TableDescriptor| {
        connectors.is_bounded(table) && connectors.source_guarantees(table).is_none_or(|it| it.can_replay)
    };
    if sources.iter().all(is_repeatable) { Replay::Bounded } else { Replay::Unbounded }
}

fn starts_at_latest(table: &TableDescriptor) -> bool {
    let mode =
        table.options.get("scan.startup.mode").filter(|mode| !mode.eq_ignore_ascii_case("group-offsets"));
    mode.or_else(|| table.options.get("properties.auto.offset.reset"))
        .is_some_and(|start| start.to_ascii_lowercase().starts_with("latest"))
}
