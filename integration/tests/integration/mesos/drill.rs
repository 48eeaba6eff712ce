//! A few rounds of the drill. `make drill-mesos` is the long form.

use rand::{SeedableRng as _, rngs::StdRng};
use thalweg_integration::{
    binary::binary,
    container_drill::{
        self,
        mesos::{Fault, OnMesos, start_masters},
    },
    random,
};

/// Among other tests, a process may not run at all for the long drill's one second.
const OFFER_DEADLINE_MS: u64 = 30_000;

#[tokio::test]
async fn faults_lose_and_double_nothing() {
    let mesos = start_masters(&binary(), OFFER_DEADLINE_MS).await.unwrap();
    let seed = random::seed();
    let session = OnMesos::start(&mesos).await.unwrap();
    let faults = [Fault::Master, Fault::LeaderAgent, Fault::Rescind];
    let rounds = container_drill::run(&session, &faults, &mut StdRng::seed_from_u64(seed)).await;
    rounds.unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
}
