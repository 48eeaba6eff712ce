//! The partial matches of one key.
//!
//! Partial matches share their events, as in Flink's shared buffer. Each refers to its last node, and a node refers
//! to the node before it. Savepoints hold all fields but `live_nodes`.

use std::{collections::VecDeque, iter};

use crate::automaton::StateId;

/// With fewer unused nodes than this, a compaction costs more than it saves.
const UNUSED_NODES_MIN: usize = 8;

/// All that a [`Matcher`](super::Matcher) keeps for one key.
#[derive(Debug)]
pub struct KeyState<T> {
    /// The events that nodes refer to, in their order.
    pub events: Vec<T>,
    pub nodes: Vec<Node>,
    /// In the order of their first events.
    pub partial: Vec<PartialMatch>,
    /// Matches that a partial match with an earlier first event may still discard, in the same order.
    pub complete: VecDeque<PartialMatch>,
    /// The number of nodes after the last compaction.
    pub live_nodes: usize,
}

/// An event that a stage has taken.
#[derive(Debug, Clone, Copy)]
pub struct Node {
    pub event: u32,
    pub stage: u16,
    pub previous: Option<u32>,
}

/// One path through the automaton.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartialMatch {
    pub state: StateId,
    pub last_node: u32,
    pub first_event: u32,
    pub start_ms: i64,
    /// The first stage that may take a further event.
    pub open_stage: u16,
}

impl<T> Default for KeyState<T> {
    fn default() -> Self {
        let (events, nodes, partial, complete) = Default::default();
        Self { events, nodes, partial, complete, live_nodes: 0 }
    }
}

impl<T> KeyState<T> {
    /// Returns whether nothing needs to be kept.
    pub fn is_empty(&self) -> bool {
        self.partial.is_empty() && self.complete.is_empty()
    }

    /// Drops the nodes and events that no match needs, once they may be half of all.
    pub(super) fn compact(&mut self) {
        if self.is_empty() {
            self.events.clear();
            self.nodes.clear();
            self.live_nodes = 0;
        }
        if self.nodes.len() < 2 * self.live_nodes + UNUSED_NODES_MIN {
            return;
        }
        let (mut has_node, mut has_event) = (vec![false; self.nodes.len()], vec![false; self.events.len()]);
        self.partial
            .iter()
            .chain(&self.complete)
            .for_each(|partial| has_node[partial.last_node as usize] = true);
        for (index, node) in self.nodes.iter().enumerate().rev() {
            if has_node[index] {
                has_event[node.event as usize] = true;
                node.previous.into_iter().for_each(|previous| has_node[previous as usize] = true);
            }
        }
        let (new_node, new_event) =
            (retain(&mut self.nodes, &has_node), retain(&mut self.events, &has_event));
        for node in &mut self.nodes {
            node.event = new_event[node.event as usize];
            node.previous = node.previous.map(|previous| new_node[previous as usize]);
        }
        for partial in self.partial.iter_mut().chain(&mut self.complete) {
            partial.last_node = new_node[partial.last_node as usize];
            partial.first_event = new_event[partial.first_event as usize];
        }
        self.live_nodes = self.nodes.len();
    }
}

/// Returns the nodes of a match, from the last to the first.
pub(super) fn path(nodes: &[Node], last: Option<u32>) -> impl Iterator<Item = &Node> {
    let node = |index: Option<u32>| index.map(|index| &nodes[index as usize]);
    iter::successors(node(last), move |later| node(later.previous))
}

/// Keeps the marked items, and returns the new index of each.
fn retain<I>(items: &mut Vec<I>, is_kept: &[bool]) -> Vec<u32> {
    let (mut indexes, mut kept) = (Vec::with_capacity(items.len()), 0);
    items.retain(|_| {
        let keeps = is_kept[indexes.len()];
        indexes.push(kept);
        kept += u32::from(keeps);
        keeps
    });
    indexes
}
