//! Renders a job graph as `EXPLAIN` text, and as the JSON of Flink's `/jobs/:id/plan` and `flink info`.

use std::fmt::Write as _;

use serde_json::{Value, json};

use crate::{JobGraph, JobVertex, VertexOutput, exchange::ExchangeKind};

/// The columns that the text of `EXPLAIN` should fit in.
pub const WIDTH: usize = 110;
/// However deep in a tree a line is, its text gets this many columns.
const TEXT_WIDTH_MIN: usize = 30;

/// Renders each vertex with its inputs, operators and output.
pub fn text(graph: &JobGraph) -> String {
    let mut out = String::new();
    for vertex in &graph.vertices {
        let _ = writeln!(out, "Vertex {} (parallelism {}): {}", vertex.id.0, vertex.parallelism, vertex.name);
        for edge in graph.inputs(vertex.id) {
            if edge.is_feedback() {
                let _ = writeln!(out, "  <- its own subtasks [feedback] {}", edge.id);
                continue;
            }
            let kind = exchange_word(edge.kind);
            let strategy = edge.partitioning.ship_strategy();
            let _ = writeln!(out, "  <- Vertex {} [{strategy}, {kind}] {}", edge.source.0, edge.id);
        }
        for line in vertex.fragment.display.lines() {
            let _ = writeln!(out, "  {line}");
        }
        for source in &vertex.sources {
            let splits: usize = source.partitions.iter().map(Vec::len).sum();
            let _ = writeln!(out, "  splits of {}: {splits}", source.table);
        }
        if let Some(output) = output_text(vertex) {
            let _ = writeln!(out, "  -> {output}");
        }
    }
    out
}

fn output_text(vertex: &JobVertex) -> Option<String> {
    match &vertex.output {
        VertexOutput::Edges => None,
        VertexOutput::Result | VertexOutput::LiveResult => Some("client".to_owned()),
        VertexOutput::Sink(sink) if sink.overwrite => Some(format!("{} (overwrite)", sink.table.path)),
        VertexOutput::Sink(sink) => Some(sink.table.path.to_string()),
    }
}

/// Returns the word by which plans name the kind.
pub fn exchange_word(kind: ExchangeKind) -> &'static str {
    match kind {
        ExchangeKind::Pipelined => "pipelined",
        ExchangeKind::Blocking => "blocking",
    }
}

/// Breaks a line of a tree at spaces, so that it fits in `width` columns. The further lines are indented and
/// continue the tree's branches. A word is never broken.
pub fn wrap(line: &str, width: usize) -> Vec<String> {
    let mut rest = line.trim_start_matches([' ', '│', '├', '└', '─']);
    let mut margin = line[..line.len() - rest.len()].to_owned();
    let hanging = format!("{}    ", margin.replace('├', "│").replace(['└', '─'], " "));
    let mut lines = Vec::new();
    while let Some(space) = break_at(rest, width.saturating_sub(margin.chars().count()).max(TEXT_WIDTH_MIN)) {
        lines.push(format!("{margin}{}", &rest[..space]));
        rest = &rest[space + 1..];
        margin.clone_from(&hanging);
    }
    lines.push(format!("{margin}{rest}"));
    lines
}

/// Returns the space at which to break a text that is longer than `width`, if possible one after a comma.
fn break_at(text: &str, width: usize) -> Option<usize> {
    let (end, first_beyond) = text.char_indices().nth(width)?;
    let fitting = &text[..end + first_beyond.len_utf8()];
    let after_comma = fitting.rfind(", ").map(|comma| comma + 1).filter(|space| *space > end / 3);
    after_comma.or_else(|| fitting.rfind(' ')).or_else(|| text.find(' '))
}

/// Renders the graph like Flink's `/jobs/:jobid/plan`: `{jid, name, type, nodes}`.
pub fn json(graph: &JobGraph) -> Value {
    let nodes: Vec<Value> = graph.vertices.iter().rev().map(|vertex| node(graph, vertex)).collect();
    json!({ "jid": graph.job, "name": graph.name, "type": graph.mode, "nodes": nodes })
}

fn node(graph: &JobGraph, vertex: &JobVertex) -> Value {
    let inputs: Vec<Value> = graph
        .inputs(vertex.id)
        .filter(|edge| !edge.is_feedback())
        .enumerate()
        .map(|(num, edge)| {
            json!({
                "num": num,
                "id": edge.source.to_string(),
                "ship_strategy": edge.partitioning.ship_strategy(),
                "exchange": match edge.kind {
                    ExchangeKind::Pipelined => "pipelined_bounded",
                    ExchangeKind::Blocking => "blocking",
                },
            })
        })
        .collect();
    json!({
        "id": vertex.id.to_string(),
        "parallelism": vertex.parallelism,
        "operator": "",
        "operator_strategy": "",
        "description": vertex.name,
        "plan": vertex.fragment.display,
        "inputs": inputs,
        "optimizer_properties": {},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_is_broken_below_its_branch() {
        let line = "│  ├─ Scan: größen, columns=[first, second], filter=[first > 10 AND second < 20]";
        let expected =
            ["│  ├─ Scan: größen, columns=[first, second],", "│  │      filter=[first > 10 AND second < 20]"];
        assert_eq!(wrap(line, 60), expected);
        assert_eq!(wrap(line, WIDTH), [line]);
    }

    #[test]
    fn a_word_is_never_broken() {
        let word = "ß".repeat(50);
        assert_eq!(wrap(&format!("a {word} b"), 40), ["a", &format!("    {word}"), "    b"]);
        assert_eq!(wrap("", 0), [""]);
    }
}
