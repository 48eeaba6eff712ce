//! Asks workers for their log lines about a job, over their sessions. The dispatcher is not involved.

use std::{collections::BTreeMap, io::Write as _, time::Duration};

use parking_lot::Mutex;
use thalweg_graph::{JobId, WorkerId};
use thalweg_rpc::{JobLog, ToWorker};
use thalweg_scheduler_core::log_ring::LogRing;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

/// The workers that can be asked, and the requests that await their answers.
#[derive(Default)]
pub struct WorkerLogs(Mutex<State>);

#[derive(Default)]
struct State {
    /// Weak, so that a session closes when the gateway is done with it.
    sessions: BTreeMap<WorkerId, mpsc::WeakSender<ToWorker>>,
    waiting: BTreeMap<(WorkerId, u64), oneshot::Sender<JobLog>>,
    requests_made: u64,
    warnings: LogRing,
}

/// Why a worker's log could not be read.
#[derive(Debug, thiserror::Error)]
pub enum LogReadError {
    #[error("it is not connected to the leader")]
    NotConnected,
    #[error("it did not answer within {} s", .0.as_secs())]
    Silent(Duration),
}

impl WorkerLogs {
    /// Notes the session of a worker that has been welcomed.
    pub(super) fn connect(&self, worker: &WorkerId, session: &mpsc::Sender<ToWorker>) {
        let mut state = self.0.lock();
        state.sessions.retain(|_, session| session.strong_count() > 0);
        state.sessions.insert(worker.clone(), session.downgrade());
    }

    /// Passes a worker's answer to whoever still waits for it.
    pub(super) fn answered(&self, worker: &WorkerId, request: u64, log: JobLog) {
        if let Some(reply) = self.0.lock().waiting.remove(&(worker.clone(), request)) {
            let _ = reply.send(log);
        }
    }

    pub(super) fn keep_warnings(&self, lines: &str) {
        // A ring takes every write.
        let _ = self.0.lock().warnings.write_all(lines.as_bytes());
    }

    /// Returns the latest warnings that workers have sent, as log lines.
    pub fn warnings(&self) -> String {
        let contents = self.0.lock().warnings.contents();
        String::from_utf8_lossy(&contents).into_owned()
    }

    /// Returns a worker's lines about a job, waiting at most `time_limit`.
    pub async fn read(
        &self,
        worker: &WorkerId,
        job: JobId,
        time_limit: Duration,
    ) -> Result<JobLog, LogReadError> {
        let (reply, answer) = oneshot::channel();
        let (session, request) = {
            let mut state = self.0.lock();
            let session = state.sessions.get(worker).and_then(mpsc::WeakSender::upgrade);
            let session = session.ok_or(LogReadError::NotConnected)?;
            state.waiting.retain(|_, reply| !reply.is_closed());
            state.requests_made += 1;
            let request = state.requests_made;
            state.waiting.insert((worker.clone(), request), reply);
            (session, request)
        };
        let asking = async move {
            session.send(ToWorker::ReadLog { request, job }).await.ok()?;
            drop(session);
            answer.await.ok()
        };
        timeout(time_limit, asking)
            .await
            .map_err(|_| LogReadError::Silent(time_limit))?
            .ok_or(LogReadError::NotConnected)
    }
}
