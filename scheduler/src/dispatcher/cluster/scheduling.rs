//! Drives schedules (SQL scripts that run periodically) on the leader. Work that is due becomes a Raft
//! proposal, or a `StartRun` effect that starts one run of the script. Task scheduling is in `job_master`.

use std::time::Duration;

use super::{Cluster, Effect};
use crate::{
    clock::Timestamp,
    quorum::Command,
    schedules::{Delivery, Errand, Reach, Start, Todo, Undelivered},
};

/// Delay before retrying a run that hit the limit on open (waiting or running) jobs.
const JOB_LIMIT_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Cluster {
    /// Returns the wall-clock time at which to call [`attend_schedules`](Self::attend_schedules) next.
    pub fn schedules_deadline(&self) -> Option<Timestamp> {
        [self.agenda.deadline(), self.rounds.deadline()].into_iter().flatten().min()
    }

    /// Queues a schedule that has changed to be checked as soon as possible.
    pub(super) fn look_at_schedule(&mut self, schedule: &str, reach: Reach) {
        self.agenda.changed(schedule, reach);
        self.rounds.look_at(schedule);
        self.unfollowed.insert(schedule.to_owned());
    }

    /// Proposes the schedule changes and starts the runs that are due at the wall-clock time `now`. Call it
    /// even if nothing is due, so that a clock that was set back is noticed.
    pub fn attend_schedules(&mut self, now: Timestamp) {
        for todo in self.agenda.due(self.state.schedules(), now) {
            match todo {
                Todo::Propose(command) => self.propose(Command::Schedule(command)),
                Todo::Start(start) => self.effects.push(Effect::StartRun(start)),
            }
        }
        for errand in self.rounds.due(self.state.schedules(), now) {
            match errand {
                Errand::Propose(command) => self.propose(Command::Schedule(command)),
                Errand::Deliver(delivery) => self.effects.push(Effect::Deliver(delivery)),
            }
        }
    }

    /// Takes the outcome of an attempt to deliver a notice. A member that no longer leads ignores it.
    pub fn attempted(&mut self, delivery: &Delivery, failure: Option<Undelivered>, now: Timestamp) {
        self.rounds.attempted(delivery, failure, now);
    }

    /// Retries a run a little later, because too many jobs are open.
    pub fn postpone_run(&mut self, start: &Start, now: Timestamp) {
        self.agenda.postpone(start, now.after(JOB_LIMIT_RETRY_DELAY));
    }

    /// Records that a run's jobs, or the reason why it cannot start, are being proposed.
    pub fn run_proposed(&mut self, start: &Start, now: Timestamp) {
        self.agenda.proposed(start, now);
    }
}
