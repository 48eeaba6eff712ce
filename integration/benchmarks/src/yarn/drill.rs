//! Runs the YARN drill for many rounds in random order, and sums them up by fault.

use std::path::Path;

use anyhow::{Context as _, Result};
use clap::ValueEnum as _;
use rand::{SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use serde_json::json;
use thalweg_integration::{
    statistics::quantile,
    yarn::{Gateway, Yarn},
    yarn_drill::{self, Fault},
};

use crate::report::Report;

/// Several sessions also exercise the cleanup several times.
const ROUNDS_PER_SESSION: usize = 10;

/// A dead node's containers count until it expires. Tests keep Hadoop's ten minutes, because a NodeManager
/// can take longer than this to restart while other tests run.
const QUICK_NODE_EXPIRY: &str = "yarn.nm.liveness-monitor.expiry-interval-ms 30000";

pub async fn run(binary: &Path, count: usize, kinds: &[Fault], seed: u64) -> Result<Report> {
    let kinds = if kinds.is_empty() { Fault::value_variants() } else { kinds };
    let mut random = StdRng::seed_from_u64(seed);
    let mut faults: Vec<_> = kinds.iter().copied().cycle().take(count).collect();
    faults.shuffle(&mut random);

    // The NameNode books a whole block for each failed write, for many minutes. At 128 MB, repeated DataNode
    // faults can book a small disk in full.
    let yarn = Yarn::start(&["dfs.blocksize 8388608", QUICK_NODE_EXPIRY])?;
    let gateway = Gateway::new(&yarn, binary)?;
    let mut rounds = Vec::new();
    for faults in faults.chunks(ROUNDS_PER_SESSION) {
        rounds.extend(
            yarn_drill::run(&gateway, faults, &mut random).await.with_context(|| format!("seed {seed}"))?,
        );
    }

    let method = format!(
        "Seed {seed}. No row was lost or doubled, and no container or staging directory was left. Times \
         count from `kill -9` until the stream has committed new input, and include the restart of a \
         NodeManager or ResourceManager."
    );
    let mut report = Report::new("Faults on YARN", &method, &["killed", "rounds", "median s", "max s"]);
    for kind in kinds.iter().take(count) {
        let of_kind = rounds.iter().filter(|round| round.fault == *kind);
        let seconds: Vec<_> = of_kind.map(|round| round.recovery_ms as f64 / 1000.0).collect();
        let [median, max] = [0.5, 1.0].map(|fraction| format!("{:.1}", quantile(&seconds, fraction)));
        report.row([format!("{kind:?}"), seconds.len().to_string(), median, max]);
    }
    report.figures = json!({ "seed": seed, "rounds": rounds });
    Ok(report)
}
