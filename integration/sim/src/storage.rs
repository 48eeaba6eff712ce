//! Simulated sinks and checkpoint storage, as one JobManager sees them.
//!
//! Every call is delayed. While faults are being injected, some calls fail, and some take effect but lose
//! their response.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use rand::{RngExt as _, rngs::StdRng};
use thalweg_graph::{
    Failure, FailureKind, JobId,
    checkpoint::Manifest,
    table::{Committable, SinkDescriptor, SinkOutput},
};
use thalweg_scheduler::{CheckpointStorage, Committer, catalogs::CatalogAccess};

use crate::{event::Event, rows::Rows, world::World};

/// The randomly chosen outcome of one call.
enum Outcome {
    Done,
    Refused,
    ResponseLost,
}

/// The committer and checkpoint storage of one JobManager process.
pub struct Storage {
    world: World,
    member: u64,
    random: Mutex<StdRng>,
}

impl Storage {
    /// Creates the storage for one incarnation of a member, with its own random generator.
    pub fn new(world: World, member: u64, incarnation: u32) -> Self {
        let random = Mutex::new(world.generator(&format!("storage of jm-{member}.{incarnation}")));
        Self { world, member, random }
    }

    async fn outcome(&self) -> Outcome {
        let (wait, outcome) = {
            let random = &mut *self.random.lock();
            let wait = if random.random_bool(0.1) {
                random.random_range(50..400)
            } else {
                random.random_range(1..20)
            };
            let outcome = match random.random_range(0..100) {
                _ if self.world.is_healed() => Outcome::Done,
                0..5 => Outcome::Refused,
                5..10 => Outcome::ResponseLost,
                _ => Outcome::Done,
            };
            (wait, outcome)
        };
        tokio::time::sleep(Duration::from_millis(wait)).await;
        outcome
    }

    /// Runs `work` with a random delay and injected failures.
    async fn call<T>(&self, work: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
        match self.outcome().await {
            Outcome::Refused => Err(Failure::new(FailureKind::Io, "the simulated storage refused")),
            Outcome::ResponseLost => {
                work()?;
                Err(Failure::new(FailureKind::Io, "the answer of the simulated storage was lost"))
            }
            Outcome::Done => work(),
        }
    }

    async fn commit_rows(&self, job: JobId, committables: &[Committable]) -> Result<(), Failure> {
        let member = self.member;
        // Rolled-back rows are not staged any more, so a former leader that repeats its commit finds nothing
        // to commit.
        let rolled_back = |rows: &Rows| self.world.rolled_back(|known| known.contains(rows));
        let rows = committables.iter().filter_map(Rows::decode).filter(|rows| !rolled_back(rows)).collect();
        self.call(|| {
            self.world.record(Event::Committed { member, job, rows });
            Ok(())
        })
        .await
    }
}

#[async_trait]
impl Committer for Storage {
    async fn commit(
        &self,
        job: JobId,
        outputs: &[SinkOutput],
        _: Arc<dyn CatalogAccess>,
    ) -> Result<(), Failure> {
        for output in outputs {
            self.commit_rows(job, &output.committables).await?;
        }
        Ok(())
    }

    async fn commit_checkpoint(
        &self,
        job: JobId,
        _: &SinkDescriptor,
        prepared: &[Committable],
    ) -> Result<(), Failure> {
        self.commit_rows(job, prepared).await
    }

    async fn roll_back(&self, _: &SinkDescriptor, committables: &[Committable]) -> Result<bool, Failure> {
        let (member, rows) = (self.member, committables.iter().filter_map(Rows::decode).collect::<Vec<_>>());
        self.call(|| {
            self.world.rolled_back(|known| known.extend(&rows));
            self.world.record(Event::RolledBack { member, rows });
            Ok(true)
        })
        .await
    }

    async fn abort(&self, job: JobId, _: &SinkDescriptor) -> Result<(), Failure> {
        let member = self.member;
        self.call(|| {
            self.world.record(Event::Aborted { member, job });
            Ok(())
        })
        .await
    }
}

/// Hashes a manifest's contents, ignoring its start time.
fn fingerprint(manifest: &Manifest) -> u64 {
    let content = serde_json::to_vec(&(&manifest.subtasks, &manifest.sinks, manifest.savepoint));
    content.unwrap_or_default().iter().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[async_trait]
impl CheckpointStorage for Storage {
    fn check(&self, _url: &str) -> Result<(), Failure> {
        Ok(())
    }

    async fn write(&self, url: &str, manifest: &Manifest) -> Result<(), Failure> {
        let (member, job, checkpoint) = (self.member, manifest.job, manifest.checkpoint);
        self.call(|| {
            self.world.record(Event::Stored { member, job, checkpoint, manifest: fingerprint(manifest) });
            self.world.manifests(|kept| drop(kept.insert(url.to_owned(), manifest.clone())));
            Ok(())
        })
        .await
    }

    async fn read(&self, url: &str) -> Result<Manifest, Failure> {
        self.call(|| {
            let found = self.world.manifests(|kept| kept.get(url).cloned());
            found.ok_or_else(|| Failure::new(FailureKind::Io, format!("there is no `{url}`")))
        })
        .await
    }

    async fn remove(&self, manifest: &str, _: &[String]) -> Result<(), Failure> {
        self.call(|| {
            self.world.manifests(|kept| drop(kept.remove(manifest)));
            Ok(())
        })
        .await
    }

    async fn dispose(&self, url: &str) -> Result<(), Failure> {
        self.call(|| {
            let file = format!("{}/_metadata", url.trim_end_matches('/'));
            self.world.manifests(|kept| drop(kept.remove(&file)));
            Ok(())
        })
        .await
    }

    async fn remove_folder(&self, folder: &str) -> Result<(), Failure> {
        self.call(|| {
            self.world.manifests(|kept| kept.retain(|url, _| !url.starts_with(folder)));
            Ok(())
        })
        .await
    }
}
