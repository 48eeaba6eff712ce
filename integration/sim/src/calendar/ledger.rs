//! Records the jobs of every scheduled time, and checks each that starts.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use anyhow::{Context as _, Result, ensure};

use super::pipelines::{DAY_MS, HOUR_MS, Stage, WAIT_DAYS, name};

/// A stage and the number of one of its times.
pub type Turn = (usize, u64);

/// What the jobs of a seed have done so far.
#[derive(Debug)]
pub struct Ledger {
    seed: u64,
    pub stages: Vec<Stage>,
    /// By stage and turn.
    jobs: Vec<Vec<Job>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Job {
    /// None has started, or the last one has failed.
    Absent,
    Running,
    Succeeded,
}

impl Ledger {
    /// Creates a ledger without jobs.
    pub fn new(seed: u64, stages: Vec<Stage>) -> Self {
        let jobs = stages.iter().map(|stage| vec![Job::Absent; stage.times() as usize]).collect();
        Self { seed, stages, jobs }
    }

    /// Returns when a feed's file for a scheduled time comes: mostly early, sometimes late, rarely too late.
    pub fn arrival_ms(&self, feed: usize, time_ms: u64) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.seed, feed, time_ms).hash(&mut hasher);
        match hasher.finish() % 5_000 {
            0 => time_ms + (WAIT_DAYS + 1) * DAY_MS,
            late @ 1..500 => time_ms + late * 2 * HOUR_MS / 500,
            _ => time_ms - HOUR_MS,
        }
    }

    /// Checks a job that starts at the true time `now_ms`, when no clock has shown more than `shown_ms`.
    pub fn start(&mut self, index: usize, time_ms: u64, now_ms: u64, shown_ms: u64) -> Result<Turn> {
        let stage = &self.stages[index];
        let run = || format!("`{}` of {time_ms}", name(index));
        let turn = stage.turn(time_ms).with_context(|| format!("{} is not a scheduled time", run()))?;
        ensure!(time_ms <= shown_ms, "{} starts early, at {shown_ms}", run());
        let has_input = stage.feed.is_none_or(|feed| self.arrival_ms(feed, time_ms) <= now_ms);
        ensure!(has_input, "{} starts before its file has come", run());
        let own_past = turn.checked_sub(1).filter(|_| stage.is_chained).map(|before| (index, before));
        for needed in stage.upstreams.iter().map(|upstream| (*upstream, turn)).chain(own_past) {
            ensure!(self.has_succeeded(needed), "{} starts before {needed:?} succeeded", run());
        }
        let before = std::mem::replace(&mut self.jobs[index][turn as usize], Job::Running);
        ensure!(before == Job::Absent, "{} runs twice", run());
        Ok((index, turn))
    }

    /// Records the end of a turn's job.
    pub fn end(&mut self, (stage, turn): Turn, has_succeeded: bool) {
        self.jobs[stage][turn as usize] = if has_succeeded { Job::Succeeded } else { Job::Absent };
    }

    /// Returns the first scheduled time without a successful job.
    pub fn first_missing(&self) -> Option<Turn> {
        let stages = self.stages.iter().enumerate();
        let mut turns = stages.flat_map(|(index, stage)| (0..stage.times()).map(move |turn| (index, turn)));
        turns.find(|turn| !self.has_succeeded(*turn))
    }

    fn has_succeeded(&self, (stage, turn): Turn) -> bool {
        self.jobs[stage].get(turn as usize) == Some(&Job::Succeeded)
    }
}

#[cfg(test)]
mod tests {
    use rand::{SeedableRng as _, rngs::StdRng};

    use super::{
        super::pipelines::{END_MS, MINUTE_MS, START_MS, draw},
        *,
    };

    #[test]
    fn each_kind_of_wrong_start_is_caught() {
        let mut ledger = Ledger::new(1, draw(&mut StdRng::seed_from_u64(1)));
        let first_run = |wanted: fn(&Stage) -> bool| {
            let index = ledger.stages.iter().position(wanted).unwrap();
            let mut times = (START_MS..).step_by(MINUTE_MS as usize);
            (index, times.find(|time| ledger.stages[index].turn(*time).is_some()).unwrap())
        };
        let (source, time) = first_run(|stage| stage.upstreams.is_empty() && stage.feed.is_some());
        let (dependent, its_time) = first_run(|stage| !stage.upstreams.is_empty());
        assert_eq!(ledger.first_missing(), Some((0, 0)));
        let mut start = |index, time, now, shown| {
            ledger.start(index, time, now, shown).err().map(|error| error.to_string()).unwrap_or_default()
        };
        assert!(start(source, time + 1, END_MS, END_MS).ends_with("is not a scheduled time"));
        assert!(start(source, time, END_MS, time - 1).contains("starts early"));
        assert!(start(source, time, 0, END_MS).ends_with("before its file has come"));
        assert!(start(dependent, its_time, END_MS, END_MS).ends_with("succeeded"));
        assert_eq!(start(source, time, END_MS, END_MS), "");
        assert!(start(source, time, END_MS, END_MS).ends_with("runs twice"));
    }
}
