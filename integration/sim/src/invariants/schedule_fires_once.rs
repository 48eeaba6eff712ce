//! Each fire time of a schedule has exactly one job, which commits its rows. No other time has a job.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_graph::JobId;

use super::Invariant;
use crate::event::Event;

/// Tracks the job planned for each fire time and whether it has committed.
#[derive(Default)]
pub struct ScheduleFiresOnce {
    planned: BTreeMap<String, BTreeMap<u64, JobId>>,
    committed: BTreeSet<JobId>,
    over: BTreeMap<String, Vec<u64>>,
}

impl Invariant for ScheduleFiresOnce {
    fn name(&self) -> &'static str {
        "every schedule fires once"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::Planned { job, schedule, time } => {
                let jobs = self.planned.entry(schedule.clone()).or_default();
                let first = jobs.entry(*time).or_insert(*job);
                if first != job {
                    return Err(format!("{schedule} has two jobs for {time}: {first} and {job}"));
                }
            }
            Event::Committed { job, .. } => drop(self.committed.insert(*job)),
            Event::ScheduleEnded { schedule, times } => {
                self.over.insert(schedule.clone(), times.clone());
            }
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        for (schedule, jobs) in &self.planned {
            let Some(times) = self.over.get(schedule) else {
                return Err(format!("{schedule} fired, but the client never saw it end"));
            };
            if let Some((time, job)) = jobs.iter().find(|(time, _)| !times.contains(time)) {
                return Err(format!("{schedule} planned {job} for {time}, which is not a fire time"));
            }
        }
        for (schedule, times) in &self.over {
            for time in times {
                let job = self.planned.get(schedule).and_then(|jobs| jobs.get(time));
                if !job.is_some_and(|job| self.committed.contains(job)) {
                    return Err(format!("{schedule} committed nothing for {time}: {job:?}"));
                }
            }
        }
        Ok(())
    }
}
