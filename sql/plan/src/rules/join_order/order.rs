//! Finds the cheapest join order over sets of relations, represented as bit masks. It considers bushy trees but
//! no cross products.

use std::{collections::HashMap, rc::Rc};

use super::join_graph::{ColumnRef, JoinGraph};
use crate::rules::cardinality::{CONDITION_SELECTIVITY, Cardinality, ColumnValues, Estimator, join_keys};

/// The cost of a build row, which is hashed, stored and looked up. A probe row and an output row each cost 1.
const BUILD_ROW_COST: f64 = 3.0;

/// With more relations than this, trying all trees takes too long.
const EXHAUSTIVE_RELATIONS_MAX: usize = 10;

/// A join tree over the relations of a graph.
#[derive(Debug, Clone, PartialEq)]
pub enum Tree {
    /// An index into the graph's relations.
    Relation(usize),
    /// A hash join that builds on the side with fewer estimated rows.
    Join { build: Box<Tree>, probe: Box<Tree>, build_rows: f64 },
}

/// The cheapest known plan for one set of relations.
#[derive(Clone, Copy)]
struct Best {
    cost: f64,
    rows: f64,
    /// The build set and the probe set. `None` for a single relation.
    split: Option<(u64, u64)>,
}

struct Search<'a> {
    graph: &'a JoinGraph,
    relations: Vec<Rc<Cardinality>>,
    best: HashMap<u64, Best>,
}

/// Returns the cheapest tree, or `None` if a row count is unknown or the graph is not connected.
pub fn cheapest(graph: &JoinGraph, estimator: &mut Estimator) -> Option<Tree> {
    let relations =
        graph.relations.iter().map(|relation| estimator.of(relation)).collect::<Option<Vec<_>>>()?;
    let single = |(position, relation): (usize, &Rc<Cardinality>)| {
        (1 << position, Best { cost: 0.0, rows: relation.rows, split: None })
    };
    let (best, all) =
        (relations.iter().enumerate().map(single).collect(), u64::MAX >> (64 - relations.len()));
    let mut search = Search { graph, relations, best };
    if graph.relations.len() <= EXHAUSTIVE_RELATIONS_MAX {
        search.exhaustively(all);
    } else {
        search.greedily();
    }
    search.tree(all)
}

impl Search<'_> {
    /// Dynamic programming. A subset's mask is smaller than the set's, so all subsets are already solved.
    fn exhaustively(&mut self, all: u64) {
        let mut is_connected = vec![false; all as usize + 1];
        for set in 1..=all {
            let mut part = (set - 1) & set;
            while part > 0 {
                let rest = set & !part;
                if part < rest
                    && is_connected[part as usize]
                    && is_connected[rest as usize]
                    && let Some(joined) = self.join(part, rest)
                {
                    let known = self.best.entry(set).or_insert(joined);
                    let rows = known.rows.min(joined.rows);
                    *known = Best { rows, ..if joined.cost < known.cost { joined } else { *known } };
                }
                part = (part - 1) & set;
            }
            is_connected[set as usize] = self.best.contains_key(&set);
        }
    }

    /// Joins the two trees with the smallest result, until one is left. See Fegaras, "A New Heuristic for
    /// Optimizing Large Queries".
    fn greedily(&mut self) {
        let mut trees: Vec<u64> = (0..self.relations.len()).map(|position| 1 << position).collect();
        loop {
            let pairs =
                trees.iter().enumerate().flat_map(|(count, b)| trees[..count].iter().map(move |a| (*a, *b)));
            let joins = pairs.filter_map(|(a, b)| Some((a | b, self.join(a, b)?)));
            let smallest =
                joins.min_by(|(_, a), (_, b)| a.rows.total_cmp(&b.rows).then(a.cost.total_cmp(&b.cost)));
            let Some((set, joined)) = smallest else { return };
            trees.retain(|tree| tree & set == 0);
            trees.push(set);
            self.best.insert(set, joined);
        }
    }

    /// Joins two solved sets. Returns `None` if no equality connects them.
    fn join(&self, a: u64, b: u64) -> Option<Best> {
        let keys =
            self.graph.classes.iter().filter_map(|class| Some([self.key(class, a)?, self.key(class, b)?]));
        let keys = Some(keys.collect::<Vec<_>>()).filter(|keys| !keys.is_empty())?;
        let conditions = self.graph.conditions.iter().filter(|condition| {
            let set = condition.columns.iter().fold(0, |set, member| set | 1 << member.relation);
            set & !(a | b) == 0 && set & !a != 0 && set & !b != 0
        });
        let (left, right) = (self.best.get(&a)?, self.best.get(&b)?);
        let selectivity = CONDITION_SELECTIVITY.powi(conditions.count() as i32) / join_keys(&keys);
        let rows = (left.rows * right.rows * selectivity).max(1.0);
        let (few, many) = (left.rows.min(right.rows), left.rows.max(right.rows));
        let cost = left.cost + right.cost + few * BUILD_ROW_COST + many + rows;
        Some(Best { cost, rows, split: Some(if left.rows <= right.rows { (a, b) } else { (b, a) }) })
    }

    /// Describes the equal columns of a class within a set. They have only the values that all of them have,
    /// and belong to the largest relation, which is the likeliest to have a whole composite key.
    fn key(&self, class: &[ColumnRef], set: u64) -> Option<ColumnValues> {
        let members = class.iter().filter(|member| set >> member.relation & 1 == 1);
        members.map(|member| self.relations[member.relation].columns[member.column]).reduce(|a, b| {
            ColumnValues {
                domain: a.domain.min(b.domain),
                allowed: a.distinct().min(b.distinct()),
                ..if a.source.rows >= b.source.rows { a } else { b }
            }
        })
    }

    fn tree(&self, set: u64) -> Option<Tree> {
        Some(match self.best.get(&set)?.split {
            None => Tree::Relation(set.trailing_zeros() as usize),
            Some((build, probe)) => Tree::Join {
                build: Box::new(self.tree(build)?),
                probe: Box::new(self.tree(probe)?),
                build_rows: self.best.get(&build)?.rows,
            },
        })
    }
}
