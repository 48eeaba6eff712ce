//! Runs the drill on Mesos or Kubernetes for many rounds in random order, and sums them up by fault.

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use rand::{SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use serde_json::json;
use thalweg_integration::{
    binary::Binary,
    container_drill::{
        self, Round,
        kubernetes::{self, OnKubernetes},
        mesos::{self, OnMesos},
    },
    kubernetes::{Kubernetes, Namespace},
    statistics::quantile,
};

use crate::report::Report;

/// Several sessions also exercise the cleanup several times.
const ROUNDS_PER_SESSION: usize = 10;

/// The flags of a drill whose faults are `F`.
#[derive(Debug, clap::Args)]
pub struct Schedule<F: ValueEnum + Send + Sync + 'static> {
    #[arg(long, default_value_t = 20)]
    rounds: usize,
    /// Kinds of fault to inject [default: all]
    #[arg(long, value_delimiter = ',', value_enum)]
    kinds: Vec<F>,
    /// Seed for the fault schedule [default: random]
    #[arg(long)]
    seed: Option<u64>,
}

impl Schedule<mesos::Fault> {
    /// Runs the drill on a test master, which fails it if an offer waits longer than the deadline.
    pub async fn run(&self, binary: &Binary, offer_deadline_ms: u64) -> Result<Report> {
        let mesos = mesos::start_masters(binary, offer_deadline_ms).await?;
        let session = async |faults: &[_], random: &mut _| {
            container_drill::run(&OnMesos::start(&mesos).await?, faults, random).await
        };
        let mut report = self.report("Faults on Mesos", session).await?;
        let wait_ms = mesos.report().await?.offer_wait_ms_max;
        report.method += &format!(" No offer waited longer than {wait_ms} ms.");
        report.figures["offer wait ms max"] = json!(wait_ms);
        Ok(report)
    }
}

impl Schedule<kubernetes::Fault> {
    /// Runs the drill on a real cluster.
    pub async fn run(&self, binary: &Binary) -> Result<Report> {
        let session = async |faults: &[_], random: &mut _| {
            let namespace = Namespace::alone(Kubernetes::shared(), "drill", &binary.path).await?;
            container_drill::run(&OnKubernetes::start(&namespace).await?, faults, random).await
        };
        self.report("Faults on Kubernetes", session).await
    }
}

impl<F: ValueEnum + Copy + PartialEq + Send + Sync + std::fmt::Debug + serde::Serialize> Schedule<F> {
    async fn report(
        &self,
        name: &str,
        session: impl AsyncFn(&[F], &mut StdRng) -> Result<Vec<Round<F>>>,
    ) -> Result<Report> {
        let seed = self.seed.unwrap_or_else(rand::random);
        let mut random = StdRng::seed_from_u64(seed);
        let kinds = if self.kinds.is_empty() { F::value_variants() } else { &self.kinds };
        let mut faults: Vec<_> = kinds.iter().copied().cycle().take(self.rounds).collect();
        faults.shuffle(&mut random);
        let mut rounds = Vec::new();
        for faults in faults.chunks(ROUNDS_PER_SESSION) {
            rounds.extend(session(faults, &mut random).await.with_context(|| format!("seed {seed}"))?);
        }

        let method = format!(
            "Seed {seed}. No row was lost or doubled, and no container was left. Times count from the fault \
             until the stream has committed new input."
        );
        let mut report = Report::new(name, &method, &["fault", "rounds", "median s", "max s"]);
        for kind in kinds.iter().take(self.rounds) {
            let of_kind = rounds.iter().filter(|round| round.fault == *kind);
            let seconds: Vec<_> = of_kind.map(|round| round.recovery_ms as f64 / 1000.0).collect();
            let [median, max] = [0.5, 1.0].map(|fraction| format!("{:.1}", quantile(&seconds, fraction)));
            report.row([format!("{kind:?}"), seconds.len().to_string(), median, max]);
        }
        report.figures = json!({ "seed": seed, "rounds": rounds });
        Ok(report)
    }
}
