//! Groups a program's nodes into operators. A node that needs no exchange runs in the operator of its input, so
//! that rows pass between them as Rust values.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use anyhow::{Result, bail, ensure};

use crate::graph::{Graph, NodeInput, Port, Statement};

pub struct Layout {
    pub graph: Graph,
    /// By the index of their first nodes, which is their id.
    pub operators: BTreeMap<usize, Operator>,
    /// For each node, the id of its operator.
    operator_of: Vec<usize>,
}

#[derive(Default)]
pub struct Operator {
    pub nodes: Vec<usize>,
    /// The ports that are read from outside.
    pub outputs: Vec<Port>,
}

impl Layout {
    pub fn of(graph: Graph) -> Result<Self> {
        if let Some(fault) = &graph.fault {
            bail!("{fault}");
        }
        let (mut layout, mut uids) =
            (Self { graph, operators: BTreeMap::new(), operator_of: Vec::new() }, BTreeSet::new());
        let mut read = Vec::new();
        for (index, node) in layout.graph.nodes.iter().enumerate() {
            if let Some(uid) = &node.uid {
                ensure!(
                    uids.insert(uid),
                    "{} has the uid `{uid}`, and so has another step",
                    node.description()
                );
            }
            let id = match &node.input {
                NodeInput::Chained(port) => layout.operator_of[port.node],
                _ => index,
            };
            layout.operator_of.push(id);
            layout.operators.entry(id).or_default().nodes.push(index);
            if let NodeInput::Exchange(input) = &node.input {
                read.extend(input.ports.iter().chain(&input.broadcast));
            }
        }
        read.extend(layout.graph.statements.iter().filter_map(|statement| match statement {
            Statement::View { port, .. } => Some(port),
            Statement::Sql(_) | Statement::Function(_) => None,
        }));
        for port in read {
            let outputs = &mut layout.operators.entry(layout.operator_of[port.node]).or_default().outputs;
            if !outputs.contains(port) {
                outputs.push(port.clone());
            }
        }
        Ok(layout)
    }

    /// Returns the id of the operator with a port that is read from outside, and the port's index there.
    pub fn locate(&self, port: &Port) -> (usize, usize) {
        let id = self.operator_of[port.node];
        (id, self.operators[&id].outputs.iter().position(|output| output == port).unwrap_or_default())
    }

    /// Returns a digest of an operator's steps and outputs, which is the same in every process of one executable.
    pub fn signature(&self, operator: &Operator) -> String {
        let mut hasher = DefaultHasher::new();
        for node in operator.nodes.iter().map(|node| &self.graph.nodes[*node]) {
            (&node.kind, node.location, node.state.as_ref().map(|state| &state.function)).hash(&mut hasher);
        }
        operator
            .outputs
            .iter()
            .for_each(|port| (port.node, &port.row_type, &port.key_type).hash(&mut hasher));
        format!("{:016x}", hasher.finish())
    }
}
