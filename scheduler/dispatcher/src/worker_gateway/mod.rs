//! Serves worker sessions (the connections from workers to the JobManager), with one tokio task each. Query
//! result rows go straight to the result store, and all other messages go to the dispatcher. The dispatcher's
//! messages are forwarded to the worker. `logs` asks workers for their log lines.

mod logs;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use thalweg_graph::{Attempt, BUILD_ID, Failure, FailureKind, TaskMetrics, WorkerId};
use thalweg_rpc::{Registration, Session, TaskUpdate, ToLeader, ToWorker};
use thalweg_scheduler_core::token_issuer::TokenIssuer;
use tokio::{
    sync::{mpsc, oneshot},
    time,
};

pub use self::logs::WorkerLogs;
use crate::{
    dispatcher::{
        cluster::SessionId,
        input::{Input, Outbox},
    },
    result_store::{ResultStore, StoreError},
};

/// How long a new session has to send its registration.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(10);
/// Messages that may be queued for one worker. The dispatcher never blocks, so it disconnects a worker that
/// falls this far behind.
const OUTBOX_MESSAGES: usize = 1 << 16;
/// How long to flush queued messages before closing a session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Connects worker sessions to the dispatcher.
#[derive(Clone)]
pub struct WorkerGateway {
    inputs: mpsc::Sender<Input>,
    results: Arc<ResultStore>,
    sessions: Arc<AtomicU64>,
    logs: Arc<WorkerLogs>,
    token_issuer: Option<Arc<dyn TokenIssuer>>,
}

impl WorkerGateway {
    /// Creates a gateway that passes the workers' messages to `inputs`.
    pub fn new(
        inputs: mpsc::Sender<Input>,
        results: Arc<ResultStore>,
        token_issuer: Option<Arc<dyn TokenIssuer>>,
    ) -> Self {
        Self { inputs, results, sessions: Arc::default(), logs: Arc::default(), token_issuer }
    }

    /// Returns the way to the workers' logs.
    pub fn logs(&self) -> &WorkerLogs {
        &self.logs
    }

    /// Spawns a task that serves the session until it closes.
    pub fn attach(&self, session: Session<ToWorker, ToLeader>) {
        tokio::spawn(self.clone().run(session));
    }

    async fn run(self, session: Session<ToWorker, ToLeader>) {
        let Session { sender, mut receiver } = session;
        let registration = match register(&mut receiver).await {
            Ok(registration) => registration,
            Err(reason) => {
                tracing::warn!(reason, "a worker is refused");
                let refusal = sender.send(ToWorker::Refused { reason });
                return drop(time::timeout(CLOSE_TIMEOUT, refusal).await);
            }
        };
        let worker = registration.worker.clone();
        let id = SessionId(self.sessions.fetch_add(1, Ordering::Relaxed));
        tracing::info!(%worker, slots = registration.slots, "a worker registers");
        let (messages, queue) = mpsc::channel(OUTBOX_MESSAGES);
        let (open, closed) = oneshot::channel();
        let impersonates = self.token_issuer.is_some();
        let mut sending =
            tokio::spawn(forward(queue, sender.clone(), worker.clone(), self.logs.clone(), impersonates));
        let outbox = Outbox { messages, _open: open };
        let registered = Input::Registered { session: id, registration: Box::new(registration), outbox };
        if self.inputs.send(registered).await.is_err() {
            return sending.abort();
        }
        tokio::select! {
            () = self.listen(id, &worker, &mut receiver, &sender) => {}
            _ = closed => drop(time::timeout(CLOSE_TIMEOUT, &mut sending).await),
        }
        sending.abort();
        // Sending fails only if the dispatcher has stopped.
        let _ = self.inputs.send(Input::SessionEnded { session: id, worker }).await;
    }

    /// Answers in the background, because Hadoop may be slow and the session carries heartbeats too.
    fn send_token(
        &self,
        session: mpsc::WeakSender<ToWorker>,
        request: u64,
        user: String,
        kind: String,
        service: String,
    ) {
        let issuer = self.token_issuer.clone();
        tokio::spawn(async move {
            let sealed = match issuer {
                Some(issuer) => issuer.sealed_token(&user, &kind, &service).await,
                None => {
                    let text = "the leader lacks `security.impersonation.enabled`; set it on all JobManagers";
                    Err(Failure::new(FailureKind::Deterministic, text))
                }
            };
            if let Some(session) = session.upgrade() {
                // After a closed session, the worker asks again.
                let _ = session.send(ToWorker::Token { request, sealed }).await;
            }
        });
    }

    async fn listen(
        &self,
        id: SessionId,
        worker: &WorkerId,
        receiver: &mut mpsc::Receiver<ToLeader>,
        sender: &mpsc::Sender<ToWorker>,
    ) {
        while let Some(message) = receiver.recv().await {
            let message = match message {
                ToLeader::ResultChunk { attempt, bytes } => {
                    match self.results.append(attempt, bytes, sender).await {
                        Ok(()) => continue,
                        Err(error) => storage_failure(attempt, &error),
                    }
                }
                ToLeader::Log { request, log } => {
                    self.logs.answered(worker, request, log);
                    continue;
                }
                ToLeader::Warnings { lines } => {
                    self.logs.keep_warnings(&lines);
                    continue;
                }
                ToLeader::RequestToken { request, user, kind, service } => {
                    self.send_token(sender.downgrade(), request, user, kind, service);
                    continue;
                }
                message => message,
            };
            let input = Input::WorkerMessage { session: id, worker: worker.clone(), message };
            if self.inputs.send(input).await.is_err() {
                return;
            }
        }
    }
}

async fn register(receiver: &mut mpsc::Receiver<ToLeader>) -> Result<Registration, String> {
    let registration = match time::timeout(REGISTER_TIMEOUT, receiver.recv()).await {
        Ok(Some(ToLeader::Register(registration))) => registration,
        Ok(Some(_)) => return Err("the first message must be a registration".to_owned()),
        Ok(None) => return Err("the session ended before a registration".to_owned()),
        Err(_) => return Err(format!("no registration within {} s", REGISTER_TIMEOUT.as_secs())),
    };
    if registration.build_id != BUILD_ID {
        return Err(format!(
            "worker `{}` is of build `{}`, the JobManager of build `{BUILD_ID}`: start it from the same binary",
            registration.worker, registration.build_id
        ));
    }
    Ok(registration)
}

async fn forward(
    mut queue: mpsc::Receiver<ToWorker>,
    sender: mpsc::Sender<ToWorker>,
    worker: WorkerId,
    logs: Arc<WorkerLogs>,
    impersonates: bool,
) {
    while let Some(message) = queue.recv().await {
        let is_welcome = matches!(message, ToWorker::Welcome { .. });
        if sender.send(message).await.is_err() {
            return;
        }
        // A worker accepts no other message before it.
        if is_welcome {
            if impersonates && sender.send(ToWorker::Impersonate).await.is_err() {
                return;
            }
            logs.connect(&worker, &sender);
        }
    }
}

/// Builds the update that fails a task whose result rows could not be stored.
fn storage_failure(attempt: Attempt, error: &StoreError) -> ToLeader {
    let failure = Failure::new(error.kind(), error.to_string());
    ToLeader::Task { attempt, update: TaskUpdate::Failed { failure, metrics: TaskMetrics::default() } }
}
