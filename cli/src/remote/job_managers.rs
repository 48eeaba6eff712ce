//! The addresses at which a client looks for the leader.
//!
//! A standalone cluster has a fixed list. On YARN every JobManager can be replaced, so the list is read again
//! from the application's staging directory when none of the known ones leads.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::Result;
use thalweg_yarn::application::Application;
use tokio::time::{Instant, sleep, timeout};

/// How long to search for a leader.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between attempts grows, so that a JobManager that is just starting is found without delay.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Limits the load that a search puts on the NameNode and the ResourceManager.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(250);
/// The application outlives an outage of either server, so the search must not wait for them.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The known JobManagers of one cluster.
pub struct JobManagers {
    /// In the order in which to try them. Never empty.
    addresses: Mutex<VecDeque<String>>,
    application: Option<Application>,
    search_timeout: Duration,
}

impl JobManagers {
    /// Takes comma-separated `host:port` addresses.
    pub fn fixed(addresses: &str) -> Self {
        let addresses = Mutex::new(addresses.split(',').map(str::to_owned).collect());
        Self { addresses, application: None, search_timeout: SEARCH_TIMEOUT }
    }

    /// Follows a YARN application. A search outlasts `quorum_timeout`, after which a leaderless one fails.
    pub fn on_yarn(application: Application, addresses: &[String], quorum_timeout: Duration) -> Self {
        let search_timeout = quorum_timeout.saturating_add(SEARCH_TIMEOUT);
        Self { application: Some(application), search_timeout, ..Self::fixed(&addresses.join(",")) }
    }

    pub fn are_on_yarn(&self) -> bool {
        self.application.is_some()
    }

    /// Returns the address to try next.
    pub fn first(&self) -> String {
        self.addresses()[0].clone()
    }

    pub fn all(&self) -> Vec<String> {
        self.addresses().iter().cloned().collect()
    }

    /// Notes who served a request. On YARN, a redirect may have led to a member that was not known yet.
    pub fn served_by(&self, address: String) {
        if self.are_on_yarn() {
            let mut addresses = self.addresses();
            addresses.retain(|known| *known != address);
            addresses.push_front(address);
        }
    }

    /// Starts one request's search for the leader.
    pub fn search(&self) -> Search<'_> {
        let now = Instant::now();
        Search { job_managers: self, started: now, looked_up: now, untried: self.addresses().len() }
    }

    /// Reads the application's current members. Fails only if it has ended.
    async fn look_up(&self, application: &Application) -> Result<()> {
        let (report, members) = tokio::join!(
            timeout(LOOKUP_TIMEOUT, application.report()),
            timeout(LOOKUP_TIMEOUT, application.directory().members())
        );
        match (report, members) {
            (Ok(Ok(report)), _) if report.state.has_ended() => {
                return Err(thalweg_yarn::Error::Ended(Box::new(report)).into());
            }
            (_, Ok(Ok(members))) if !members.is_empty() => {
                *self.addresses() = members.into_iter().map(|member| member.address).collect();
            }
            (_, members) => tracing::warn!(?members, "found no JobManagers in the staging directory"),
        }
        Ok(())
    }

    fn addresses(&self) -> MutexGuard<'_, VecDeque<String>> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A bounded search for the leader.
pub struct Search<'a> {
    job_managers: &'a JobManagers,
    started: Instant,
    looked_up: Instant,
    /// Every address is tried at least once, even if a hung JobManager used up the timeout.
    untried: usize,
}

impl Search<'_> {
    /// Moves on to the next address after a failed attempt. Returns `problem` if the search is over.
    pub async fn advance(&mut self, problem: anyhow::Error) -> Result<()> {
        let job_managers = self.job_managers;
        self.untried = self.untried.saturating_sub(1);
        let has_no_other = !job_managers.are_on_yarn() && job_managers.addresses().len() == 1;
        if has_no_other || self.untried == 0 && self.started.elapsed() >= job_managers.search_timeout {
            return Err(problem);
        }
        job_managers.addresses().rotate_left(1);
        match &job_managers.application {
            Some(application) if self.untried == 0 && self.looked_up.elapsed() >= LOOKUP_INTERVAL => {
                job_managers.look_up(application).await?;
                (self.looked_up, self.untried) = (Instant::now(), job_managers.addresses().len());
            }
            _ => sleep((self.started.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX)).await,
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    /// Returns the addresses that a failing request tries, up to five.
    async fn tried(job_managers: JobManagers) -> Vec<String> {
        let (mut search, mut tried) = (job_managers.search(), vec![job_managers.first()]);
        while tried.len() < 5 && search.advance(anyhow!("silent")).await.is_ok() {
            tried.push(job_managers.first());
        }
        tried
    }

    #[tokio::test]
    async fn a_silent_job_manager_does_not_keep_the_others_from_being_asked() {
        let out_of_time = JobManagers { search_timeout: Duration::ZERO, ..JobManagers::fixed("a,b,c") };
        assert_eq!(tried(out_of_time).await, ["a", "b", "c"]);
    }

    #[tokio::test]
    async fn only_a_quorum_is_asked_again() {
        assert_eq!(tried(JobManagers::fixed("a,b")).await, ["a", "b", "a", "b", "a"]);
        assert_eq!(tried(JobManagers::fixed("a")).await, ["a"]);
    }
}
