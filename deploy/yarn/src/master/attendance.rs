//! What every container does, whoever leads. A JobManager keeps calling `join`, the anchor fails the
//! application if no leader answers, and all containers fetch new HDFS tokens.

use std::{future, sync::Arc, time::Duration};

use thalweg_hadoop::{credentials::Credentials, rpc, token::Token};
use thalweg_rpc::Security;
use tokio::time::{Instant, sleep, timeout};

use super::{
    driver::YarnDriver,
    error::{Error, chain},
    process::{ManagedMember, Membership, clean_up},
    resource_manager::ResourceManager,
};
use crate::{
    calls::{
        self, Caller, FinalStatus, Outcome,
        messages::{Admission, Call, FetchTokens, Join},
    },
    hdfs_tokens,
    launch::Manifest,
    site::Site,
    staging::Directory,
};

/// A slow NameNode must not make a JobManager look silent.
const LISTING_TIMEOUT: Duration = Duration::from_secs(3);
/// Heartbeat intervals for which the anchor watches the ResourceManager for signs of a leader.
const WATCHED_HEARTBEATS: u32 = 3;

impl YarnDriver {
    /// Keeps a JobManager in its application's quorum. Its process must exit when this returns, which is with
    /// `Ok` if the application has ended. Outside YARN there is nothing to do, and it never returns.
    pub async fn attend(&self, membership: Arc<dyn Membership>) -> Result<(), Error> {
        let Some(managed) = self.process.managed() else { return future::pending().await };
        self.process.membership.get_or_init(|| membership);
        let refreshing = async {
            hdfs_tokens::refresh(|| fetch_tokens(&self.process.caller, &managed.directory)).await;
            future::pending().await
        };
        tokio::select! {
            biased;
            () = self.process.ended.cancelled() => Ok(()),
            error = self.keep_joining(managed) => Err(error),
            never = refreshing => never,
        }
    }

    async fn keep_joining(&self, managed: &ManagedMember) -> Error {
        let (settings, mut join) = (&self.process.settings, managed.join.clone());
        if let Some(attempt_credentials) =
            join.attempt_credentials.take_if(|_| !managed.bootstraps && settings.replicas == 1)
        {
            return self
                .fail(managed, &self.connect(attempt_credentials.token), Error::OnlyJobManagerLost)
                .await;
        }
        if managed.bootstraps {
            // It is about to lead, so looking for a leader would only slow its start.
            sleep(settings.join_interval).await;
        }
        let mut leaderless_since = None;
        loop {
            match self.join(managed, &join).await {
                Ok(Admission::Dismissed) => return Error::Dismissed,
                Ok(admission) => {
                    leaderless_since = None;
                    if let (Admission::Renewed(token), Some(attempt_credentials)) =
                        (admission, &mut join.attempt_credentials)
                    {
                        attempt_credentials.token = token;
                    }
                }
                Err(error) if leaderless_since.is_none() => {
                    tracing::info!(reason = chain(&error), "looking for the leader");
                    leaderless_since = Some(Instant::now());
                }
                Err(_) => {}
            }
            if leaderless_since.is_some_and(|since| since.elapsed() >= settings.quorum_timeout) {
                return self.give_up(managed, join).await;
            }
            sleep(settings.join_interval).await;
        }
    }

    async fn join(&self, managed: &ManagedMember, join: &Join) -> Result<Admission, calls::Error> {
        let process = &self.process;
        process.caller.learn(process.addresses());
        process.caller.learn(process.membership.get().and_then(|membership| membership.leader()));
        if let Ok(leader) = self.leader() {
            return Ok(leader.join(join.clone()));
        }
        call_leader(&process.caller, &managed.directory, join).await
    }

    /// An anchor that is merely cut off from the leader must not fail a healthy application.
    async fn give_up(&self, managed: &ManagedMember, join: Join) -> Error {
        let settings = &self.process.settings;
        let lost = Error::QuorumLost(settings.quorum_timeout);
        let Some(attempt_credentials) = join.attempt_credentials else { return lost };
        let yarn = self.connect(attempt_credentials.token);
        if let Some(before) = yarn.peek_response_id().await {
            sleep(settings.heartbeat_interval * WATCHED_HEARTBEATS).await;
            if yarn.peek_response_id().await.is_some_and(|after| after != before) {
                return Error::CutOff;
            }
        }
        self.fail(managed, &yarn, lost).await
    }

    /// Unregisters with `cause` as the diagnostics. Merely exiting would make YARN start another attempt.
    async fn fail(&self, managed: &ManagedMember, yarn: &ResourceManager, cause: Error) -> Error {
        let outcome = Outcome { status: FinalStatus::Failed, diagnostics: cause.to_string() };
        let unregistered: Result<(), rpc::Error> = async {
            yarn.register(&self.process.address, &self.process.tracking_url).await?;
            yarn.unregister(&outcome).await
        }
        .await;
        match unregistered {
            Ok(()) => clean_up(&managed.directory).await,
            Err(error) => tracing::warn!(error = chain(&error), "the next attempt must fail the application"),
        }
        cause
    }

    fn connect(&self, token: Token) -> ResourceManager {
        ResourceManager::new(&self.process.site, &self.process.rpc, token)
    }
}

/// Keeps the HDFS tokens of a worker's container fresh. Returns at once if it has none.
pub async fn follow_tokens(manifest: Manifest, security: Security, job_managers: Vec<String>) {
    let following = async {
        let directory = Directory::open(&Site::load(&manifest.options)?, &manifest.directory)?;
        let caller = Caller::new(security)?;
        caller.learn(job_managers);
        hdfs_tokens::refresh(|| fetch_tokens(&caller, &directory)).await;
        Ok::<_, Error>(())
    };
    if let Err(error) = following.await {
        tracing::error!(error = chain(&error), "this worker will get no new HDFS tokens");
    }
}

async fn fetch_tokens(caller: &Caller, directory: &Directory) -> Result<Credentials, String> {
    let file = call_leader(caller, directory, &FetchTokens).await.map_err(|error| chain(&error))?;
    Credentials::decode(&file).map_err(|error| chain(&error))
}

/// Falls back on the announced addresses, since every JobManager that the caller knows may have moved.
async fn call_leader<C: Call>(
    caller: &Caller,
    directory: &Directory,
    call: &C,
) -> Result<C::Answer, calls::Error> {
    let answer = caller.call_leader(call).await;
    if answer.is_err()
        && let Ok(Ok(members)) = timeout(LISTING_TIMEOUT, directory.members()).await
    {
        caller.learn(members.into_iter().map(|member| member.address));
        return caller.call_leader(call).await;
    }
    answer
}
