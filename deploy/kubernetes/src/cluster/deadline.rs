//! Paces a command that waits for Kubernetes, and tells its user what for.

use std::{collections::BTreeSet, time::Duration};

use parking_lot::Mutex;
use thalweg_deploy::hosted::Progress;
use thalweg_graph::options;
use tokio::time::Instant;

use crate::error::Error;

const PAUSE_MIN: Duration = Duration::from_millis(40);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Shorter waits are not worth a line.
const SILENCE: Duration = Duration::from_secs(3);

/// The time that one command may take.
pub struct Deadline {
    started: Instant,
    timeout: Duration,
    pub progress: Progress,
    said: Mutex<BTreeSet<String>>,
}

impl Deadline {
    pub fn new(timeout: Duration, progress: Progress) -> Self {
        Self { started: Instant::now(), timeout, progress, said: Mutex::default() }
    }

    /// Pauses before the next look, or fails if the time is up. `obstacle` is a sentence on what is missing.
    pub async fn wait(&self, obstacle: String) -> Result<(), Error> {
        let waited = self.started.elapsed();
        if waited >= self.timeout {
            let option = options::KUBERNETES_CLIENT_TIMEOUT.name;
            return Err(Error::Stuck(format!("gave up after {:?} (`{option}`): {obstacle}", self.timeout)));
        }
        if waited >= SILENCE && self.said.lock().insert(obstacle.clone()) {
            (self.progress)(&format!("Waiting: {obstacle}"));
        }
        // This adds at most a fiftieth to a long wait.
        tokio::time::sleep((waited / 50).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        Ok(())
    }
}
