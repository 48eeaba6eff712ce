//! A master that wants a login and TLS.

use std::fs;

use thalweg_integration::{
    expect::{SUM, assert_contains},
    mesos::TlsProxy,
};

use super::{KEEP_WORKERS, ONE_JOB_MANAGER, mesos, wait_for};

const SECRET: &str = "hunter2-of-mesos";

#[tokio::test]
async fn the_login_and_the_ca_reach_the_members_and_no_secret_shows() {
    let mesos = mesos(&["--credential", &format!("ann:{SECRET}")]).await;
    let proxy = TlsProxy::start(&mesos.address, &mesos.folder().join("tls")).await.unwrap();
    let stranger = TlsProxy::start(&mesos.address, &mesos.folder().join("other")).await.unwrap();
    let config = fs::read_to_string(mesos.folder().join("config.yaml")).unwrap();
    mesos
        .write("config.yaml", &config.replace(&mesos.address, &format!("https://{}", proxy.address)))
        .unwrap();
    let [ca, wrong_ca] =
        [&proxy, &stranger].map(|proxy| format!("-Dmesos.ssl.ca-file={}", proxy.ca.display()));
    let principal = "-Dmesos.resourcemanager.framework.principal=ann";
    let [secret, wrong] =
        [SECRET, "guess"].map(|it| format!("-Dmesos.resourcemanager.framework.secret={it}"));

    for (options, expected) in [
        (&[&wrong_ca, principal, &secret][..], ["certificate", "`mesos.ssl.ca-file`"]),
        (&[&ca], ["it requires a login", "`mesos.resourcemanager.framework.principal`"]),
        (&[&ca, principal, &wrong], ["secret is wrong", "`mesos.resourcemanager.framework.secret`"]),
    ] {
        assert_contains(&mesos.fail(&[&["mesos", "start"], options].concat()).await.unwrap(), &expected);
    }

    let session =
        mesos.start_session("safe", &[ONE_JOB_MANAGER, KEEP_WORKERS, &ca, principal, &secret]).await.unwrap();
    // Agents do not have the file, and later commands need none of the options.
    fs::remove_file(&proxy.ca).unwrap();
    assert_eq!(session.sql(SUM).await.unwrap(), "5050");

    let (member, worker) = (wait_for(&mesos, 1, "jobmanager").await, wait_for(&mesos, 1, "worker").await);
    for task in member.iter().chain(&worker) {
        let log = fs::read_to_string(task.sandbox.join("stderr")).unwrap();
        for public in [task.info.to_string(), log] {
            assert!(!public.contains(SECRET) && !public.contains("the-admin-token"), "{public}");
        }
    }
    // A worker runs the users' SQL, and has no business with Mesos.
    let environment = fs::read_to_string(format!("/proc/{}/environ", worker[0].pid.unwrap())).unwrap();
    assert!(environment.contains("THALWEG_OPTIONS=") && !environment.contains(SECRET), "{environment}");
    let config = session.get("/v1/jobmanager/config").await.unwrap().to_string();
    assert!(config.contains("mesos.master") && !config.contains(SECRET), "{config}");
    session.stop().await.unwrap();
}
