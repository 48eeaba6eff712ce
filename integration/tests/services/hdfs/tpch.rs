//! Checks all 22 TPC-H queries at scale factor 0.01 on tables in HDFS.

use thalweg_integration::{
    deployment::{Deployment, Exchange},
    hadoop::Hdfs,
    tpch::{Scale, TABLES},
    tpch_check::assert_all,
    tpch_data,
};
use tokio::sync::OnceCell;

const SCALE: Scale = Scale::Hundredth;

async fn from_hdfs(deployment: Deployment) {
    assert_all(deployment, &Hdfs::shared().url_of(uploaded().await), SCALE).await;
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_from_hdfs() {
    for threads in [1, 2, 4] {
        from_hdfs(Deployment::Embedded(threads)).await;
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
