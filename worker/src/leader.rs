//! A shared handle through which tasks send messages to the leading JobManager. It stays valid across
//! reconnects, each of which starts a new session.

use std::{
    collections::BTreeMap,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use thalweg_rpc::{ToLeader, ToWorker};
use tokio::sync::{mpsc, oneshot};

use crate::write_lease::WriteLease;

/// A message that cannot be queued in this time is dropped. Task states are resent at the next registration.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// The sender of the current session with the leader, if there is one.
#[derive(Debug, Default)]
pub struct Leader {
    session: Mutex<Option<mpsc::Sender<ToLeader>>>,
    requests_made: AtomicU64,
    waiting: Mutex<BTreeMap<u64, oneshot::Sender<ToWorker>>>,
    pub(crate) lease: Mutex<WriteLease>,
    /// Takes the tasks' new warnings from the process's log.
    pub(crate) warnings: OnceLock<fn() -> String>,
}

impl Leader {
    /// Routes messages through a new session, and has the unanswered requests sent again.
    pub fn connect(&self, session: mpsc::Sender<ToLeader>) {
        *self.session.lock() = Some(session);
        self.waiting.lock().clear();
    }

    /// Clears the session, so that messages are dropped until the next one.
    pub fn disconnect(&self) {
        *self.session.lock() = None;
    }

    /// Returns the current session's sender.
    pub fn session(&self) -> Option<mpsc::Sender<ToLeader>> {
        self.session.lock().clone()
    }

    /// Sends the tasks' new warnings. Without room in the queue, they wait for the next call.
    pub fn send_warnings(&self) {
        let Some((take, session)) = self.warnings.get().zip(self.session()) else { return };
        let Ok(room) = session.try_reserve() else { return };
        let lines = take();
        if !lines.is_empty() {
            room.send(ToLeader::Warnings { lines });
        }
    }

    /// Sends the message for a new request id, once in each session, until a leader answers.
    pub async fn ask(&self, message: impl Fn(u64) -> ToLeader) -> ToWorker {
        loop {
            let request = self.requests_made.fetch_add(1, Ordering::Relaxed);
            let (reply, answer) = oneshot::channel();
            self.waiting.lock().insert(request, reply);
            if let Some(session) = self.session() {
                // After a closed session, the next one repeats the request.
                let _ = session.send(message(request)).await;
            }
            if let Ok(answer) = answer.await {
                return answer;
            }
        }
    }

    /// Passes the leader's answer to whoever still waits for it.
    pub(crate) fn answered(&self, request: u64, answer: ToWorker) {
        if let Some(reply) = self.waiting.lock().remove(&request) {
            let _ = reply.send(answer);
        }
    }

    /// Sends a message on a best-effort basis. It is dropped if there is no session or the queue stays full.
    pub async fn send(&self, message: ToLeader) {
        let Some(session) = self.session() else { return };
        if session.send_timeout(message, SEND_TIMEOUT).await.is_err() {
            tracing::debug!("dropped a message: the session with the leader is closed or stalled");
        }
    }
}
