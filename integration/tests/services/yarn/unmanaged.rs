//! Tests a standing quorum that gets its workers from YARN.

use thalweg_integration::{
    binary::Binary,
    processes::{Cluster, ClusterConfig},
    wait::until,
    yarn::Yarn,
    yarn_drill::Stream,
};

use super::gateway;

#[tokio::test]
async fn workers_outlive_the_leader_and_a_killed_application_is_replaced() {
    let yarn = Yarn::shared();
    let gateway = gateway(yarn);
    let tag = format!("{:x}", rand::random::<u64>());
    let mut prefix = ["-c", r#"exec env "$@" --yarn"#, "sh"].map(str::to_owned).to_vec();
    prefix.extend(gateway.command(&[]).get_args().map(|argument| argument.display().to_string()));
    let mut config = ClusterConfig::new(Binary { path: "sh".into(), prefix }, 0, 1);
    config.members = 3;
    let secret = format!("{:032x}", rand::random::<u128>());
    config.options = [
        ("yarn.tags", tag.as_str()),
        ("security.cluster.secret", &secret),
        ("security.paths.allow", "hdfs://"),
    ]
    .into_iter()
    .collect();
    let quorum = Cluster::start(config).await.unwrap();

    let scenario = async {
        let first = yarn.tagged(&tag).await?;
        assert_eq!(first.report().await?["unmanagedApplication"], true);
        let arguments = ["-m", &quorum.address, "-p", "1"];
        let mut stream = Stream::start(&gateway, &arguments).await?;
        let worker = first.wait_for("worker", 1).await?.remove(0);

        let leader = quorum.leader(&[]).await?;
        quorum.with_job_managers(|members| members[leader].kill());
        stream.advance().await?;
        Stream::start(&gateway, &arguments).await?;
        assert!(first.wait_for("worker", 2).await?.contains(&worker));

        first.kill();
        first.wait_for_end("KILLED").await?;
        let second = yarn.tagged(&tag).await?;
        stream.advance().await?;
        until("two containers", async || Ok(second.report().await?["runningContainers"] == 2)).await?;
        anyhow::Ok(second)
    };
    let _second = scenario.await.unwrap_or_else(|error| panic!("{error:#}\n{}", quorum.logs()));
    // The quorum goes first, or it would replace this application too.
    drop(quorum);
}
