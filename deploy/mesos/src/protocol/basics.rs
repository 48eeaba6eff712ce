//! Ids, times and labels, which the other messages are made of.

use std::time::Duration;

use super::schema::{ids, messages};

ids! {
    /// Given by the master at the first subscription.
    FrameworkId,
    /// Names an offer or an inverse offer.
    OfferId,
    /// Changes when an agent loses its work directory.
    AgentId,
    /// Chosen by the framework, and never used twice.
    TaskId,
    /// That of a command task is the task's id.
    ExecutorId,
    /// Names a storage plugin on an agent.
    ResourceProviderId,
}

messages! {
    /// `DurationInfo`, or `TimeInfo` counted from the Unix epoch.
    #[derive(Copy, Eq, PartialOrd, Ord)]
    pub struct Nanos {
        1 nanoseconds: i64,
    }

    /// Where a master or an agent listens.
    pub struct Address {
        1 hostname: Option<String>,
        2 ip: Option<String>,
        3 port: i32,
    }

    /// Free-form pairs. A key may repeat.
    pub struct Labels {
        1 labels: Vec<Label>,
    }

    /// One pair of [`Labels`].
    pub struct Label {
        1 key: String,
        2 value: Option<String>,
    }
}

impl From<Duration> for Nanos {
    fn from(duration: Duration) -> Self {
        Self { nanoseconds: duration.as_nanos().try_into().unwrap_or(i64::MAX) }
    }
}

impl From<Nanos> for Duration {
    fn from(nanos: Nanos) -> Self {
        Self::from_nanos(nanos.nanoseconds.try_into().unwrap_or(0))
    }
}

impl Labels {
    /// Returns the first value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.labels.iter().find(|label| label.key == key)?.value.as_deref()
    }
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Labels {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let label = |(key, value): (K, V)| Label { key: key.into(), value: Some(value.into()) };
        Self { labels: pairs.into_iter().map(label).collect() }
    }
}
