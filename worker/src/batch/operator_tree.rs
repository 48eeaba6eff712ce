//! Draws a lowered plan as a tree, last operator first.
//!
//! An only input stands right below its operator. So the tree gets wider only where it branches.

use super::{
    details::{self, source_below},
    measured::{is_hidden, unwrapped},
    node::Plan,
};

/// Returns each operator's line together with its node.
pub fn operator_lines(plan: &Plan) -> Vec<(String, Plan)> {
    let mut lines = Vec::new();
    // Each node with the margin of its own line, and that of the lines below it.
    let mut waiting = vec![(plan, String::new(), String::new())];
    while let Some((node, own, below)) = waiting.pop() {
        let operator = unwrapped(node);
        let inputs = if source_below(operator).is_some() { Vec::new() } else { operator.children() };
        if let ([input], true) = (&inputs[..], is_hidden(operator)) {
            waiting.push((*input, own, below));
            continue;
        }
        lines.push((own + &details::line(operator), node.clone()));
        for (position, input) in inputs.iter().enumerate().rev() {
            let (branch, trunk) = match inputs.len() {
                1 => ("", ""),
                count if position + 1 == count => ("└─ ", "   "),
                _ => ("├─ ", "│  "),
            };
            waiting.push((*input, format!("{below}{branch}"), format!("{below}{trunk}")));
        }
    }
    lines
}
