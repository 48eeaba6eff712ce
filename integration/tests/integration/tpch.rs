//! Checks all 22 TPC-H queries at scale factor 0.01 against the answers of an independent engine.
//!
//! They run embedded and on two worker processes, with pipelined and blocking exchanges, from local disk. The
//! suite `sql-matrix` adds parallelism 1 and 4 to 2. `make test-tpch-long` uses scale factor 1.

use thalweg_integration::{
    deployment::{Deployment, Exchange},
    tpch::Scale,
    tpch_check::assert_all,
    tpch_data,
};

use crate::sql::selection::is_whole_matrix;

const SCALE: Scale = Scale::Hundredth;

fn parallelisms() -> &'static [u32] {
    if is_whole_matrix() { &[1, 2, 4] } else { &[2] }
}

async fn from_disk(deployment: Deployment) {
    let folder = tpch_data::folder(SCALE).unwrap();
    assert_all(deployment, &folder.display().to_string(), SCALE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embedded_from_disk() {
    for &threads in parallelisms() {
        from_disk(Deployment::Embedded(threads)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_processes_from_disk() {
    for &parallelism in parallelisms() {
        for exchange in [Exchange::Pipelined, Exchange::Blocking] {
            from_disk(Deployment::Cluster(parallelism, exchange)).await;
        }
    }
}
