//! Divides ranges of event numbers into runs of a single kind, so that fields can be generated in tight
//! loops.

use std::ops::Range;

use super::{
    kind::{KINDS, Kind},
    options::Proportions,
};

/// Consecutive events of one kind within one round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Run {
    /// The number of the first event.
    pub event: u64,
    pub len: u64,
    pub round: u64,
    /// The first event's index among the events of its kind in the round.
    pub position: u64,
}

/// The runs that make up one batch.
#[derive(Debug, Default)]
pub struct Runs {
    /// The runs of each kind, indexed by its discriminant.
    pub of: [Vec<Run>; 3],
    /// The kind and length of every run, in row order.
    pub order: Vec<(Kind, usize)>,
    /// The total number of events.
    pub rows: usize,
}

impl Runs {
    /// Divides the event numbers into runs, keeping only the selected `kinds`.
    pub fn new(proportions: &Proportions, numbers: &[Range<u64>], kinds: [bool; 3]) -> Self {
        let mut runs = Self::default();
        for range in numbers {
            let mut event = range.start;
            while event < range.end {
                let (round, within) = (event / proportions.total, event % proportions.total);
                event += runs.add(proportions, kinds, round, within, range.end - event);
            }
        }
        runs
    }

    /// Adds the run that starts at position `within` of a round, if its kind is selected. Returns its length
    /// either way.
    fn add(
        &mut self,
        proportions: &Proportions,
        kinds: [bool; 3],
        round: u64,
        within: u64,
        most: u64,
    ) -> u64 {
        let mut begin = 0;
        for kind in KINDS {
            let count = proportions.of[kind as usize];
            if within < begin + count {
                let len = (begin + count - within).min(most);
                if kinds[kind as usize] {
                    let event = round * proportions.total + within;
                    self.of[kind as usize].push(Run { event, len, round, position: within - begin });
                    self.order.push((kind, len as usize));
                    self.rows += len as usize;
                }
                return len;
            }
            begin += count;
        }
        most
    }
}

/// Generates one value per event. `of_run` does the per-run setup and returns the per-event function.
pub fn each<T, F: FnMut(u64) -> T>(runs: &[Run], mut of_run: impl FnMut(&Run) -> F) -> Vec<T> {
    let mut values = Vec::with_capacity(runs.iter().map(|run| run.len as usize).sum());
    for run in runs {
        values.extend((run.event..run.event + run.len).map(of_run(run)));
    }
    values
}

/// Iterates over the event numbers in `runs`.
pub fn events(runs: &[Run]) -> impl Iterator<Item = u64> {
    runs.iter().flat_map(|run| run.event..run.event + run.len)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: Proportions = Proportions { total: 50, of: [1, 3, 46] };

    #[test]
    fn a_round_has_its_kinds_in_order() {
        let runs = Runs::new(&ALL, &[48..55], [true; 3]);
        assert_eq!(runs.order, [(Kind::Bid, 2), (Kind::Person, 1), (Kind::Auction, 3), (Kind::Bid, 1)]);
        assert_eq!(runs.of[2][0], Run { event: 48, len: 2, round: 0, position: 44 });
        assert_eq!(runs.of[1], [Run { event: 51, len: 3, round: 1, position: 0 }]);
        assert_eq!(runs.rows, 7);
    }

    #[test]
    fn unselected_kinds_are_skipped() {
        let runs = Runs::new(&ALL, &[0..100, 200..202], [true, false, false]);
        let persons: Vec<u64> = events(&runs.of[0]).collect();
        assert_eq!(persons, [0, 50, 200]);
        assert_eq!(runs.rows, 3);
    }
}
