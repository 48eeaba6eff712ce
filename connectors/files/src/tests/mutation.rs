//! Tests that mutations take effect once, only with their commit, and only within the allowed paths.

use std::{fs, os::unix::fs::symlink, sync::Arc};

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use thalweg_connector_core::{ConnectorRegistry, ConnectorsConfig, Error, commit};
use thalweg_plan::{
    Connectors as _,
    mutation::{ID_COLUMN, Mutation},
    sql_type,
};

use super::harness::{CONNECTORS, Fixture, Storage, attempt, job, on_each_storage};
use crate::{
    job_folders::staging,
    sink::{
        commit::begin,
        manifest::{Manifest, Overwrite},
    },
};

fn partitioned(storage: Storage) -> Fixture {
    let table = storage.fixture(&["n INT", "a INT", "b INT"], &["a", "b"], &[("format", "csv")]);
    table.file("a=1/b=1/old.csv", "1\n");
    table
}

async fn a_repeated_commit_spares_newer_files(storage: Storage) {
    let table = partitioned(storage);
    let sink = Mutation::Truncate.sink(table.table.clone());
    let staged = [table.stage(&sink, attempt(job(1), 0, 0), &[]).await.unwrap()];
    assert_eq!(table.query("SELECT n FROM t").await.unwrap(), ["1"]);
    commit::commit(&table.connectors, job(1), &sink, &staged).await.unwrap();
    table.file("a=1/b=1/new.csv", "2\n");
    commit::commit(&table.connectors, job(1), &sink, &staged).await.unwrap();
    assert_eq!(table.files(), ["a=1/b=1/new.csv"]);
}

#[tokio::test]
async fn a_link_out_of_the_allowed_paths_fails_the_commit_and_the_abort_restores_the_rest() {
    let mut table = partitioned(Storage::Disk);
    let outside = tempfile::tempdir().unwrap();
    fs::create_dir(outside.path().join("b=1")).unwrap();
    symlink(outside.path(), table.path().join("a=2")).unwrap();
    let allowed_paths = vec![table.path().display().to_string()];
    table.connectors =
        ConnectorRegistry::new(CONNECTORS, ConnectorsConfig { allowed_paths, ..Default::default() }).unwrap();
    let ids: ArrayRef = Arc::new(StringArray::from(vec!["a=1/b=1", "a=2/b=1"]));
    let rows = RecordBatch::try_from_iter([(ID_COLUMN, ids)]).unwrap();
    let sink = Mutation::Delete.sink(table.table.clone());
    let staged = [table.stage(&sink, attempt(job(1), 0, 0), &[rows]).await.unwrap()];
    let error = commit::commit(&table.connectors, job(1), &sink, &staged).await.unwrap_err();
    assert!(matches!(error, Error::NotAllowed { .. }), "{error}");
    commit::abort(&table.connectors, job(1), &sink).await.unwrap();
    assert_eq!(table.files(), ["a=1/b=1/old.csv", "a=2"]);
    assert!(outside.path().join("b=1").exists());
}

#[test]
fn an_insert_cannot_carry_the_option_of_a_mutation() {
    let table = partitioned(Storage::Disk);
    let schema = sql_type::schema(&table.table.columns).unwrap();
    let error =
        table.connectors.validate_sink(&Mutation::Truncate.sink(table.table.clone()), &schema).unwrap_err();
    assert!(error.message.contains("has no option `$mutation`"), "{error}");
}

async fn two_leaders_may_commit_at_once(storage: Storage) {
    let table = partitioned(storage);
    (2..20).for_each(|a| table.file(&format!("a={a}/b=1/old.csv"), "1\n"));
    let sink = Mutation::Truncate.sink(table.table.clone());
    let staged = [table.stage(&sink, attempt(job(1), 0, 0), &[]).await.unwrap()];
    let leader = || commit::commit(&table.connectors, job(1), &sink, &staged);
    tokio::try_join!(leader(), leader()).unwrap();
    assert_eq!(table.files(), [""; 0]);
}

async fn a_leader_that_plans_after_another_has_finished_changes_nothing(storage: Storage) {
    let table = partitioned(storage);
    let sink = Mutation::Truncate.sink(table.table.clone());
    let staged = [table.stage(&sink, attempt(job(1), 0, 0), &[]).await.unwrap()];
    let late_plan = async {
        commit::commit(&table.connectors, job(1), &sink, &staged).await.unwrap();
        table.file("a=1/b=1/new.csv", "2\n");
        Ok(Manifest { overwrite: Overwrite::Table, ..Manifest::default() })
    };
    let location = table.location();
    let of_sink = format!("{}/v0", staging(&location.path, job(1)));
    let late = begin(&location, job(1), &of_sink, &[], late_plan).await.unwrap();
    late.apply().await.unwrap();
    late.confirm().await.unwrap();
    late.clean_up().await.unwrap();
    assert_eq!(table.files(), ["a=1/b=1/new.csv"]);
}

on_each_storage!(
    [on_disk: Disk, in_objects: Objects]
    a_repeated_commit_spares_newer_files,
    two_leaders_may_commit_at_once,
    a_leader_that_plans_after_another_has_finished_changes_nothing,
);
