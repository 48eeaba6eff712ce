//! Tests the one message that a user gets for each way in which Kubernetes says no.

use std::fs;

use futures::future::join_all;
use thalweg_integration::{kubernetes::Namespace, wait::until};

use super::{
    checks::{ONE_MEMBER, SUM, check_nothing_left, wait_for_output, wait_for_workers},
    namespace,
};

async fn assert_start_fails(namespace: &Namespace<'_>, options: &[&str], expected: &[&str]) {
    let error = namespace.fail(&[&["kubernetes", "start"], &ONE_MEMBER[..], options].concat()).await.unwrap();
    let message = error.split_once("[ERROR]").map_or(error.as_str(), |(_, message)| message);
    assert!(expected.iter().all(|part| message.contains(part)), "{options:?} gave {error}");
}

#[tokio::test]
async fn a_member_that_cannot_start_says_why_and_leaves_nothing() {
    let namespace = namespace("member").await;
    namespace.write("typo.yaml", "spec: {nodeSelecter: {disk: ssd}}").unwrap();
    let cases: [(&[&str], &[&str]); 7] = [
        (
            &["image", "-Dkubernetes.container.image.ref=localhost/missing:1"],
            &[
                "pod `image-1` cannot get its image",
                "localhost/missing:1",
                "Check `kubernetes.container.image.ref`",
            ],
        ),
        (
            &["crash", "-Dsecurity.ssl.enabled=true", "-Dsecurity.ssl.ca=ca.pem"],
            &["pod `crash-1` exited with status 1", "Its last words", "ca.pem"],
        ),
        (
            &["mount", "-Dkubernetes.secrets=missing:/data"],
            &["pod `mount-1` cannot start", "secret \"missing\" not found"],
        ),
        (
            &["variable", "-Dkubernetes.env.secretKeyRef=env:A,secret:missing,key:a"],
            &["pod `variable-1` cannot start: secret \"missing\" not found"],
        ),
        (
            &[
                "class",
                "-Dkubernetes.jobmanager.volume.size=1gb",
                "-Dkubernetes.jobmanager.volume.storage-class=gold",
            ],
            &["the volume claim `state-class-1` gets no volume", "\"gold\" not found"],
        ),
        (&["account", "-Dkubernetes.service-account=nobody"], &["serviceaccount \"nobody\" not found"]),
        (
            &["typo", "-Dkubernetes.pod-template-file.taskmanager=typo.yaml"],
            &["unknown field \"spec.nodeSelecter\""],
        ),
    ];
    join_all(cases.map(|(options, expected)| assert_start_fails(&namespace, options, expected))).await;
    check_nothing_left(&namespace).await.unwrap();
}

#[tokio::test]
async fn a_member_without_a_node_is_waited_for_with_the_schedulers_reason() {
    let namespace = namespace("no-node").await;
    let start = ["kubernetes", "start", "-Dkubernetes.jobmanager.node-selector=disk:none"];
    let client = namespace.spawn(&[&start[..], &ONE_MEMBER].concat()).unwrap();
    wait_for_output(
        &client.log,
        "pod `thalweg-1` cannot be scheduled: 0/1 nodes are available: 1 node(s) didn't match",
    )
    .await;
    client.signal(libc::SIGINT);
    until("the client's end", async || Ok(client.has_ended())).await.unwrap();
    check_nothing_left(&namespace).await.unwrap();

    let options = [start[2], "-Dkubernetes.client.timeout=1s"];
    assert_start_fails(&namespace, &options, &["gave up after 1s (`kubernetes.client.timeout`)"]).await;
    check_nothing_left(&namespace).await.unwrap();
}

#[tokio::test]
async fn wrong_credentials_places_and_names_are_told_apart() {
    let namespace = namespace("access").await;
    let administrator = fs::read_to_string(namespace.kubeconfig()).unwrap();
    let token =
        namespace.kubectl(&["config", "view", "--raw", "-o=jsonpath={.users[0].user.token}"]).await.unwrap();
    namespace.kubectl(&["create", "serviceaccount", "guest"]).await.unwrap();
    let guest = namespace.kubectl(&["create", "token", "guest"]).await.unwrap();
    namespace.write("guest", administrator.replace(&token, guest.trim())).unwrap();
    namespace.write("expired", administrator.replace(&token, "expired")).unwrap();
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let server =
        namespace.kubectl(&["config", "view", "-o=jsonpath={.clusters[0].cluster.server}"]).await.unwrap();
    namespace
        .write("down", administrator.replace(&server, &format!("https://{}", closed.local_addr().unwrap())))
        .unwrap();
    namespace.kubectl(&["create", "configmap", "taken"]).await.unwrap();

    for (option, expected) in [
        ("-Dkubernetes.config.file=missing", "cannot use the kubeconfig `missing`: No such file"),
        ("-Dkubernetes.config.file=expired", "the credentials are wrong or have expired. Log in again"),
        ("-Dkubernetes.config.file=guest", "not allowed to create StatefulSet"),
        ("-Dkubernetes.config.file=down", "Connection refused"),
        ("-Dkubernetes.namespace=missing", "namespaces \"missing\" not found. Check `kubernetes.namespace`"),
        ("taken", "configmaps \"taken\" already exists"),
    ] {
        assert_start_fails(&namespace, &[option], &[expected]).await;
    }
    namespace.get("configmap/taken").await.unwrap();
    let error = namespace.fail(&["list", "-t", "kubernetes-session"]).await.unwrap();
    assert!(error.contains("there is no cluster `thalweg`"), "{error}");

    set_quota(&namespace, 0).await;
    assert_start_fails(&namespace, &[], &["exceeded quota: few", "Raise the namespace's quota"]).await;
    check_nothing_left(&namespace).await.unwrap();
}

/// Limits the number of pods, and waits until that is enforced.
async fn set_quota(namespace: &Namespace<'_>, pods: u32) {
    namespace.kubectl(&["create", "quota", "few", &format!("--hard=pods={pods}")]).await.unwrap();
    let is_counted = async || Ok(namespace.get("quota/few").await?["status"]["used"].is_object());
    until("the quota's status", is_counted).await.unwrap();
}

#[tokio::test]
async fn a_waiting_job_says_why_its_worker_does_not_come() {
    let namespace = namespace("worker").await;
    let start = ["kubernetes", "start", "-Dresourcemanager.taskmanager-timeout=1s"];
    namespace.succeed(&[&start[..], &ONE_MEMBER].concat()).await.unwrap();
    namespace.write("sum.sql", SUM).unwrap();
    let run = ["run", "-t", "kubernetes-session", "-p", "1", "sum.sql"];

    let client = namespace.spawn(&[&run[..], &["-Dscheduler.slot-memory=100tb"]].concat()).unwrap();
    wait_for_output(&client.log, "cannot be scheduled: 0/1 nodes are available: 1 Insufficient memory").await;
    client.signal(libc::SIGINT);
    wait_for_workers(&namespace, 0).await;

    set_quota(&namespace, 1).await;
    let client = namespace.spawn(&run).unwrap();
    wait_for_output(&client.log, "exceeded quota: few").await;
    namespace.kubectl(&["delete", "quota", "few"]).await.unwrap();
    wait_for_output(&client.log, "5050").await;
    wait_for_workers(&namespace, 0).await;

    namespace.kubectl(&["delete", "rolebinding", "thalweg"]).await.unwrap();
    let client = namespace.spawn(&run).unwrap();
    wait_for_output(&client.log, "Ask for a role with this permission").await;
    let account = format!("--serviceaccount={}:thalweg", namespace.name);
    namespace.kubectl(&["create", "rolebinding", "again", "--role=thalweg", &account]).await.unwrap();
    wait_for_output(&client.log, "5050").await;

    let limits = "{apiVersion: v1, kind: LimitRange, metadata: {name: small}, spec: {limits: [{type: Container, max: {memory: 2Gi}}]}}";
    namespace.apply(&format!("---\n{limits}")).await.unwrap();
    let error = namespace.fail(&[&run[..], &["-Dscheduler.slot-memory=3gb"]].concat()).await.unwrap();
    assert!(error.contains("maximum memory usage per Container is 2Gi"), "{error}");
}

#[tokio::test]
async fn a_worker_that_cannot_run_says_why() {
    let namespace = namespace("broken").await;
    namespace.write("sum.sql", SUM).unwrap();
    namespace
        .write("pod.yaml", "spec: {initContainers: [{name: fetch, image: 'localhost/missing:1'}]}")
        .unwrap();
    let cases = [
        ("-Dkubernetes.pod-template-file.taskmanager=pod.yaml", "cannot get its image"),
        (
            "-Dtaskmanager.memory.process.size=8mb",
            "exceeded its memory limit (OOMKilled). Raise `taskmanager.memory",
        ),
    ];
    let run = ["run", "-t", "kubernetes-application", "-Dkubernetes.jobmanager.with-worker=false", "sum.sql"];
    let case = async |(option, expected)| {
        let client = namespace.spawn(&[&run[..], &[option]].concat()).unwrap();
        wait_for_output(&client.log, expected).await;
    };
    join_all(cases.map(case)).await;
}
