//! Implements the scheduler's `Sensor` with the connectors and the SQL session, which the scheduler does not
//! depend on.

mod tables;
mod verdict;

use std::sync::Arc;

use async_trait::async_trait;
use thalweg_connectors::{
    BuiltinConnectors,
    awaited::{self, Found},
    kafka,
};
use thalweg_graph::{FailureKind, Options, table::TableDescriptor};
use thalweg_scheduler::{
    Sensor,
    catalogs::CatalogAccess,
    clock::Timestamp,
    schedules::{Condition, KnownMatches, Look, Match, Probe, ProbeResult, partition_values},
};
use tokio::task::spawn_blocking;

use self::tables::Tables;

/// Looks at files, partitions and topics as the JobManager's user, within `security.paths.allow`.
#[derive(Debug)]
pub struct DataSensor {
    connectors: Arc<BuiltinConnectors>,
    tables: Tables,
}

/// The reason why a look has no answer.
#[derive(Debug)]
struct Blind {
    why: String,
    /// Whether every look will fail until somebody acts, unlike with a store that is down.
    is_lasting: bool,
}

impl Blind {
    fn lasting(why: impl ToString) -> Self {
        Self { why: why.to_string(), is_lasting: true }
    }
}

impl From<thalweg_connectors::Error> for Blind {
    fn from(error: thalweg_connectors::Error) -> Self {
        Self { why: error.chain(), is_lasting: error.kind() == FailureKind::Deterministic }
    }
}

impl DataSensor {
    /// Creates a sensor for a cluster with these options.
    pub fn new(connectors: Arc<BuiltinConnectors>, cluster: &Options) -> Self {
        Self { tables: Tables::new(connectors.clone(), cluster), connectors }
    }

    async fn see(
        &self,
        probe: &Probe,
        known: Option<&KnownMatches>,
        now: Timestamp,
    ) -> Result<ProbeResult, Blind> {
        let file_systems = self.connectors.file_systems();
        let is_known = |path: &str, partition: &[(String, String)]| {
            known.is_some_and(|known| known.contains(path, partition))
        };
        let found = match &probe.condition {
            Condition::Exists { path } => awaited::paths(file_systems, path, &is_known).await?,
            Condition::Quiet { path, .. } | Condition::Files { path, .. } => {
                awaited::files(file_systems, path).await?
            }
            Condition::Partition { partition, .. } => {
                let wanted = partition_values(partition).map_err(Blind::lasting)?;
                let table = self.tables.of(probe).await?;
                awaited::partitions(file_systems, &table, &wanted, &is_known).await?
            }
            Condition::Topic { .. } => {
                let table = self.ready_to_connect(self.tables.of(probe).await?).await?;
                let progress = kafka::progress(&table, probe.time.0.try_into().unwrap_or(i64::MAX)).await?;
                return Ok(verdict::of_topic(&progress, probe.time));
            }
            Condition::Watermark { .. } => {
                return Err(Blind::lasting("only the dispatcher knows watermarks"));
            }
        };
        let matches = found.into_iter().map(as_match).collect();
        Ok(if known.is_some() {
            ProbeResult::Found(matches)
        } else {
            verdict::of_matches(&probe.condition, &matches, now)
        })
    }

    /// Checks a Kafka table's TLS files against the allowlist, and decrypts its secrets. Both read local
    /// files, which blocks for as long as a mount hangs.
    async fn ready_to_connect(&self, table: Arc<TableDescriptor>) -> Result<TableDescriptor, Blind> {
        let connectors = self.connectors.clone();
        let preparing = spawn_blocking(move || {
            kafka::files_of(&table).try_for_each(|file| connectors.file_systems().check_file(file))?;
            Ok(connectors.keyring().revealed(&table)?.into_owned())
        });
        preparing.await.map_err(Blind::lasting)?
    }
}

#[async_trait]
impl Sensor for DataSensor {
    fn use_catalogs(&self, catalogs: Arc<dyn CatalogAccess>) {
        self.tables.use_catalogs(catalogs);
    }

    async fn look(&self, look: &Look, now: Timestamp) -> ProbeResult {
        self.see(&look.probe, look.known.as_ref(), now)
            .await
            .unwrap_or_else(|blind| ProbeResult::Failed(blind.why))
    }

    async fn check(&self, probe: &Probe) -> Result<(), String> {
        self.tables.forget(probe);
        match self.see(probe, None, Timestamp(0)).await {
            Err(blind) if blind.is_lasting => Err(blind.why),
            _ => Ok(()),
        }
    }
}

fn as_match(Found { path, partition, modified_ms }: Found) -> Match {
    Match { path, partition, modified: Timestamp(modified_ms.try_into().unwrap_or(0)) }
}
