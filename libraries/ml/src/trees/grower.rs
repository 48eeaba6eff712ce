//! Grows one tree, always splitting the leaf with the highest gain.
//!
//! A pass over the rows for each split would be slow on a disk or a network. So a pass splits all leaves that
//! are among the best as far as is known. Their children may push some of those splits out of the tree again.
//! The tree is the same as with one split at a time, after about as many passes as it has levels.

use serde::{Deserialize, Serialize};
use thalweg_library::{Result, Subtask};

use super::{
    ensemble::Node,
    histogram::{ROWS, Sums, add, subtract},
    rows::{Division, Rows},
    split::{LeafRules, Split},
};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Grower {
    pub leaves_max: usize,
    pub depth_max: usize,
    pub learning_rate: f64,
    pub rules: LeafRules,
}

/// A node that may be in the tree. Candidates have the same numbers as the nodes of [`Rows`].
struct Candidate {
    total: Sums,
    depth: usize,
    split: Option<Split>,
    /// The left child, if the rows have been divided.
    left: Option<usize>,
    /// Kept for one pass, since a split that is not among the best then never will be.
    histogram: Vec<Sums>,
}

impl Grower {
    /// Collective: grows a tree for one score, and adds the tree to that score of the rows.
    pub fn grow(&self, subtask: &mut Subtask, rows: &mut Rows, score: usize) -> Result<Vec<Node>> {
        rows.start_tree();
        let mut histogram = rows.pass(&[], score, &[0])?;
        subtask.sum(histogram.as_flattened_mut())?;
        let mut candidates = vec![self.candidate(rows, histogram, 0)];
        let mut chosen = self.choose(&candidates);
        while chosen.iter().any(|node| candidates[*node].left.is_none()) {
            self.divide(subtask, rows, score, &mut candidates, &chosen)?;
            chosen = self.choose(&candidates);
        }

        let (mut tree, mut leaves, mut nodes) = (Vec::new(), Vec::new(), vec![0]);
        while let Some(&node) = nodes.get(tree.len()) {
            let candidate = &mut candidates[node];
            match (candidate.split.take(), candidate.left) {
                (Some(Split { feature, left_if, gain, .. }), Some(left)) if chosen.contains(&node) => {
                    tree.push(Node::Split { feature, left_if, left: nodes.len(), gain });
                    nodes.extend([left, left + 1]);
                }
                _ => {
                    let value = rows.loss.limit_step(self.learning_rate * self.rules.value(candidate.total));
                    tree.push(Node::Leaf(value));
                    leaves.push((node, value));
                }
            }
        }
        rows.add_leaves(score, &leaves)?;
        Ok(tree)
    }

    fn candidate(&self, rows: &Rows, histogram: Vec<Sums>, depth: usize) -> Candidate {
        let total = histogram[..rows.bins[0].end()].iter().copied().fold([0.0; 3], add);
        let split = (depth < self.depth_max).then(|| self.rules.best_split(rows.bins, &histogram, total));
        Candidate { total, depth, split: split.flatten(), left: None, histogram }
    }

    /// Returns the candidates to split, as far as their gains are known.
    fn choose(&self, candidates: &[Candidate]) -> Vec<usize> {
        let (mut chosen, mut leaves) = (Vec::new(), vec![0]);
        while chosen.len() + 1 < self.leaves_max {
            let gain = |(index, leaf): (usize, &usize)| Some((index, candidates[*leaf].split.as_ref()?.gain));
            let best = leaves.iter().enumerate().filter_map(gain).min_by(|a, b| b.1.total_cmp(&a.1));
            let Some((index, _)) = best else { break };
            let node = leaves.remove(index);
            chosen.push(node);
            leaves.extend(candidates[node].left.into_iter().flat_map(|left| [left, left + 1]));
        }
        chosen
    }

    /// Collective: gives the chosen candidates children. Only the smaller child's histogram is summed from
    /// its rows. The other child's is what remains of the parent's.
    fn divide(
        &self,
        subtask: &mut Subtask,
        rows: &mut Rows,
        score: usize,
        candidates: &mut Vec<Candidate>,
        chosen: &[usize],
    ) -> Result<()> {
        let (mut divisions, mut smaller_children, mut parents) = (Vec::new(), Vec::new(), Vec::new());
        let mut next_left = candidates.len();
        for (node, candidate) in candidates.iter_mut().enumerate().filter(|(_, it)| it.left.is_none()) {
            let histogram = std::mem::take(&mut candidate.histogram);
            let Some(split) = candidate.split.as_ref().filter(|_| chosen.contains(&node)) else { continue };
            let is_right_smaller = 2.0 * split.left[ROWS] > candidate.total[ROWS];
            divisions.push(Division::new(rows.bins, node, split.feature, &split.left_if));
            smaller_children.push(next_left + usize::from(is_right_smaller));
            parents.push((histogram, candidate.depth, is_right_smaller));
            candidate.left = Some(next_left);
            next_left += 2;
        }
        let mut histograms = rows.pass(&divisions, score, &smaller_children)?;
        subtask.sum(histograms.as_flattened_mut())?;
        let histograms = histograms.chunks_exact(histograms.len() / parents.len());
        for ((mut larger, depth, is_right_smaller), smaller) in parents.into_iter().zip(histograms) {
            larger.iter_mut().zip(smaller).for_each(|(sums, smaller)| *sums = subtract(*sums, *smaller));
            let children =
                if is_right_smaller { [larger, smaller.to_vec()] } else { [smaller.to_vec(), larger] };
            candidates.extend(children.map(|histogram| self.candidate(rows, histogram, depth + 1)));
        }
        Ok(())
    }
}

/// Adds a tree of an earlier attempt to one score of the rows.
pub fn replay(rows: &mut Rows, score: usize, tree: &[Node]) -> Result<()> {
    let (mut divisions, mut leaves) = (Vec::new(), Vec::new());
    for (node, kind) in tree.iter().enumerate() {
        match kind {
            Node::Leaf(value) => leaves.push((node, *value)),
            Node::Split { feature, left_if, .. } => {
                divisions.push(Division::new(rows.bins, node, *feature, left_if));
            }
        }
    }
    rows.start_tree();
    rows.pass(&divisions, score, &[])?;
    rows.add_leaves(score, &leaves)
}
