//! What a JobManager does for its application when it leads: it admits the submitter, runs the script if
//! there is one, and then finishes the application. A new leader can repeat every step.

use std::{convert::Infallible, future, time::Duration};

use thalweg_deploy::system::Deposed;
use thalweg_graph::options;
use thalweg_scheduler::{
    DispatcherHandle, QuorumMember, Role, ScriptJob,
    access::{TokenDigest, TokenRecord},
    clock::Timestamp,
    dispatcher::Error,
};
use thalweg_yarn::{
    launch::{Manifest, Script},
    master::{FinalStatus, YarnDriver},
};
use tokio::time::sleep;

use crate::{client::ended, yarn::script};

const TOKEN_NAME: &str = "yarn-submitter";
/// The dispatcher and the driver take over a log entry or two after Raft has elected this member.
pub const TAKE_OVER_POLL: Duration = Duration::from_millis(2);
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
/// How long an attached client has to see the end of a script that returns no rows.
const STATUS_LINGER: Duration = Duration::from_secs(10);

/// The duties of an application's leader.
pub struct Leader<'a> {
    pub manifest: &'a Manifest,
    pub dispatcher: DispatcherHandle,
    pub driver: &'a YarnDriver,
}

impl Leader<'_> {
    /// Takes up the duties whenever this member leads, until they are done.
    pub async fn run(&self, quorum: &QuorumMember) -> Infallible {
        let mut leadership = quorum.leadership();
        while leadership.wait_for(|seen| seen.leads).await.is_ok() {
            match self.lead().await {
                Ok(()) => break,
                Err(Error::NotLeader { .. } | Error::Stopped) => sleep(TAKE_OVER_POLL).await,
                Err(error) => {
                    tracing::warn!(%error, "cannot run the application; retrying");
                    sleep(FAILURE_PAUSE).await;
                }
            }
        }
        future::pending().await
    }

    async fn lead(&self) -> Result<(), Error> {
        self.admit_submitter().await?;
        let Some(script) = &self.manifest.script else { return Ok(()) };
        let request = script::request(self.manifest.application, &script.text);
        let (result, jobs) = match self.dispatcher.submit_script(request).await {
            Ok(accepted) => (self.wait(&accepted.jobs).await?, accepted.jobs),
            Err(error @ (Error::NotLeader { .. } | Error::Stopped)) => return Err(error),
            Err(rejection) => (Err(rejection.into()), Vec::new()),
        };
        let outcome = script::outcome(&result);
        tracing::info!(status = ?outcome.status, diagnostics = outcome.diagnostics, "the script has ended");
        sleep(self.linger(script, &jobs, outcome.status == FinalStatus::Killed).await?).await;
        self.driver.finish(outcome).await.map_err(|Deposed| Error::NotLeader { leader: None })
    }

    async fn admit_submitter(&self) -> Result<(), Error> {
        let token = TokenRecord {
            name: TOKEN_NAME.to_owned(),
            digest: TokenDigest::of(&self.manifest.rest_token()),
            role: Role::Admin,
            created: Timestamp::wall(),
            expires: None,
            by: self.manifest.user.clone(),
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
            (true, false) => STATUS_LINGER,
            (true, true) => self.manifest.options.get(&options::RESULT_TTL)?,
        })
    }

    async fn has_savepoint(&self, job: Option<&ScriptJob>) -> bool {
        let Some(job) = job else { return false };
        let details = self.dispatcher.job(job.jobid).await;
        details.is_ok_and(|details| details.checkpoints.iter().any(|checkpoint| checkpoint.savepoint))
    }
}
