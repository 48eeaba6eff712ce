//! A shared handle through which tasks send messages to the leading JobManager. It stays valid across
//! reconnects, each of which starts a new session.

use std::{sync::OnceLock, time::Duration};

use parking_lot::Mutex;
use thalweg_rpc::ToLeader;
use tokio::sync::mpsc;

use crate::write_lease::WriteLease;

/// A message that cannot be queued in this time is dropped. Task states are resent at the next registration.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// The sender of the current session with the leader, if there is one.
#[derive(Debug, Default)]
pub struct Leader {
    session: Mutex<Option<mpsc::Sender<ToLeader>>>,
    pub(crate) lease: Mutex<WriteLease>,
    /// Takes the tasks' new warnings from the process's log.
    pub(crate) warnings: OnceLock<fn() -> String>,
}

impl Leader {
    /// Routes messages through a new session.
    pub fn connect(&self, session: mpsc::Sender<ToLeader>) {
        *self.session.lock() = Some(session);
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

    /// Sends a message on a best-effort basis. It is dropped if there is no session or the queue stays full.
    pub async fn send(&self, message: ToLeader) {
        let Some(session) = self.session() else { return };
        if session.send_timeout(message, SEND_TIMEOUT).await.is_err() {
            tracing::debug!("dropped a message: the session with the leader is closed or stalled");
        }
    }
}
