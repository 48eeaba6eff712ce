//! What a JobManager does for its application when it leads: it admits the submitter, runs the script if
//! there is one, and then finishes the application. A new leader can repeat every step.

use std::{future, time::Duration};

use thalweg_client::{client::ended, script};
use thalweg_deploy::{
    application::{FinalStatus, Outcome, Script},
    system::{ContainerSystem, LeadershipLost},
};
use thalweg_graph::{Options, options};
use thalweg_scheduler::{
    DispatcherHandle, QuorumMember, Role, ScriptJob,
    access::{Identity, TokenDigest, TokenRecord},
    clock::Timestamp,
    dispatcher::Error,
};
use tokio::time::{Instant, sleep, sleep_until};

/// The dispatcher and the driver take over a log entry or two after Raft has elected this member.
const TAKE_OVER_POLL: Duration = Duration::from_millis(2);
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
/// After this long, jobs start without the JobManager's own workers.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client has to see the state of a script that returns no rows.
pub const CLIENT_WAIT: Duration = Duration::from_secs(10);

/// The duties of a cluster's leader.
pub struct Leader<'a> {
    pub dispatcher: DispatcherHandle,
    pub system: &'a dyn ContainerSystem,
    pub options: &'a Options,
    pub admin: Option<AdminToken>,
    /// With its idempotency key. `None` for a session.
    pub script: Option<(String, &'a Script)>,
    /// Workers beside this JobManager. Until they have registered, a job would ask for needless containers.
    pub own_workers: u32,
    /// The least time from the script's start to the cluster's end.
    pub life_min: Duration,
}

/// The token of whoever has created the cluster.
pub struct AdminToken {
    pub name: &'static str,
    pub token: String,
    pub by: String,
}

impl Leader<'_> {
    /// Takes up the duties whenever this member leads. Returns once it has ended the cluster with its script.
    pub async fn run(&self, quorum: Option<&QuorumMember>) -> Outcome {
        let mut leadership = quorum.map(QuorumMember::leadership);
        loop {
            if let Some(leadership) = &mut leadership
                && leadership.wait_for(|seen| seen.leads).await.is_err()
            {
                break;
            }
            match self.lead().await {
                Ok(Some(outcome)) => return outcome,
                Ok(None) => break,
                Err(Error::NotLeader { .. } | Error::Stopped) => sleep(TAKE_OVER_POLL).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot run the application; retrying");
                    sleep(FAILURE_PAUSE).await;
                }
            }
        }
        future::pending().await
    }

    async fn lead(&self) -> Result<Option<Outcome>, Error> {
        self.admit().await?;
        let Some((key, script)) = &self.script else { return Ok(None) };
        let earliest_end = Instant::now() + self.life_min;
        let creator =
            self.admin.as_ref().map_or(Identity::Cluster, |admin| Identity::Token(admin.name.to_owned()));
        let dispatcher = self.dispatcher.on_behalf_of(&creator);
        let (result, jobs) = match dispatcher.submit_script(script::request(key, &script.text)).await {
            Ok(accepted) => (self.wait(&accepted.jobs).await?, accepted.jobs),
            Err(error @ (Error::NotLeader { .. } | Error::Stopped)) => return Err(error),
            Err(rejection) => (Err(rejection.into()), Vec::new()),
        };
        let outcome = script::outcome(&result);
        tracing::info!(status = ?outcome.status, diagnostics = outcome.diagnostics, "the script has ended");
        sleep(self.linger(script, &jobs, outcome.status == FinalStatus::Killed).await?).await;
        sleep_until(earliest_end).await;
        self.system
            .finish(outcome.clone())
            .await
            .map_err(|LeadershipLost| Error::NotLeader { leader: None })?;
        Ok(Some(outcome))
    }

    /// Stores the admin token once the JobManager's own workers have registered.
    pub async fn admit(&self) -> Result<(), Error> {
        if self.own_workers > 0 {
            let is_complete = |workers| workers >= self.own_workers;
            wait_for_workers(async || {
                self.dispatcher.overview().await.is_ok_and(|all| is_complete(all.workers))
            })
            .await;
        }
        let Some(AdminToken { name, token, by }) = &self.admin else { return Ok(()) };
        let token = TokenRecord {
            name: (*name).to_owned(),
            digest: TokenDigest::of(token),
            role: Role::Admin,
            created: Timestamp::wall(),
            expires: None,
            by: by.clone(),
            user: None,
        };
        match self.dispatcher.create_token(token).await {
            Err(Error::TokenExists(_)) => Ok(()),
            created => created,
        }
    }

    /// Waits for the script's jobs. The inner result is that of the first one that did not finish.
    async fn wait(&self, jobs: &[ScriptJob]) -> Result<anyhow::Result<()>, Error> {
        let mut result = Ok(());
        for job in jobs {
            match self.dispatcher.wait(job.jobid).await {
                Ok(end) => result = result.and(ended(job.jobid, end.status, end.failure)),
                // It was evicted. Had it failed, the jobs after it would have too.
                Err(Error::UnknownJob(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(result)
    }

    /// Returns how long to wait for clients. An attached one ends the application once it has the results.
    async fn linger(
        &self,
        script: &Script,
        jobs: &[ScriptJob],
        was_cancelled: bool,
    ) -> Result<Duration, Error> {
        Ok(match (script.attached, jobs.iter().any(|job| job.is_query)) {
            (false, _) if was_cancelled || self.has_savepoint(jobs.last()).await => script::STOP_LINGER,
            (false, _) => Duration::ZERO,
            (true, false) => CLIENT_WAIT,
            (true, true) => self.options.get(&options::RESULT_TTL)?,
        })
    }

    async fn has_savepoint(&self, job: Option<&ScriptJob>) -> bool {
        let Some(job) = job else { return false };
        let details = self.dispatcher.job(job.jobid).await;
        details.is_ok_and(|details| details.checkpoints.iter().any(|checkpoint| checkpoint.savepoint))
    }
}

/// Waits for a step in the start of the JobManager's own workers, but not for ever.
pub async fn wait_for_workers(condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + REGISTRATION_TIMEOUT;
    while !condition().await && Instant::now() < deadline {
        sleep(TAKE_OVER_POLL).await;
    }
}
