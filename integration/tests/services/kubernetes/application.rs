//! Tests `thalweg run -t kubernetes-application`.

use std::fs;

use serde_json::json;
use thalweg_integration::{kubernetes::SMALL_PODS, wait::until};

use super::{
    checks::{ONE_MEMBER, SUM, Stream, allow_shared, check_nothing_left, wait_for_workers},
    namespace,
};

const APPLICATION: [&str; 3] = ["-t", "kubernetes-application", "-Dkubernetes.cluster-id=etl"];

#[tokio::test]
async fn an_attached_script_prints_its_rows_from_restricted_pods_and_leaves_nothing() {
    let namespace = namespace("attached").await;
    let restricted = "pod-security.kubernetes.io/enforce=restricted";
    namespace.kubectl(&["label", "namespace", &namespace.name, restricted]).await.unwrap();
    namespace.write("sum.sql", SUM).unwrap();
    // Two slots take the member's own worker and a pod.
    let output =
        namespace.succeed(&[&["run", "-p", "2", "sum.sql"], &APPLICATION[..]].concat()).await.unwrap();
    assert!(output.stdout.contains("5050"), "{output:?}");
    check_nothing_left(&namespace).await.unwrap();

    namespace.write("wrong.sql", "SELECT * FROM nowhere;").unwrap();
    let error = namespace.fail(&[&["run", "wrong.sql"], &APPLICATION[..]].concat()).await.unwrap();
    assert!(error.contains("nowhere"), "{error}");
    check_nothing_left(&namespace).await.unwrap();
}

#[tokio::test]
async fn a_detached_script_removes_its_quorum_with_the_volumes_and_records_its_outcome() {
    let namespace = namespace("detached").await;
    let folder = namespace.shared().join("out");
    let script = format!(
        "CREATE TABLE words (word STRING) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv');
         INSERT INTO words VALUES ('hello');",
        folder.display()
    );
    namespace.write("write.sql", script).unwrap();
    let arguments = ["run", "-d", "write.sql", &allow_shared(&namespace)];
    namespace.succeed(&[&arguments[..], &APPLICATION].concat()).await.unwrap();

    until("the cluster to remove itself", async || check_nothing_left(&namespace).await).await.unwrap();
    let files = fs::read_dir(folder).unwrap().map(|file| fs::read_to_string(file.unwrap().path()));
    assert_eq!(files.flatten().collect::<String>(), "hello\n");
    let error = namespace.fail(&["kubernetes", "status", "etl"]).await.unwrap();
    assert!(error.contains("has ended as SUCCEEDED"), "{error}");
}

#[tokio::test]
async fn a_script_whose_state_is_lost_does_not_run_again() {
    let namespace = namespace("state-lost").await;
    let allow = allow_shared(&namespace);
    let stream =
        Stream::start(&namespace, &[&APPLICATION[..], &ONE_MEMBER, &["-p", "1", &allow]].concat()).await;
    wait_for_workers(&namespace, 1).await;
    namespace.kubectl(&["delete", "pod", "etl-1", "--wait=false"]).await.unwrap();

    until("the cluster to remove itself", async || check_nothing_left(&namespace).await).await.unwrap();
    let error = namespace.fail(&["kubernetes", "status", "etl"]).await.unwrap();
    assert!(error.contains("has ended as FAILED: the only JobManager lost its pod"), "{error}");
    let rows = stream.rows().unwrap();
    assert!(rows.is_sorted_by(|earlier, later| earlier < later), "{rows:?}");
}

#[tokio::test]
async fn a_pod_submits_with_its_own_service_account() {
    let namespace = namespace("inside").await;
    namespace.kubectl(&["create", "serviceaccount", "submitter"]).await.unwrap();
    let account = format!("--serviceaccount={}:submitter", namespace.name);
    namespace
        .kubectl(&["create", "rolebinding", "submitter", "--clusterrole=admin", &account])
        .await
        .unwrap();
    namespace
        .kubectl(&["create", "configmap", "script", &format!("--from-literal=sum.sql={SUM}")])
        .await
        .unwrap();
    let options = format!("kubernetes.container.image.ref={}\n{}", namespace.image, SMALL_PODS.join("\n"));
    let container = json!({
        "name": "thalweg",
        "image": namespace.image,
        "args": ["run", "-t", "kubernetes-application", "-p", "1", "/script/sum.sql"],
        "env": [{ "name": "THALWEG_OPTIONS", "value": options }],
        "volumeMounts": [{ "name": "script", "mountPath": "/script" }],
    });
    let spec = json!({
        "serviceAccountName": "submitter",
        "restartPolicy": "Never",
        "containers": [container],
        "volumes": [{ "name": "script", "configMap": { "name": "script" } }],
    });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "client" }, "spec": spec });
    namespace.apply(&pod.to_string()).await.unwrap();

    let phase = async || anyhow::Ok(namespace.get("pod/client").await?["status"]["phase"].take());
    until("the client's end", async || Ok(matches!(phase().await?.as_str(), Some("Succeeded" | "Failed"))))
        .await
        .unwrap();
    let log = namespace.kubectl(&["logs", "client"]).await.unwrap();
    assert!(phase().await.unwrap() == "Succeeded" && log.contains("5050"), "{log}");
    check_nothing_left(&namespace).await.unwrap();
}
