//! `thalweg sql`, which may also run on a cluster.

use anyhow::Result;
use thalweg_local::sql::SqlArgs;
use tokio::runtime::Runtime;

use super::cluster::ClusterArgs;

/// Runs SQL: interactively, or from -f, -e or a pipe; in this process, or on a cluster with -m or -yid
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,

    #[command(flatten)]
    sql: SqlArgs,
}

pub fn run(runtime: &Runtime, Args { cluster, sql }: Args) -> Result<()> {
    thalweg_local::sql::run(runtime, sql, &cluster.load()?, &cluster.defined(), &|options| {
        runtime.block_on(cluster.connect_if_chosen(options))
    })
}
