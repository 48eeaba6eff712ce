//! The addresses at which a client looks for the leader.
//!
//! A standalone cluster has a fixed list. On a container system JobManagers come and go, so the list is read
//! again from its registry when none of the known ones leads.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::Result;
use async_trait::async_trait;
use tokio::time::{Instant, sleep, timeout};

/// How long to search for a leader.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between attempts grows, so that a JobManager that is just starting is found without delay.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// Limits the load that a search puts on a registry.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(250);
/// A cluster outlives an outage of its registry, so the search must not wait for that.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);

/// Where a container system says which JobManagers a cluster has.
#[async_trait]
pub trait Registry: Send + Sync {
    /// Returns how long the cluster may be without a leader and still recover.
    fn leader_timeout(&self) -> Duration;

    /// Reads the current addresses. Fails with [`Ended`] if the cluster is gone.
    async fn job_managers(&self) -> Result<Vec<String>>;
}

/// The cluster no longer exists, so there is no point in retrying.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Ended(pub String);

/// The known JobManagers of one cluster.
pub struct JobManagers {
    /// In the order in which to try them. Never empty.
    addresses: Mutex<VecDeque<String>>,
    registry: Option<Arc<dyn Registry>>,
    search_timeout: Duration,
}

impl JobManagers {
    /// Takes comma-separated `host:port` addresses.
    pub fn fixed(addresses: &str) -> Self {
        let addresses = Mutex::new(addresses.split(',').map(str::to_owned).collect());
        Self { addresses, registry: None, search_timeout: SEARCH_TIMEOUT }
    }

    /// Starts with `addresses`, and follows the registry.
    pub fn following(registry: Arc<dyn Registry>, addresses: &[String]) -> Self {
        let search_timeout = registry.leader_timeout().saturating_add(SEARCH_TIMEOUT);
        Self { registry: Some(registry), search_timeout, ..Self::fixed(&addresses.join(",")) }
    }

    pub fn are_in_containers(&self) -> bool {
        self.registry.is_some()
    }

    /// Returns the address to try next.
    pub fn first(&self) -> String {
        self.addresses()[0].clone()
    }

    pub fn all(&self) -> Vec<String> {
        self.addresses().iter().cloned().collect()
    }

    /// Notes who served a request. With a registry, a redirect may have led to a new member.
    pub fn served_by(&self, address: String) {
        if self.are_in_containers() {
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

    /// Reads the current members. Fails only if the cluster has ended.
    async fn look_up(&self, registry: &dyn Registry) -> Result<()> {
        match timeout(LOOKUP_TIMEOUT, registry.job_managers()).await {
            Ok(Err(error)) if error.is::<Ended>() => return Err(error),
            Ok(Ok(members)) if !members.is_empty() => *self.addresses() = members.into(),
            members => tracing::warn!(?members, "found no JobManagers in the cluster's registry"),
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
        let has_no_other = !job_managers.are_in_containers() && job_managers.addresses().len() == 1;
        if has_no_other || self.untried == 0 && self.started.elapsed() >= job_managers.search_timeout {
            return Err(problem);
        }
        job_managers.addresses().rotate_left(1);
        match &job_managers.registry {
            Some(registry) if self.untried == 0 && self.looked_up.elapsed() >= LOOKUP_INTERVAL => {
                job_managers.look_up(&**registry).await?;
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
