//! Two clusters compete for one backup, crash at any step, and use a store whose calls fail or take effect
//! late. The lease is zero, so that only the files fence them.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use thalweg_graph::{Failure, FailureKind, Term};

use super::{
    tests::{Folder, create_token, store_in},
    *,
};

#[derive(Debug, Clone)]
struct FaultyFolder {
    files: Arc<Folder>,
    random: Arc<Mutex<StdRng>>,
}

impl FaultyFolder {
    fn below(&self, end: u32) -> u32 {
        self.random.lock().random_range(0..end)
    }

    async fn pause(&self, steps_max: u32) {
        for _ in 0..self.below(steps_max) {
            tokio::task::yield_now().await;
        }
    }

    /// The way of a request or a response. Some take longer than a takeover and its compaction.
    async fn transmit(&self) -> Result<(), Failure> {
        self.pause(if self.below(30) == 0 { 200 } else { 3 }).await;
        if self.below(50) == 0 { Err(Failure::new(FailureKind::Internal, "lost")) } else { Ok(()) }
    }

    async fn call<T>(&self, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        self.transmit().await?;
        let response = call.await;
        self.transmit().await.and(response)
    }
}

#[async_trait]
impl BackupFolder for FaultyFolder {
    async fn list(&self) -> Result<Vec<String>, Failure> {
        self.call(self.files.list()).await
    }

    async fn read(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        self.call(self.files.read(name)).await
    }

    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool, Failure> {
        let folder = self.clone();
        let name = name.to_owned();
        // The request outlives its sender, and is sometimes sent twice.
        let request = tokio::spawn(async move {
            if folder.below(10) == 0 {
                folder.call(folder.files.create(&name, bytes.clone())).await?;
            }
            folder.call(folder.files.create(&name, bytes)).await
        });
        request.await.unwrap()
    }

    async fn remove(&self, name: &str) -> Result<(), Failure> {
        self.call(self.files.remove(name)).await
    }

    fn encrypt(&self, plain: Vec<u8>) -> Result<Vec<u8>, Failure> {
        self.files.encrypt(plain)
    }

    fn decrypt(&self, encrypted: &[u8]) -> Result<Option<Vec<u8>>, Failure> {
        self.files.decrypt(encrypted)
    }
}

#[derive(Default)]
struct History {
    holders: Vec<u64>,
    replaced: BTreeSet<u64>,
    /// The tokens of every state that was confirmed.
    confirmed: BTreeSet<String>,
    fenced: usize,
}

struct World {
    seed: u64,
    folder: FaultyFolder,
    history: Arc<Mutex<History>>,
}

impl World {
    /// Starts one empty quorum after another, and crashes each.
    async fn run_cluster(&self, first_holder: u64) {
        for holder in first_holder..first_holder + 4 {
            self.folder.pause(200).await;
            tokio::select! {
                biased;
                () = self.folder.pause(1000) => {}
                ended = self.run_quorum(holder) => match ended {
                    Ok(()) | Err(Error::Unavailable(_) | Error::InUse) => {}
                    Err(Error::Fenced) => self.history.lock().fenced += 1,
                    Err(error) => panic!("seed {}: {error}", self.seed),
                },
            }
        }
    }

    async fn run_quorum(&self, holder: u64) -> Result<(), Error> {
        let journal =
            Journal::new(Store { folder: Arc::new(self.folder.clone()), ..store_in(Arc::default()) });
        let earlier = self.history.lock().holders.clone();
        let mut state = journal.store.take_over(holder).await?;
        self.history.lock().replaced.extend(earlier);
        self.history.lock().holders.push(holder);
        for term in 1..4 {
            journal.open();
            let mut appender = Appender::new(holder, state.backup_position());
            for step in 0..4 {
                let command = create_token(&format!("{holder}-{term}-{step}"));
                let is_from_raft_snapshot = self.folder.below(10) == 0;
                if !is_from_raft_snapshot {
                    journal.record(&command, &state);
                }
                state.apply(command, Term(term)).unwrap();
                if !is_from_raft_snapshot {
                    self.confirm_later(&journal, holder, state.tokens().keys().cloned().collect());
                }
                let written = tokio::select! {
                    biased;
                    () = self.folder.pause(400) => Err(Error::Unavailable("timeout".to_owned())),
                    written = appender.write(&journal, std::future::ready(Ok(state.clone()))) => written,
                };
                match written {
                    Ok(_) => {}
                    Err(error @ (Error::Unavailable(_) | Error::InUse)) => journal.fail(error.to_string()),
                    Err(error) => return Err(error),
                }
            }
            journal.close();
        }
        Ok(())
    }

    fn confirm_later(&self, journal: &Journal, holder: u64, tokens: Vec<String>) {
        let seed = self.seed;
        let history = self.history.clone();
        let is_replaced = history.lock().replaced.contains(&holder);
        journal.after_write(move |is_written| {
            if is_written {
                assert!(!is_replaced, "seed {seed}: quorum {holder} has acted after a takeover");
                history.lock().confirmed.extend(tokens);
            }
        });
    }
}

#[tokio::test]
async fn no_confirmed_change_is_lost_and_a_replaced_quorum_confirms_none() {
    let mut contested = 0;
    for seed in 0..300 {
        let random = Arc::new(Mutex::new(StdRng::seed_from_u64(seed)));
        let world =
            World { seed, folder: FaultyFolder { files: Arc::default(), random }, history: Arc::default() };
        tokio::join!(world.run_cluster(10), world.run_cluster(20));
        let store = store_in(world.folder.files.clone());
        let state = loop {
            match store.take_over(30).await {
                // A request of a crashed quorum has arrived.
                Err(Error::InUse) => {}
                state => break state.unwrap_or_else(|error| panic!("seed {seed}: {error}")),
            }
        };
        let history = world.history.lock();
        let lost = history.confirmed.iter().find(|name| !state.tokens().contains_key(*name));
        assert_eq!(lost, None, "seed {seed}");
        contested += usize::from(history.fenced > 0 && !history.confirmed.is_empty());
    }
    assert!(contested >= 10, "only {contested} seeds have fenced a quorum");
}
