//! Tests that the commits of different jobs take turns, that scans wait for them, and what happens if one of them
//! stops for good.

use std::pin::pin;

use futures::future::try_join_all;
use thalweg_connector_core::{
    Connector as _, ConnectorsConfig, Environment, commit, connector::UndoableCommit,
};
use tokio::time::timeout;

use super::{
    harness::{Fixture, attempt, fixture, job},
    write::batch,
};
use crate::{FilesystemConnector, commit_lock::LEASE};

fn table() -> Fixture {
    let t = fixture(&["a INT", "b STRING"], &[], &[("format", "csv")]);
    t.file("old.csv", "0,x\n");
    t
}

/// Begins an overwrite by job 1 with the row 1, and applies it.
async fn applied(t: &Fixture) -> Box<dyn UndoableCommit> {
    let staged = [t.stage(&t.overwrite(), attempt(job(1), 0, 0), &[batch(&[(1, None)])]).await.unwrap()];
    let env = Environment::new(ConnectorsConfig::default()).unwrap();
    let commit =
        FilesystemConnector.begin_commit(&env, job(1), &t.overwrite(), &staged).await.unwrap().unwrap();
    commit.apply().await.unwrap();
    commit
}

#[tokio::test]
async fn concurrent_overwrites_leave_the_rows_of_one() {
    for keys in [&[][..], &["b"]] {
        let t = fixture(&["a INT", "b STRING"], keys, &[("format", "csv")]);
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

#[tokio::test]
async fn scans_and_commits_wait_for_a_slow_commit_beyond_its_lease() {
    let t = table();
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

#[tokio::test]
async fn an_abandoned_commit_is_reported_by_a_scan_and_undone_by_the_next_commit() {
    let t = table();
    drop(applied(&t).await);
    let error = t.query("SELECT a FROM t").await.unwrap_err();
    assert!(error.contains("thalweg transactions undo") && error.contains(&job(1).to_string()), "{error}");
    t.insert(&t.sink(), job(2), &[batch(&[(2, None)])]).await;
    assert_eq!(t.query("SELECT a FROM t ORDER BY a").await.unwrap(), ["0", "2"]);
}

#[tokio::test]
async fn an_abandoned_commit_that_is_confirmed_stays() {
    let t = table();
    applied(&t).await.confirm().await.unwrap();
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["1"]);
    t.insert(&t.sink(), job(2), &[batch(&[(2, None)])]).await;
    assert_eq!(t.query("SELECT a FROM t ORDER BY a").await.unwrap(), ["1", "2"]);
}

#[tokio::test]
async fn a_former_leader_cannot_go_on_after_an_undo() {
    let t = table();
    let former = applied(&t).await;
    commit::undo(&t.connectors, job(1), &t.overwrite()).await.unwrap();
    former.apply().await.unwrap();
    assert!(former.confirm().await.unwrap_err().to_string().contains("was undone"));
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["0"]);
}
