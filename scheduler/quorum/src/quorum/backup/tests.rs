//! Tests the backup's files, lease and journal on a directory in memory.

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use thalweg_graph::{Failure, JobId, Term, WorkerId};
use thalweg_scheduler_core::{
    access::{Role, TokenDigest, token::YARN_ADMIN_TOKEN},
    clock::Timestamp,
    testing::graph,
};

use super::{
    store::{Content, Header},
    *,
};
use crate::quorum::{Command, GENERATIONS_SKIPPED, State, command::BackupStep};

type Files = BTreeMap<String, Bytes>;

#[derive(Debug, Default)]
pub(super) struct Folder(Mutex<Files>);

#[async_trait]
impl BackupFolder for Folder {
    async fn list(&self) -> Result<Vec<String>, Failure> {
        Ok(self.0.lock().keys().filter(|name| !name.starts_with('.')).cloned().collect())
    }

    async fn read(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        Ok(self.0.lock().get(name).cloned())
    }

    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool, Failure> {
        let mut files = self.0.lock();
        Ok(!files.contains_key(name) && files.insert(name.to_owned(), bytes).is_none())
    }

    async fn remove(&self, name: &str) -> Result<(), Failure> {
        self.0.lock().remove(name);
        Ok(())
    }

    fn encrypt(&self, plain: Vec<u8>) -> Result<Vec<u8>, Failure> {
        Ok(plain)
    }

    fn decrypt(&self, encrypted: &[u8]) -> Result<Option<Vec<u8>>, Failure> {
        Ok(Some(encrypted.to_vec()))
    }
}

pub(super) fn store_in(folder: Arc<Folder>) -> Store {
    Store { folder, location: "memory".to_owned(), lease: Duration::ZERO, wall_clock: Timestamp::wall }
}

async fn next_header(store: &Store) -> Header {
    let newest = store.newest().await.unwrap().unwrap();
    Header { number: newest.number + 1, ..newest }
}

async fn append(store: &Store, commands: Vec<Command>) {
    store.append(next_header(store).await, Content::Commands(commands)).await.unwrap();
}

pub(super) fn create_token(name: &str) -> Command {
    let digest = TokenDigest::of(name);
    let token =
        serde_json::json!({ "name": name, "digest": digest, "role": Role::Admin, "created": 0, "by": "" });
    Command::CreateToken { token: serde_json::from_value(token).unwrap() }
}

#[tokio::test]
async fn a_new_quorum_gets_jobs_and_valid_tokens_and_nothing_of_the_old_processes() {
    let store = store_in(Arc::default());
    store.take_over(1).await.unwrap();
    append(&store, ["kept", "revoked", YARN_ADMIN_TOKEN].map(create_token).to_vec()).await;
    let large = graph(7, &[1], &[], &[("padding", &"x".repeat(200_000))]);
    let commands = vec![
        Command::RevokeToken { name: "revoked".to_owned() },
        Command::WorkerCame { worker: WorkerId("old".to_owned()) },
        Command::SubmitJob { graph: Arc::new(large), at: Timestamp(0) },
    ];
    append(&store, commands).await;

    let steps = store.take_over(2).await.unwrap().restoring_steps().unwrap();
    let mut state = State::default();
    // The first leader is lost after two parts.
    for step in [BackupStep::Enable { holder: 2 }].iter().chain(&steps[..2]).chain(&steps) {
        state.apply(Command::Backup(step.clone()), Term(1)).unwrap();
    }
    assert_eq!(Vec::from_iter(state.tokens().keys().cloned()), ["kept"]);
    assert!(state.workers().is_empty());
    assert_eq!(state.job(JobId(7)).unwrap().generation, GENERATIONS_SKIPPED);
}

#[tokio::test]
async fn the_old_quorum_cannot_write_even_if_its_next_number_is_free_again() {
    let store = store_in(Arc::default());
    store.take_over(1).await.unwrap();
    let late = next_header(&store).await;
    for holder in [2, 3] {
        store.take_over(holder).await.unwrap();
        store.remove_before(holder).await.unwrap();
        let written = store.append(late, Content::Commands(vec![create_token("late")])).await;
        assert!(matches!(written, Err(Error::InUse)), "{written:?}");
    }
    assert!(store.take_over(4).await.unwrap().tokens().is_empty());
}

#[tokio::test]
async fn a_damaged_or_newer_backup_is_refused_and_left_alone() {
    let folder = Arc::new(Folder::default());
    let store = store_in(folder.clone());
    store.take_over(1).await.unwrap();
    append(&store, vec![create_token("a")]).await;
    append(&store, Vec::new()).await;
    let intact = folder.0.lock().clone();
    for (name, bytes) in intact.iter().take(2) {
        let cases = [
            (None, "is missing"),
            (Some(bytes.slice(..bytes.len() - 1)), "wrong checksum"),
            (Some(Bytes::from_static(b"something else")), "wrong checksum"),
            (intact.values().next_back().cloned(), "was renamed"),
            (Some(Bytes::from([&[u8::MAX][..], &bytes[1..]].concat())), "a newer release"),
        ];
        for (content, expected) in cases {
            let mut files = intact.clone();
            files.remove(name);
            files.extend(content.map(|content| (name.clone(), content)));
            folder.0.lock().clone_from(&files);
            let error = store.take_over(2).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            assert_eq!(*folder.0.lock(), files);
        }
    }
}

#[tokio::test]
async fn a_backup_without_its_newest_file_is_refused() {
    let folder = Arc::new(Folder::default());
    let journal = Journal::new(store_in(folder.clone()));
    let state = journal.store.take_over(1).await.unwrap();
    journal.open();
    let mut appender = Appender::new(1, 0);
    for _ in 0..2 {
        appender.write(&journal, async { Ok(state.clone()) }).await.unwrap();
    }
    folder.0.lock().pop_last();
    let error = journal.store.take_over(2).await.unwrap_err().to_string();
    assert!(error.contains("3` is missing"), "{error}");
}

#[test]
fn a_waiter_needs_a_successful_write_that_began_after_it() {
    let journal = Journal::new(store_in(Arc::default()));
    let (sender, calls) = mpsc::channel();
    let wait = |name: &'static str| {
        let sender = sender.clone();
        journal.after_write(move |is_written| sender.send((name, is_written)).unwrap());
    };
    journal.open();
    wait("early");
    journal.take();
    journal.fail("the disk is away".to_owned());
    assert!(calls.try_recv().is_err());
    let batch = journal.take();
    assert!(batch.commands.is_none(), "a snapshot replaces the lost commands");
    wait("late");
    journal.confirm(batch.waiters);
    journal.close();
    assert_eq!(Vec::from_iter(calls.try_iter()), [("early", true), ("late", false)]);
}

#[tokio::test]
async fn a_repeated_create_finds_its_own_file_and_no_other() {
    let store = store_in(Arc::default());
    store.take_over(1).await.unwrap();
    let header = next_header(&store).await;
    for (name, succeeds) in [("own", true), ("own", true), ("other", false)] {
        assert_eq!(store.append(header, Content::Commands(vec![create_token(name)])).await.is_ok(), succeeds);
    }
}

#[tokio::test]
async fn a_copy_that_lacks_a_revocation_is_refused_however_often_it_starts() {
    let journal = Journal::new(store_in(Arc::default()));
    let mut state = journal.store.take_over(1).await.unwrap();
    state.apply(create_token("leaked"), Term(1)).unwrap();
    let mut copy = state.clone();
    state.apply(Command::RevokeToken { name: "leaked".to_owned() }, Term(1)).unwrap();
    Appender::new(1, 0).write(&journal, async { Ok(state) }).await.unwrap();
    for _ in 0..3 {
        copy.apply(Command::Backup(BackupStep::Enable { holder: 2 }), Term(2)).unwrap();
        let written =
            Appender::new(1, copy.backup_position()).write(&journal, async { Ok(copy.clone()) }).await;
        assert!(matches!(written, Err(Error::Outdated)), "{written:?}");
    }
}
