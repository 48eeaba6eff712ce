//! A few rounds of the drill. `make drill-kubernetes` is the long form.

use rand::{SeedableRng as _, rngs::StdRng};
use thalweg_integration::{
    container_drill::{
        self,
        kubernetes::{Fault, OnKubernetes},
    },
    random,
};

use super::namespace;

#[tokio::test]
async fn faults_lose_and_double_nothing() {
    let namespace = namespace("drill").await;
    let seed = random::seed();
    let session = OnKubernetes::start(&namespace).await.unwrap();
    let faults = [Fault::Leader, Fault::WorkerEviction];
    let rounds = container_drill::run(&session, &faults, &mut StdRng::seed_from_u64(seed)).await;
    rounds.unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
}
