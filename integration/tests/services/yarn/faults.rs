//! Tests that a session survives what happens to it on YARN. `make drill-yarn` is the long form.

use rand::{SeedableRng as _, rngs::StdRng};
use thalweg_integration::{
    expect::SUM,
    random,
    wait::until,
    yarn::Yarn,
    yarn_drill::{self, Fault, Stream},
};

use super::{ONE_JOB_MANAGER, gateway};

async fn drill(faults: &[Fault]) {
    let yarn = Yarn::exclusive().await;
    let seed = random::seed();
    let rounds = yarn_drill::run(&gateway(&yarn), faults, &mut StdRng::seed_from_u64(seed)).await;
    rounds.unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
}

#[tokio::test]
async fn killed_containers_lose_and_double_nothing() {
    // The first anchor leads; the second does not.
    drill(&[Fault::Anchor, Fault::Anchor, Fault::Leader, Fault::Worker]).await;
}

#[tokio::test]
async fn killed_daemons_lose_and_double_nothing() {
    drill(&[Fault::NodeManager, Fault::ResourceManager, Fault::DataNode]).await;
}

#[tokio::test]
async fn a_lost_majority_fails_the_application_and_says_why() {
    let gateway = gateway(Yarn::shared());
    let session = gateway.session(&["-Dyarn.jobmanager.quorum-timeout=10s"]).await.unwrap();
    session.wait_for_quorum().await.unwrap();

    session.containers().iter().take(2).for_each(|member| member.kill());
    let report = session.wait_for_end("FAILED").await.unwrap();
    assert!(report["diagnostics"].to_string().contains("the quorum is lost"), "{report}");
}

#[tokio::test]
async fn the_loss_of_the_only_job_manager_fails_the_application_and_says_why() {
    let gateway = gateway(Yarn::shared());
    let session = gateway.session(&[ONE_JOB_MANAGER, "-Dslotmanager.number-of-slots.min=1"]).await.unwrap();
    session.wait_for("worker", 1).await.unwrap();

    session.leader().await.unwrap().kill();
    let report = session.wait_for_end("FAILED").await.unwrap();
    assert!(report["diagnostics"].to_string().contains("only JobManager was lost"), "{report}");
}

#[tokio::test]
async fn a_session_keeps_and_gets_containers_after_a_fail_over() {
    let yarn = Yarn::exclusive().await;
    let gateway = gateway(&yarn);
    let session = gateway.session(&[ONE_JOB_MANAGER]).await.unwrap();
    let mut stream = Stream::start(&gateway, &["-yid", &session.id, "-p", "1"]).await.unwrap();
    let before = session.containers();

    yarn.fail_over().await.unwrap();
    // The stream holds the only slot, so this needs a new container.
    assert_eq!(gateway.sql(&session, SUM).await.unwrap(), "5050");
    stream.advance().await.unwrap();
    let after = session.containers();
    assert!(before.iter().all(|container| after.contains(container)), "{before:?} became {after:?}");
    gateway.stop(&session).await.unwrap();
}

#[tokio::test]
async fn a_preempted_worker_is_given_back_before_yarn_kills_it() {
    let yarn = Yarn::exclusive().await;
    let gateway = gateway(&yarn);
    // Four such workers leave at most 2 GB free on each node.
    let borrower = gateway.session(&[ONE_JOB_MANAGER, "-qu", "spare", "-tm", "15g"]).await.unwrap();
    let mut stream = Stream::start(&gateway, &["-yid", &borrower.id, "-p", "4"]).await.unwrap();
    borrower.wait_for("worker", 4).await.unwrap();

    stream.feed().await.unwrap();
    let owner = gateway.session(&[ONE_JOB_MANAGER, "-jm", "8g"]).await.unwrap();
    assert_eq!(borrower.report().await.unwrap()["numNonAMContainerPreempted"], 0);
    gateway.stop(&owner).await.unwrap();
    stream.advance().await.unwrap();
    gateway.stop(&borrower).await.unwrap();
}

#[tokio::test]
async fn a_new_leader_has_the_token_from_a_roll_over() {
    let yarn = Yarn::exclusive().await;
    let gateway = gateway(&yarn);
    let session = gateway.session(&[]).await.unwrap();
    session.wait_for_quorum().await.unwrap();
    let anchor = session.wait_for("anchor", 1).await.unwrap();

    let resource_manager = yarn.active().await.unwrap();
    let events = [
        &format!(
            "Create AMRMToken for ApplicationAttempt: {}",
            session.id.replace("application", "appattempt")
        ),
        "AMRMTokenSecretManager: Rolling master-key",
        "AMRMTokenSecretManager: Activating next master key",
    ];
    let is_void = |log: String| {
        events.iter().try_fold(log.as_str(), |rest, event| Some(rest.split_once(event)?.1)).is_some()
    };
    until("the first token to become void", async || Ok(is_void(yarn.log(resource_manager)?))).await.unwrap();

    // Only a new connection presents the token. Killing the anchor would bring a new attempt with its own.
    let leader = session.leader().await.unwrap();
    leader.signal(libc::SIGSTOP);
    let successor = session.leader().await;
    leader.signal(libc::SIGCONT);
    assert_ne!(successor.unwrap(), leader);
    assert_eq!(gateway.sql(&session, SUM).await.unwrap(), "5050");
    assert_eq!(session.wait_for("anchor", 1).await.unwrap(), anchor);
    gateway.stop(&session).await.unwrap();
}
