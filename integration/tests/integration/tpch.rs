//! Checks all 22 TPC-H queries at scale factor 0.01 against the answers of an independent engine.
//!
//! They run at parallelism 1, 2 and 4, embedded and on two worker processes, with pipelined and blocking
//! exchanges, from local disk and from HDFS. `make test-tpch-long` uses scale factor 1.

use thalweg_integration::{
    deployment::{Deployment, Exchange},
    hadoop::Hdfs,
    tpch::{QUERIES, Scale, TABLES, create_tables},
    tpch_check, tpch_data,
};
use tokio::sync::OnceCell;

const SCALE: Scale = Scale::Hundredth;

async fn from_disk(deployment: Deployment) {
    let folder = tpch_data::folder(SCALE).unwrap();
    check(deployment, &folder.display().to_string()).await;
}

async fn from_hdfs(deployment: Deployment) {
    check(deployment, &Hdfs::shared().url_of(uploaded().await)).await;
}

/// Uploads the tables to HDFS on first use and returns their directory.
async fn uploaded() -> &'static str {
    static UPLOADED: OnceCell<&str> = OnceCell::const_new();
    let upload = || async {
        let local = tpch_data::folder(SCALE).unwrap();
        let files = TABLES.map(|table| local.join(table).with_extension("parquet"));
        Hdfs::shared().client().put_files(files, "/tpch").await.unwrap();
        "/tpch"
    };
    UPLOADED.get_or_init(upload).await
}

async fn check(deployment: Deployment, folder: &str) {
    let mut client = deployment.client().await;
    client.sql(&create_tables(folder).join(";\n")).await.unwrap();
    let mut failures = Vec::new();
    for number in QUERIES {
        if let Err(error) = tpch_check::check(&mut client, number, SCALE).await {
            failures.push(format!("q{number}: {error:#}"));
        }
    }
    assert!(failures.is_empty(), "{deployment}, {folder}:\n{}", failures.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_from_disk() {
    for threads in [1, 2, 4] {
        from_disk(Deployment::Embedded(threads)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_from_hdfs() {
    for threads in [1, 2, 4] {
        from_hdfs(Deployment::Embedded(threads)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_processes_from_disk() {
    for parallelism in [1, 2, 4] {
        for exchange in [Exchange::Pipelined, Exchange::Blocking] {
            from_disk(Deployment::Cluster(parallelism, exchange)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_processes_from_hdfs() {
    for parallelism in [1, 2, 4] {
        for exchange in [Exchange::Pipelined, Exchange::Blocking] {
            from_hdfs(Deployment::Cluster(parallelism, exchange)).await;
        }
    }
}
