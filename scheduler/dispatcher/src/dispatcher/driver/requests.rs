//! Answers the requests of a leader's callers, from the state or by a proposal.

use thalweg_scheduler_core::clock::Timestamp;
use thalweg_scheduler_quorum::quorum::{Command, ProposalCallback, ProposalError};

use super::Driver;
use crate::dispatcher::{
    Error,
    request::{Reply, Request},
    rescale,
    script::{self, resumption},
};

impl Driver {
    /// Handles a request. The reply is dropped if the caller has stopped waiting.
    pub(super) fn handle_request(&mut self, request: Request, now: Timestamp) {
        match request {
            Request::Submit(graph, reply) => {
                let job = graph.job;
                match self.cluster.submission(*graph, now) {
                    Ok(command) => {
                        let decided = move |outcome: Result<(), ProposalError>| {
                            drop(reply.send(outcome.map(|()| job).map_err(Error::from)));
                        };
                        self.propose(command, Box::new(decided), now);
                    }
                    Err(error) => drop(reply.send(Err(error))),
                }
            }
            Request::Script(request, reply) => script::open(self, request, reply),
            Request::JobsOfKey(key, reply) => drop(reply.send(Ok(script::jobs_of_key(self, &key)))),
            Request::Capacity(reply) => drop(reply.send(Ok(script::capacity(self)))),
            Request::Cancel(job, reply) => {
                // From the last to the first, so that none starts, or fails as not run, in between.
                let mut jobs = self.cluster.state.cancelled_with(job);
                let first = jobs.remove(0);
                for job in jobs.into_iter().rev() {
                    self.propose(Command::CancelJob { job }, Box::new(|_| {}), now);
                }
                self.propose(Command::CancelJob { job: first }, answering(reply), now);
            }
            Request::NotePlannings(job, count, reply) => resumption::note(self, job, count, reply, now),
            Request::WithdrawPlannings(reply) => resumption::withdraw(self, reply, now),
            Request::Savepoint(job, savepoint, reply) => match self.cluster.savepoint_command(job, savepoint)
            {
                Ok(command) => {
                    let decided = |outcome: Result<(), ProposalError>| {
                        drop(reply.send(outcome.map_err(Error::for_running_job)))
                    };
                    self.propose(command, Box::new(decided), now);
                }
                Err(error) => drop(reply.send(Err(error))),
            },
            Request::Rescale(job, parallelism, reply) => rescale::start(self, job, parallelism, reply),
            Request::CreateToken(token, reply) => {
                self.propose(Command::CreateToken { token }, answering(reply), now);
            }
            Request::RevokeToken(name, reply) => {
                self.propose(Command::RevokeToken { name }, answering(reply), now);
            }
            Request::ChangeSchedule(command, reply) => {
                let extension = self.cluster.state.schedules().extension_for(&command);
                if let Some(extension) = extension {
                    self.propose(Command::Schedule(extension), Box::new(|_| {}), now);
                }
                self.propose(Command::Schedule(command), answering(reply), now);
            }
            Request::SetRules(rules, reply) => {
                self.propose(Command::SetRules(rules), answering(reply), now);
            }
            Request::CheckQueue(options, reply) => drop(reply.send(self.cluster.check_queue(&options))),
            Request::Owner(job, reply) => {
                let owner =
                    self.cluster.state.job(job).map(|record| self.cluster.state.ownership(record).owner);
                drop(reply.send(owner.ok_or(Error::UnknownJob(job))));
            }
            Request::ReadSchedules(read) => read(Ok(self.cluster.state.schedules())),
            Request::SavepointStatus(job, trigger, reply) => {
                drop(reply.send(self.cluster.savepoint_status(job, &trigger)));
            }
            Request::RestorePoint(job, reply) => drop(reply.send(self.cluster.restore_point(job))),
            Request::UserOf(text, reply) => drop(reply.send(Ok(self.cluster.state.user_of(&text)))),
            Request::Jobs(reply) => drop(reply.send(Ok(self.cluster.jobs()))),
            Request::Job(job, reply) => drop(reply.send(self.cluster.job(job))),
            Request::Status(job, reply) => {
                drop(reply.send(self.cluster.job_status(job).ok_or(Error::UnknownJob(job))));
            }
            Request::Vertex(job, vertex, reply) => drop(reply.send(self.cluster.vertex(job, vertex))),
            Request::EventTime(job, reply) => drop(reply.send(self.cluster.event_time(job))),
            Request::Facts(job, reply) => drop(reply.send(self.write_ahead.facts(&self.cluster, job, now))),
            Request::Loads(jobs, reply) => drop(reply.send(Ok(self.cluster.loads(jobs)))),
            Request::Watch(job, reply) => drop(reply.send(self.watch(job, now))),
            Request::Overview(reply) => drop(reply.send(Ok(self.cluster.overview()))),
            Request::Workers(reply) => drop(reply.send(Ok(self.cluster.workers()))),
            Request::Queues(reply) => drop(reply.send(Ok(self.cluster.resources.queues()))),
            Request::Containers(reply) => drop(reply.send(Ok(self.cluster.container_overview()))),
            Request::Catalogs(look) => look(Ok(self.cluster.state.catalogs())),
            Request::ChangeCatalog(command, reply) => {
                self.propose(Command::Catalog(*command), answering(reply), now);
            }
        }
    }
}

fn answering(reply: Reply<()>) -> ProposalCallback {
    Box::new(|outcome| drop(reply.send(outcome.map_err(Error::from))))
}
