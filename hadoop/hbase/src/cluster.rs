//! One HBase cluster: what ZooKeeper says about it, and the idle connections to its region servers.

use std::{
    collections::HashMap,
    fmt::Display,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use tokio::time::timeout;

use crate::{
    connection::Connection,
    error::{Error, Result},
    registry::Registry,
    settings::Settings,
};

/// Is told the service, the failure and the time that is left, when a call has been failing for a while.
pub type OutageListener = fn(String, &dyn Display, Duration);

/// A client of one cluster. Each concurrent call has a connection of its own.
pub struct Cluster {
    pub(crate) settings: Settings,
    pub(crate) on_outage: OutageListener,
    registry: Mutex<Option<Registry>>,
    /// By `host:port`.
    idle: Mutex<HashMap<String, Vec<Connection>>>,
    has_answered: AtomicBool,
}

impl Cluster {
    /// Creates the client without connecting.
    pub fn new(settings: Settings, on_outage: OutageListener) -> Arc<Self> {
        let (registry, idle, has_answered) = Default::default();
        Arc::new(Self { settings, on_outage, registry, idle, has_answered })
    }

    /// Returns whether any region server has answered, which shows that the settings are right.
    pub(crate) fn has_answered(&self) -> bool {
        self.has_answered.load(Ordering::Relaxed)
    }

    pub(crate) async fn registry(&self) -> Result<Registry> {
        if let Some(registry) = self.registry.lock().clone() {
            return Ok(registry);
        }
        let registry = Registry::read(&self.settings).await?;
        Ok(self.registry.lock().insert(registry).clone())
    }

    /// Makes the next call ask ZooKeeper where `hbase:meta` is.
    pub(crate) fn forget_meta_server(&self) {
        *self.registry.lock() = None;
    }

    /// Makes one attempt at a call. A connection is kept only after a success, since a server may close the
    /// connection after an exception.
    pub(crate) async fn call<R: Message + Default>(
        &self,
        server: &str,
        method: &str,
        request: &impl Message,
        cells: &[&[u8]],
    ) -> Result<(R, Bytes)> {
        let limit = self.settings.call_timeout;
        let mut connection = self.connection(server).await?;
        let outcome = with_timeout(limit, server, connection.call(method, request, cells, limit)).await;
        match &outcome {
            Ok(_) => {
                self.has_answered.store(true, Ordering::Relaxed);
                self.idle.lock().entry(server.to_owned()).or_default().push(connection);
            }
            Err(Error::Unreachable { .. }) => drop(self.idle.lock().remove(server)),
            Err(_) => {}
        }
        outcome
    }

    async fn connection(&self, server: &str) -> Result<Connection> {
        if let Some(connection) = self.idle.lock().get_mut(server).and_then(Vec::pop) {
            return Ok(connection);
        }
        let cluster_id = self.registry().await?.cluster_id;
        let opening = Connection::open(server, &cluster_id, &self.settings);
        with_timeout(self.settings.connect_timeout, server, opening).await
    }
}

async fn with_timeout<T>(limit: Duration, server: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, work).await.unwrap_or_else(|_| {
        Err(Error::Unreachable { server: server.to_owned(), reason: format!("no answer within {limit:?}") })
    })
}
