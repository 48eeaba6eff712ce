//! Short quorum drills, and a test of adding members. `make drill-quorum` is the long version of the drills.

use std::process::Command;

use thalweg_integration::{
    binary::binary,
    node::Node,
    processes::{Cluster, ClusterConfig},
    quorum_drill::{self, Fault, JobReport, QuorumDrill},
    random, wait,
};

async fn drill(kinds: &[Fault], faults: u32) -> Vec<JobReport> {
    let kinds = kinds.to_vec();
    let drill = QuorumDrill { rows: 3_000_000.into(), jobs: 1, faults, kinds, seed: random::seed() };
    // The test harness shows the seed if the test fails.
    eprintln!("seed {}", drill.seed);
    let config = ClusterConfig::new(binary(), quorum_drill::WORKERS, quorum_drill::SLOTS);
    quorum_drill::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_failover_does_not_restart_a_streaming_job() {
    drill(&[Fault::KillLeader], 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_leader_does_not_interfere_after_it_resumes() {
    drill(&[Fault::StopLeader], 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rescaling_survives_a_leader_failover() {
    let jobs = drill(&[Fault::Rescale, Fault::RescaleAndKillLeader], 3).await;
    let mut disturbances = jobs.iter().flat_map(|job| &job.faults);
    assert!(disturbances.any(|disturbance| disturbance.rescaled_to.is_some()), "{jobs:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_managers_recover_from_their_disks() {
    drill(&[Fault::KillAll, Fault::KillMajority], 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killing_a_worker_and_the_leader_together_loses_no_rows() {
    drill(&[Fault::KillLeaderAndWorker], 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quorum_of_one_grows_to_three_and_loses_its_first_member() {
    let mut config = ClusterConfig::new(binary(), 1, 1);
    config.members = 1;
    let binary = config.binary.clone();
    let cluster = Cluster::start(config).await.unwrap();
    let quorum = |arguments: &[&str], address: &str| {
        let mut command: Command = binary.command();
        let output = command.arg("quorum").args(arguments).args(["-m", address]).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success(), "{}{text}", String::from_utf8_lossy(&output.stderr));
        text
    };
    let first = cluster.address.clone();
    for number in ["2", "3"] {
        let address = cluster.add_job_manager().unwrap();
        // A JobManager that listens and does not answer yet is refused.
        let ready = format!("JobManager ready at http://{address}");
        wait::until("the new JobManager", async || Ok(cluster.logs().contains(&ready))).await.unwrap();
        let status = quorum(&["add", &format!("{number}@{address}")], &first);
        assert!(status.contains(&address), "{status}");
    }
    let status = quorum(&["status"], &first);
    assert_eq!((status.matches("follows").count(), status.matches("leads").count()), (2, 1), "{status}");
    cluster.with_job_managers(|nodes: &[Node]| nodes[0].kill());
    let leader = cluster.leader(&[0]).await.unwrap();
    assert_ne!(leader, 0);
    // The worker was configured with only the first member, so it must have learned of the others.
    cluster.wait_for_workers(1).await.unwrap();
}
