//! The benchmarks on YARN. Each starts its own Hadoop cluster.

mod startup;
mod scale;
mod locality;
mod drill;

use std::path::Path;

use anyhow::Result;
use thalweg_integration::yarn_drill::Fault;

use super::report::Report;

/// The subcommands of `bench yarn`.
#[derive(Debug, clap::Subcommand)]
pub enum Part {
    /// Compares a small application with `sleep 0` and with Flink
    Startup {
        #[arg(long, default_value_t = 3)]
        repetitions: usize,
    },
    /// Measures how long a session takes to start many workers, and its leader's CPU time
    Scale {
        #[arg(long, default_value_t = 300)]
        containers: usize,
    },
    /// Measures the share of input that is read locally on two hosts (needs root)
    Locality,
    /// Kills containers and Hadoop daemons during a batch job and a stream, and checks every row
    Drill {
        #[arg(long, default_value_t = 50)]
        rounds: usize,
        /// Kinds of fault to inject [default: all]
        #[arg(long, value_delimiter = ',')]
        kinds: Vec<Fault>,
        /// Seed for the fault schedule [default: random]
        #[arg(long)]
        seed: Option<u64>,
    },
}

impl Part {
    /// Runs this benchmark with the given `thalweg` binary.
    pub async fn run(self, binary: &Path) -> Result<Report> {
        match self {
            Self::Startup { repetitions } => startup::run(binary, repetitions).await,
            Self::Scale { containers } => scale::run(binary, containers).await,
            Self::Locality => locality::run(binary).await,
            Self::Drill { rounds, kinds, seed } => {
                drill::run(binary, rounds, &kinds, seed.unwrap_or_else(rand::random)).await
            }
        }
    }
}
