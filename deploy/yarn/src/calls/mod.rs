//! Sealed calls to the leading JobManager of an application, from its containers and its clients.

pub(crate) mod seal;
pub(crate) mod messages;

use std::{collections::BTreeSet, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use http::{Method, StatusCode};
use parking_lot::Mutex;
pub use thalweg_deploy::application::{FinalStatus, Outcome};
use thalweg_deploy::system::CALL_PATH;
use thalweg_rpc::{Security, upgrade};
use tokio::time::{Instant, sleep, timeout};

use self::{
    messages::{Call, Finish, REPLY, Reply},
    seal::Cipher,
};

/// Well below `heartbeat.timeout`: a call to a frozen leader must not make the caller silent to the next.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the last known leader has to answer before the other JobManagers are asked too.
const LEADER_HEAD_START: Duration = Duration::from_millis(250);
/// How long [`finish`] waits for an election.
const ELECTION_WAIT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Why a call got no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a cluster on YARN needs a cluster secret: set `security.cluster.secret-file`")]
    NoSecret,
    #[error("no JobManager of the application leads; try again after the election")]
    NoLeader,
    #[error(transparent)]
    Unreachable(#[from] upgrade::Error),
    #[error("the call to the JobManager at `{address}` failed: {reason}")]
    Failed { address: String, reason: String },
}

/// Ends the application that `job_managers` belong to. Returns once its outcome is committed, which is an
/// earlier one if the application was already ending.
pub async fn finish(security: &Security, job_managers: &[String], outcome: Outcome) -> Result<(), Error> {
    let (caller, call) = (Caller::new(security.clone())?, Finish(outcome));
    caller.learn(job_managers.iter().cloned());
    let deadline = Instant::now() + ELECTION_WAIT;
    loop {
        match caller.call_leader(&call).await {
            Err(Error::NoLeader) if Instant::now() < deadline => sleep(RETRY_DELAY).await,
            result => return result,
        }
    }
}

/// Calls JobManagers, and keeps track of where they are.
pub(crate) struct Caller {
    pub seal: Cipher,
    security: Security,
    known: Mutex<KnownAddresses>,
}

#[derive(Clone, Default)]
struct KnownAddresses {
    leader: Option<String>,
    job_managers: BTreeSet<String>,
}

impl Caller {
    pub fn new(security: Security) -> Result<Self, Error> {
        let seal = Cipher::new(security.secret.as_ref().ok_or(Error::NoSecret)?);
        Ok(Self { seal, security, known: Mutex::default() })
    }

    /// Adds addresses at which to look for the leader.
    pub fn learn(&self, job_managers: impl IntoIterator<Item = String>) {
        self.known.lock().job_managers.extend(job_managers);
    }

    /// Tries each known JobManager once, and those that they name. A silent one delays no other.
    pub async fn call_leader<C: Call>(&self, call: &C) -> Result<C::Answer, Error> {
        let KnownAddresses { leader, job_managers: mut asked } = self.known.lock().clone();
        let leader = leader.as_ref();
        let ask = |address: String| async move {
            if leader.is_some_and(|leader| *leader != address) {
                sleep(LEADER_HEAD_START).await;
            }
            (self.call(&address, call).await, address)
        };
        let mut replies: FuturesUnordered<_> = asked.iter().cloned().map(ask).collect();
        let mut failure = None;
        while let Some((reply, address)) = replies.next().await {
            match reply {
                Ok(Reply { answer: Ok(answer), job_managers }) => {
                    let job_managers = job_managers.into_iter().chain([address.clone()]).collect();
                    *self.known.lock() = KnownAddresses { leader: Some(address), job_managers };
                    return Ok(answer);
                }
                Ok(Reply { job_managers, .. }) => {
                    replies.extend(job_managers.into_iter().filter(|new| asked.insert(new.clone())).map(ask));
                    failure = Some(Error::NoLeader);
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.unwrap_or(Error::NoLeader))
    }

    pub async fn call<C: Call>(&self, address: &str, call: &C) -> Result<Reply<C::Answer>, Error> {
        let failed = |reason: &str| Error::Failed { address: address.to_owned(), reason: reason.to_owned() };
        let (path, body) = (format!("{CALL_PATH}/{}", C::NAME), self.seal.close(C::NAME, call));
        let calling = thalweg_rpc::call::call(address, &self.security, Method::POST, &path, body);
        let response = timeout(CALL_TIMEOUT, calling).await.map_err(|_| failed("it did not answer"))??;
        if response.status != StatusCode::OK {
            return Err(failed(&String::from_utf8_lossy(&response.body)));
        }
        let reply = self.seal.open(REPLY, &response.body);
        reply.ok_or_else(|| failed("its reply is unreadable; use the binary that submitted the application"))
    }
}
