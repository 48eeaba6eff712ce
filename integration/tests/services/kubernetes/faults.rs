//! Tests the driver while parts of Kubernetes itself are down.

use thalweg_integration::{
    kubernetes::Kubernetes,
    wait::{until, until_some},
};

use super::{
    alone,
    checks::{ONE_MEMBER, SUM, name, sql, wait_for_output, wait_for_workers},
};

/// Keeps a part of Kubernetes down until it is dropped, so that a failure here does not fail other tests.
struct Outage<'a>(&'a Kubernetes);

impl<'a> Outage<'a> {
    fn of(part: &str, cluster: &'a Kubernetes) -> Self {
        cluster.kill(part).unwrap();
        Self(cluster)
    }
}

impl Drop for Outage<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.0.restart() {
            eprintln!("Kubernetes did not restart: {error:#}");
        }
    }
}

#[tokio::test]
async fn the_driver_outlasts_the_api_server_and_a_silent_node() {
    let namespace = alone("outage").await;
    let token = "fedcba9876543210fedcba9876543210";
    let start = [
        "kubernetes",
        "start",
        "-Dtaskmanager.drain-timeout=0",
        "-Dresourcemanager.taskmanager-timeout=1h",
        &format!("-Dsecurity.admin-token={token}"),
    ];
    namespace.succeed(&[&start[..], &ONE_MEMBER].concat()).await.unwrap();
    let member = namespace.get("pod/thalweg-1").await.unwrap();
    let ip = async || {
        anyhow::Ok(namespace.get("pod/thalweg-1").await?["status"]["podIP"].as_str().map(str::to_owned))
    };
    let ip = until_some("the member's address", ip).await.unwrap();

    let outage = Outage::of("apiserver", namespace.cluster);
    namespace.write("sum.sql", SUM).unwrap();
    let client = namespace
        .spawn(&["run", "-m", &format!("{ip}:8081"), "--token", token, "-p", "1", "sum.sql"])
        .unwrap();
    wait_for_output(&client.log, "Check that the API server runs").await;
    drop(outage);
    wait_for_output(&client.log, "5050").await;
    assert_eq!(namespace.get("pod/thalweg-1").await.unwrap()["metadata"]["uid"], member["metadata"]["uid"]);

    // Without a kubelet, nobody confirms that the pod has ended.
    let worker = wait_for_workers(&namespace, 1).await.remove(0);
    let outage = Outage::of("kubelet", namespace.cluster);
    namespace.kubectl(&["delete", "pod", &name(&worker), "--wait=false"]).await.unwrap();
    wait_for_workers(&namespace, 0).await;
    drop(outage);
    until("the kubelet", async || namespace.kubectl(&["logs", "thalweg-1"]).await.map(|_| true))
        .await
        .unwrap();
    assert_eq!(sql(&namespace, SUM).await, "5050");
}
