//! Tests object stores against MinIO, Azurite and a double of Google Cloud Storage.

mod requests;
mod tables;
mod cluster;
mod faults;
mod credentials;
mod s3_settings;

use std::{process::Command, sync::Arc};

use thalweg::{Client, Execution};
use thalweg_connectors::storage::objects::bucket::{Bucket, ObjectStores as _, StorageSettings};
use thalweg_graph::{JobId, Options, options::ENVIRONMENT};
use thalweg_integration::{
    binary::binary,
    expect::text,
    object_stores::{Minio, Store, azurite, gcs},
    processes::{Cluster, ClusterConfig},
};
use thalweg_object_stores::CloudStores;
use thalweg_sql::Session;
use tokio::sync::OnceCell;

/// Declares a test for each store. The function must take the store.
macro_rules! for_each_store {
    ($($test:ident),+ $(,)?) => {$(
        mod $test {
            use thalweg_integration::object_stores as stores;

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn s3() {
                super::$test(&stores::Minio::shared().store).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn gcs() {
                super::$test(stores::gcs()).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn azure() {
                super::$test(stores::azurite().await).await;
            }
        }
    )+};
}
use for_each_store;

/// Nothing listens here. As the proxy of a command, it keeps any request for another host on this machine.
const DEAD_PROXY: &str = "http://127.0.0.1:1";

/// Declares a CSV table. `more` are further options, each after a comma.
fn csv(name: &str, columns: &str, url: &str, more: &str) -> String {
    format!(
        "CREATE TABLE {name} ({columns}) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{url}' {more});"
    )
}

/// Declares the table `numbers`, whose column `n` counts from 1.
pub fn numbers(count: u64, more: &str) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence',
           'fields.n.start' = '1', 'fields.n.end' = '{count}' {more});"
    )
}

/// Returns a script that writes three rows and prints their sum, 6.
fn round_trip(url: &str) -> String {
    csv("t", "n INT", url, "") + "INSERT OVERWRITE t VALUES (1), (2), (3); SELECT SUM(n) FROM t;"
}

/// Returns a script that writes one file in parts and one small file, and prints the number of rows, 9001.
fn large_and_small(url: &str) -> String {
    let tables = numbers(9_000, "") + &csv("t", "n BIGINT, padding STRING", url, "");
    format!(
        "SET 'parallelism.default' = '1'; {tables} INSERT OVERWRITE t SELECT n, REPEAT('x', 1000) FROM numbers;
         INSERT INTO t VALUES (9001, 'x'); SELECT COUNT(*) FROM t"
    )
}

fn with(options: &Options, more: &[(&str, &str)]) -> Options {
    options.overridden_by(&more.iter().copied().collect())
}

async fn embedded(options: &Options) -> Client {
    Client::embedded(Options::from_iter([("parallelism.default", "2")]).overridden_by(options)).await.unwrap()
}

async fn run(client: &mut Client, script: &str) -> String {
    text(&client.sql(script).await.unwrap_or_else(|error| panic!("{script}: {error:#}")))
}

/// Starts the job of one statement.
pub async fn submit(client: &mut Client, statement: &str) -> JobId {
    match client.execute(&Session::parse(statement).unwrap()[0]).await.unwrap() {
        Execution::Job { job, .. } => job,
        _ => panic!("`{statement}` has started no job"),
    }
}

fn open_bucket(store: &Store, options: &Options) -> Box<dyn Bucket> {
    CloudStores.open(store.root, &StorageSettings { options: options.clone(), ..Default::default() }).unwrap()
}

/// Returns `thalweg sql` with no environment except the options, so that it finds no credentials of the user.
fn sql_command(options: &Options, script: &str) -> Command {
    let mut command = binary().command();
    command.args(["sql", "-o", "csv", "-e", script]).env_clear();
    command.envs([("HTTP_PROXY", DEAD_PROXY), ("HTTPS_PROXY", DEAD_PROXY), ("NO_PROXY", "127.0.0.1")]);
    command.env(ENVIRONMENT, thalweg_deploy::launch::to_environment(options));
    command
}

/// Returns the last line that a command prints, or its errors if it fails.
fn outcome(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!errors.contains("panicked") && !errors.contains("-secret"), "{errors}");
    let printed = String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default().to_owned();
    if output.status.success() { Ok(printed) } else { Err(errors) }
}

/// Returns a cluster that reaches all three stores, starting it on first use.
async fn shared_cluster() -> Arc<Cluster> {
    static SHARED: OnceCell<Arc<Cluster>> = OnceCell::const_new();
    let start = async || {
        let options = Minio::shared()
            .store
            .options
            .overridden_by(&gcs().options)
            .overridden_by(&azurite().await.options);
        Arc::new(
            Cluster::start(ClusterConfig { options, ..ClusterConfig::new(binary(), 2, 6) }).await.unwrap(),
        )
    };
    SHARED.get_or_init(start).await.clone()
}
