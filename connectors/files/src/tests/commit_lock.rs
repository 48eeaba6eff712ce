//! Tests that the commits of different jobs take turns, that scans wait for them, and what happens if one of them
//! stops for good.

use std::{pin::pin, sync::Arc};

use futures::future::try_join_all;
use thalweg_connector_core::{
    ConnectorsConfig, Environment, commit,
    connector::{Committer as _, UndoableCommit},
};
use thalweg_plan::warning_log::WarningLog;
use tokio::time::timeout;

use super::{
    harness::{Fixture, Storage, attempt, job, on_each_storage},
    write::batch,
};
use crate::{FilesystemConnector, lease::LEASE};

fn table(storage: Storage) -> Fixture {
    let t = storage.fixture(&["a INT", "b STRING"], &[], &[("format", "csv")]);
    t.file("old.csv", "0,x\n");
    t
}

/// Begins an overwrite by job 1 with the row 1, and applies it.
pub async fn applied(t: &Fixture) -> Box<dyn UndoableCommit> {
    let staged = [t.stage(&t.overwrite(), attempt(job(1), 0, 0), &[batch(&[(1, None)])]).await.unwrap()];
    let object_stores = t.location().file_system.is_object_store().then(|| Arc::new(t.bucket().clone()) as _);
    let env = Environment::new(ConnectorsConfig { object_stores, ..Default::default() }).unwrap();
    let commit =
        FilesystemConnector.begin_commit(&env, job(1), &t.overwrite(), &staged).await.unwrap().unwrap();
    commit.apply().await.unwrap();
    commit
}

async fn concurrent_overwrites_leave_the_rows_of_one(storage: Storage) {
    for keys in [&[][..], &["b"]] {
        let t = storage.fixture(&["a INT", "b STRING"], keys, &[("format", "csv")]);
        let (sink, mut staged) = (t.overwrite(), Vec::new());
        for n in 1..=6 {
            let rows = [batch(&[(n, Some("x")), (n, Some("y")), (n, Some("z"))])];
            staged.push([t.stage(&sink, attempt(job(n as u128), 0, 0), &rows).await.unwrap()]);
        }
        let commits =
            staged.iter().zip(1..).map(|(staged, n)| commit::commit(&t.connectors, job(n), &sink, staged));
        try_join_all(commits).await.unwrap();
        assert_eq!(t.query("SELECT count(*) AS n, max(a) - min(a) AS d FROM t").await.unwrap(), ["3|0"]);
        assert!(!t.files().iter().any(|file| file.starts_with('.')), "{:?}", t.files());
    }
}

async fn scans_and_commits_wait_for_a_slow_commit_beyond_its_lease(storage: Storage) {
    let t = table(storage);
    let slow = applied(&t).await;
    let (sink, rows) = (t.sink(), [batch(&[(2, None)])]);
    let (mut insert, mut scan) =
        (pin!(t.insert(&sink, job(2), &rows)), pin!(t.query("SELECT min(a) AS m FROM t")));
    let either = futures::future::select(&mut insert, &mut scan);
    assert!(timeout(LEASE * 3 / 2, either).await.is_err());
    slow.confirm().await.unwrap();
    slow.clean_up().await.unwrap();
    assert_eq!(tokio::join!(insert, scan).1.unwrap(), ["1"]);
    assert_eq!(t.query("SELECT a FROM t ORDER BY a").await.unwrap(), ["1", "2"]);
}

async fn an_abandoned_commit_is_reported_by_a_scan_and_undone_by_the_next_commit(storage: Storage) {
    let t = table(storage);
    drop(applied(&t).await);
    let error = t.query("SELECT a FROM t").await.unwrap_err();
    assert!(error.contains("thalweg transactions undo") && error.contains(&job(1).to_string()), "{error}");
    t.insert(&t.sink(), job(2), &[batch(&[(2, None)])]).await;
    assert_eq!(t.query("SELECT a FROM t ORDER BY a").await.unwrap(), ["0", "2"]);
}

async fn an_abandoned_commit_that_is_confirmed_stays(storage: Storage) {
    let t = table(storage);
    applied(&t).await.confirm().await.unwrap();
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["1"]);
    t.insert(&t.sink(), job(2), &[batch(&[(2, None)])]).await;
    assert_eq!(t.query("SELECT a FROM t ORDER BY a").await.unwrap(), ["1", "2"]);
}

async fn a_former_leader_cannot_go_on_after_an_undo(storage: Storage) {
    let t = table(storage);
    let former = applied(&t).await;
    commit::undo(&t.connectors, job(1), &t.overwrite()).await.unwrap();
    assert_eq!(former.apply().await.is_ok(), storage == Storage::Disk);
    assert!(former.confirm().await.unwrap_err().to_string().contains("was undone"));
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["0"]);
}

on_each_storage!(concurrent_overwrites_leave_the_rows_of_one, a_former_leader_cannot_go_on_after_an_undo);

/// These wait for leases, so they run at once.
#[tokio::test]
async fn slow_and_abandoned_commits() {
    let log = WarningLog::start();
    let on = |storage| async move {
        tokio::join!(
            Box::pin(scans_and_commits_wait_for_a_slow_commit_beyond_its_lease(storage)),
            Box::pin(an_abandoned_commit_is_reported_by_a_scan_and_undone_by_the_next_commit(storage)),
            Box::pin(an_abandoned_commit_that_is_confirmed_stays(storage)),
        )
    };
    tokio::join!(on(Storage::Disk), on(Storage::Objects));
    for warning in ["that has stopped during its commit", "whose commit has stopped", "may still add a file"]
    {
        assert!(log.count(warning) > 0, "{warning}");
    }
}
