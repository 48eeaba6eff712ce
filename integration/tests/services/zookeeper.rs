//! Finds the leading Mesos master through a real ZooKeeper.

use thalweg_integration::{
    binary::binary,
    expect::{SUM, assert_contains},
    mesos::{Mesos, ZooKeeper, free_address},
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::{JoinHandle, JoinSet},
};

/// Makes `target` reachable under a second address, until the task is aborted.
async fn relay(target: String) -> (String, JoinHandle<()>) {
    let listener = TcpListener::bind(free_address().unwrap()).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let relaying = async move {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(&target).await.unwrap();
            connections.spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    };
    (address, tokio::spawn(relaying))
}

#[tokio::test]
async fn a_cluster_follows_the_election() {
    let mesos = Mesos::start(&binary(), &[]).await.unwrap();
    let zookeeper = ZooKeeper::start(&mesos.folder().join("zookeeper")).await.unwrap();
    let (first, relaying) = relay(mesos.address.clone()).await;
    let (nobody, path) = (free_address().unwrap().to_string(), "/private");
    let commands = [
        "addauth digest ann:hunter2".into(),
        "create /empty".into(),
        format!("create {path} x auth::cdrwa"),
        ZooKeeper::contend(path, &first),
        ZooKeeper::contend(path, &mesos.address),
        // Only a client that takes the lowest number never goes there.
        ZooKeeper::contend(path, &nobody),
        format!("create {path}/log_replicas"),
    ];
    zookeeper.run(&commands).await.unwrap();
    let master =
        |login: &str, path: &str| format!("-Dmesos.master=zk://{login}{nobody},{}{path}", zookeeper.address);

    for (master, expected) in [
        (master("", "/absent"), "it has no path `/absent`"),
        (master("", "/empty"), "no master has registered under `/empty`"),
        (master("", path), "ZooKeeper does not let this client read"),
        (master("ann:guess@", path), "ZooKeeper does not let this client read"),
    ] {
        let error =
            mesos.fail(&["mesos", "start", &master, "-Dmesos.client.retry-timeout=100ms"]).await.unwrap();
        assert_contains(&error, &[expected]);
        assert!(!error.contains("guess"), "{error}");
    }

    let session = mesos
        .start_session("elected", &["-Dmesos.jobmanager.replicas=1", &master("ann:hunter2@", path)])
        .await
        .unwrap();
    // The first address stays closed, so no redirect shows the way.
    let resign = [commands[0].clone(), format!("delete {path}/json.info_0000000000")];
    zookeeper.run(&resign).await.unwrap();
    relaying.abort();
    assert_eq!(session.sql(SUM).await.unwrap(), "5050");
    let config = session.get("/v1/jobmanager/config").await.unwrap().to_string();
    session.stop().await.unwrap();
    assert!(!config.contains("hunter2"), "{config}");
}
