//! A gateway session: a SQL session of one caller, and its open operations.

use std::{ops::Deref, sync::Arc, time::Duration};

use axum::http::StatusCode;
use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use thalweg_graph::{Options, options};
use thalweg_scheduler::{access::Identity, clock::Timestamp, rest::Attachments};
use thalweg_sql::session::DroppedTable;
use tokio::{sync::watch, task::unconstrained, time::timeout};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{
    cluster::Cluster,
    error::{Error, Result, too_many},
    operation::{Answer, Kind, Operation},
    runner::{Request, Runner},
    threads,
};

pub struct Session {
    pub handle: Uuid,
    pub owner: Identity,
    pub opened: Timestamp,
    pub cluster: Arc<Cluster>,
    /// Cancelling it closes the session and its operations.
    pub closed: CancellationToken,
    /// What a protocol keeps for the session.
    pub attachments: Attachments,
    /// Statements queue for this lock.
    runner: Arc<tokio::sync::Mutex<Runner>>,
    /// The SQL session after the latest statement, for calls that must not wait for a running one.
    latest: Mutex<Arc<thalweg_sql::Session>>,
    /// Oldest first.
    operations: Mutex<Vec<Arc<Operation>>>,
    /// The number of calls that use the session now.
    calls: watch::Sender<usize>,
}

/// A session during one call. It is not idle until this is dropped.
pub struct InUse(Arc<Session>);

impl Session {
    pub fn open(
        cluster: Arc<Cluster>,
        handle: Uuid,
        owner: Identity,
        options: Options,
        closed: CancellationToken,
    ) -> Result<Arc<Self>> {
        let sql = cluster.sql_session(&owner, options)?;
        let runner = Arc::new(tokio::sync::Mutex::new(Runner::new(cluster.clone(), &owner, sql.clone())?));
        let (calls, calls_seen) = watch::channel(0);
        if !cluster.limits.idle_timeout.is_zero() {
            threads::spawn(close_when_idle(calls_seen, cluster.limits.idle_timeout, closed.clone()));
        }
        let (latest, (attachments, operations)) = (Mutex::new(Arc::new(sql)), Default::default());
        Ok(Arc::new(Self {
            handle,
            owner,
            opened: Timestamp::wall(),
            cluster,
            closed,
            attachments,
            runner,
            latest,
            operations,
            calls,
        }))
    }

    /// Returns whether `caller` is the owner's user, by whichever login.
    pub fn belongs_to(&self, caller: &Identity) -> bool {
        self.owner == *caller || self.owner.user().is_some_and(|user| caller.user() == Some(user))
    }

    /// Fails if the owner's paths or hosts have changed, because the session's catalogs keep the earlier ones.
    async fn check_rules(&self) -> Result<()> {
        let mut earlier = Options::default();
        earlier.set_owner_from(self.latest().options());
        if self.cluster.dispatcher.on_behalf_of(&self.owner).owner_options().await? == earlier {
            return Ok(());
        }
        let text = "your paths or hosts have changed since this session was opened: open a new one";
        Err(Error::new(StatusCode::GONE, "rules-changed", text))
    }

    /// Starts a statement. It runs after those that were started before it.
    pub fn execute(
        self: &Arc<Self>,
        request: Request,
        time_limit: Option<Duration>,
    ) -> Result<Arc<Operation>> {
        let session = self.clone();
        self.start(time_limit, move |operation| {
            // The first poll takes a place in the lock's queue. A task might be polled after a later one.
            let mut queued = Box::pin(unconstrained(session.runner.clone().lock_owned()));
            let locked = queued.as_mut().now_or_never();
            Box::pin(async move {
                let mut runner = match locked {
                    Some(runner) => runner,
                    None => queued.await,
                };
                session.cluster.dispatcher.on_behalf_of(&session.owner).audit_statement(&request.text, None);
                session.check_rules().await?;
                let span = tracing::warn_span!("planning", operation = %operation.handle);
                let answer = tracing::Instrument::instrument(runner.run(&operation, request), span).await;
                *session.latest.lock() = Arc::new(runner.session().clone());
                if let Ok((outcome, _)) = &answer
                    && let Kind::Insert { job, .. } | Kind::Query { job, .. } = outcome.kind
                {
                    tracing::info!(%job, caller = %session.owner, "a gateway session has started a job");
                }
                answer
            })
        })
    }

    /// Starts any work as an operation of this session, if the limits allow one more.
    pub fn start(
        &self,
        time_limit: Option<Duration>,
        work: impl FnOnce(Arc<Operation>) -> BoxFuture<'static, Result<Answer>>,
    ) -> Result<Arc<Operation>> {
        let mut operations = self.operations.lock();
        operations.retain(|operation| !operation.closed().is_cancelled());
        let max = self.cluster.limits.operations_max;
        if operations.len() >= max {
            // Flink's JDBC driver never closes the operation of a statement without a result set.
            let ended = operations.iter().position(|operation| operation.has_ended()).ok_or_else(|| {
                let (what, advice) = ("running operations in this session", "read, cancel or close one");
                too_many("too-many-operations", max, what, &options::GATEWAY_OPERATIONS_MAX, advice)
            })?;
            operations.remove(ended).closed().cancel();
        }
        let operation = Operation::start(self.cluster.clone(), self.closed.child_token(), time_limit, work)?;
        operations.push(operation.clone());
        Ok(operation)
    }

    pub fn operation(&self, handle: Uuid) -> Result<Arc<Operation>> {
        let operations = self.operations.lock();
        let found = operations.iter().find(|open| open.handle == handle && !open.closed().is_cancelled());
        found.cloned().ok_or_else(|| {
            let option = options::RESULT_TTL.name;
            let text = format!("there is no operation `{handle}`: it was closed, or `{option}` has passed");
            Error::new(StatusCode::NOT_FOUND, "unknown-operation", text)
        })
    }

    pub fn running_operations(&self) -> usize {
        self.operations.lock().iter().filter(|operation| !operation.has_ended()).count()
    }

    /// Returns the table that the latest statement has dropped, once.
    pub async fn take_dropped(&self) -> Option<DroppedTable> {
        self.runner.lock().await.dropped.take()
    }

    /// Returns the SQL session as the latest statement has left it.
    pub fn latest(&self) -> Arc<thalweg_sql::Session> {
        self.latest.lock().clone()
    }

    /// Returns a copy of [`latest`](Self::latest) that has the newest lasting catalogs and cannot change them.
    pub async fn rehearsal(&self) -> Result<thalweg_sql::Session> {
        self.check_rules().await?;
        let mut copy = thalweg_sql::Session::clone(&self.latest());
        copy.rehearse();
        copy.refresh_catalogs().await?;
        Ok(copy)
    }
}

async fn close_when_idle(
    mut calls: watch::Receiver<usize>,
    idle_timeout: Duration,
    closed: CancellationToken,
) {
    let idle = async {
        while calls.wait_for(|calls| *calls == 0).await.is_ok()
            && timeout(idle_timeout, calls.changed()).await.is_ok_and(|changed| changed.is_ok())
        {}
    };
    closed.run_until_cancelled(idle).await;
    closed.cancel();
}

impl InUse {
    pub fn new(session: Arc<Session>) -> Self {
        session.calls.send_modify(|calls| *calls += 1);
        Self(session)
    }
}

impl Deref for InUse {
    type Target = Arc<Session>;

    fn deref(&self) -> &Arc<Session> {
        &self.0
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        self.0.calls.send_modify(|calls| *calls -= 1);
    }
}
