//! Reports on a planned streaming job: the changelog mode of each vertex, and the operators with unbounded
//! state.

use thalweg_graph::{
    JobGraph, JobVertex, SqlError,
    options::{self, StateBackend},
    sql_error::SqlErrorCode,
};
use thalweg_plan::stream::{ChainInput, OperatorKind, StreamFragment, TwoInputKind};

/// Returns one line per vertex with its changelog mode in Flink's notation, such as `[I,UB,UA,D]`.
pub fn changelog_modes(graph: &JobGraph) -> Result<Vec<String>, SqlError> {
    let line = |vertex: &JobVertex| {
        let mode = if fragment(vertex)?.updating { "[I,UB,UA,D]" } else { "[I]" };
        Ok(format!("Vertex {}: {mode}", vertex.id.0))
    };
    graph.vertices.iter().map(line).collect()
}

/// Describes each operator whose state grows for as long as the job runs.
pub fn growing(graph: &JobGraph) -> Result<Vec<String>, SqlError> {
    let has_ttl = !graph.options.get(&options::STATE_TTL).unwrap_or_default().is_zero();
    let grows = |hinted_ms: Option<u64>| hinted_ms.map_or(!has_ttl, |hinted_ms| hinted_ms == 0);
    let on_disk = graph.options.get(&options::STATE_BACKEND) != Ok(StateBackend::Memory);
    // Some operators keep their state in memory even if the backend may spill.
    let in_memory = if on_disk { ", in memory" } else { "" };
    let mut growing = Vec::new();
    for vertex in &graph.vertices {
        let fragment = fragment(vertex)?;
        // Window and interval joins are not listed, because the watermark expires their rows.
        if let ChainInput::TwoInput { name, kind: TwoInputKind::Join(join), .. } = &fragment.input
            && let Some(sides) = match join.state_ttl_ms.map(grows) {
                [true, true] => Some("both sides"),
                [true, false] => Some("its left side"),
                [false, true] => Some("its right side"),
                [false, false] => None,
            }
        {
            let location = if join.left_keys.is_empty() { in_memory } else { "" };
            growing.push(format!("`{name}` of vertex {} keeps every row of {sides}{location}", vertex.id.0));
        }
        if let ChainInput::TwoInput { name, kind: TwoInputKind::TemporalJoin(_), .. } = &fragment.input {
            growing.push(format!(
                "`{name}` of vertex {} keeps the last version of each key{in_memory}",
                vertex.id.0
            ));
        }
        for operator in fragment.chain.iter().filter(|operator| operator.kind.has_state()) {
            let (state, location) = match &operator.kind {
                OperatorKind::GroupAggregate(aggregate) if grows(aggregate.state_ttl_ms) => {
                    ("a result for each key", "")
                }
                OperatorKind::OverAggregate(_) | OperatorKind::OverByArrival(_) => {
                    ("the last rows of each key", "")
                }
                OperatorKind::MatchRetractions { .. } | OperatorKind::MatchKnownRetractions { .. }
                    if !has_ttl =>
                {
                    ("every row that may be retracted", "")
                }
                OperatorKind::SinkUpsertMaterializer { .. } if !has_ttl => ("every row of the sink", ""),
                OperatorKind::OverPartitions(over)
                    if over.event_time.is_none_or(|event_time| event_time.history != Some(0)) =>
                {
                    ("all rows of each partition", in_memory)
                }
                OperatorKind::MatchRecognize { spec, .. } if spec.clause.within_ms.is_none() => {
                    ("the rows of each partial match, since its pattern has no `WITHIN`", "")
                }
                OperatorKind::MatchRecognize { spec, .. }
                    if spec.clause.keys > 0 && spec.clause.definition.remembers_partitions() =>
                {
                    ("the last rows or the number of matches of each partition", "")
                }
                OperatorKind::ChangelogNormalize { .. } => ("the last row of each key", ""),
                OperatorKind::TopN(top_n) if !has_ttl && !top_n.partition_by.is_empty() => {
                    ("rows of each partition", "")
                }
                _ => continue,
            };
            growing.push(format!("`{}` of vertex {} keeps {state}{location}", operator.name, vertex.id.0));
        }
    }
    Ok(growing)
}

fn fragment(vertex: &JobVertex) -> Result<StreamFragment, SqlError> {
    StreamFragment::decode(&vertex.fragment.plan)
        .map_err(|error| SqlError::new(SqlErrorCode::Internal, error.to_string()))
}
