//! Tests `thalweg yarn-session` and the commands that take `-yid`.

use anyhow::ensure;
use serde_json::Value;
use thalweg_integration::{
    expect::SUM,
    wait::until,
    yarn::{Application, Yarn, items},
    yarn_drill::{Stream, new_directory},
};

use super::{ONE_JOB_MANAGER, gateway};

const TWO_WORKERS: &str = "-Dslotmanager.number-of-slots.min=2";

async fn wait_for_allocation(session: &Application<'_>, containers: u32, memory_mb: u32) {
    let matches = async || {
        let report = session.report().await?;
        let found = [&report["runningContainers"], &report["allocatedMB"]];
        ensure!(found == [containers, memory_mb], "found {found:?}");
        Ok(true)
    };
    until(&format!("{containers} containers with {memory_mb} MB"), matches).await.unwrap();
}

async fn assert_two_workers_on(session: &Application<'_>, host: &str) {
    let workers = session.wait_for("worker", 2).await.unwrap();
    assert!(workers.iter().all(|worker| worker.host == host), "{workers:?}");
}

#[tokio::test]
async fn client_commands_reach_a_quorum_on_two_hosts() {
    let yarn = Yarn::shared();
    let gateway = gateway(yarn);
    let session = gateway.session(&["-nm", "reports"]).await.unwrap();
    assert_eq!(session.report().await.unwrap()["name"], "reports");
    session.wait_for_quorum().await.unwrap();
    let members = session.containers();
    assert!(members.iter().any(|member| member.host != members[0].host), "{members:?}");

    assert_eq!(gateway.sql(&session, SUM).await.unwrap(), "5050");
    // Without an id, the command takes the session that was started last.
    let stream = Stream::start(&gateway, &["-t", "yarn-session", "-p", "1"]).await.unwrap();
    let list = gateway.succeed(&["list", &format!("-Dyarn.application.id={}", session.id)]).await.unwrap();
    assert!(list.stdout.contains(&stream.job), "{list:?}");

    let savepoints = format!("{}/savepoints", stream.directory);
    gateway
        .succeed(&["stop", "-yid", &session.id, "-p", &yarn.hdfs.url_of(&savepoints), &stream.job])
        .await
        .unwrap();
    assert_eq!(yarn.list(&savepoints).await.unwrap().len(), 1);
    gateway.stop(&session).await.unwrap();
    let error = gateway.fail(&["list", "-yid", &session.id]).await.unwrap();
    assert!(error.contains(&session.id), "{error}");
}

#[tokio::test]
async fn a_schedule_gets_workers_for_its_runs() {
    let (yarn, directory) = (Yarn::shared(), new_directory());
    let gateway = gateway(yarn);
    let session = gateway.session(&[ONE_JOB_MANAGER]).await.unwrap();
    let script = format!(
        "CREATE TABLE runs (ms BIGINT)
           WITH ('connector' = 'filesystem', 'path' = 'hdfs://{directory}', 'format' = 'csv');
         INSERT INTO runs VALUES (${{scheduled.epoch_ms}});"
    );
    gateway.write("load.sql", script).unwrap();
    gateway
        .succeed(&["schedule", "add", "load", "load.sql", "--every", "2 s", "-yid", &session.id])
        .await
        .unwrap();
    until("two runs", async || Ok(yarn.lines(&directory).await?.len() >= 2)).await.unwrap();
    gateway.stop(&session).await.unwrap();
}

#[tokio::test]
async fn workers_of_two_shapes_come_and_go_with_demand() {
    let gateway = gateway(Yarn::shared());
    let options =
        [ONE_JOB_MANAGER, "-jm", "512m", "-tm", "1024m", "-Dresourcemanager.taskmanager-timeout=2s"];
    let session = gateway.session(&options).await.unwrap();
    wait_for_allocation(&session, 1, 512).await;

    let small = Stream::start(&gateway, &["-yid", &session.id, "-p", "2"]).await.unwrap();
    wait_for_allocation(&session, 3, 512 + 2 * 1024).await;
    let arguments = ["-yid", &session.id, "-p", "1", "-Dscheduler.slot-memory=3072m"];
    let mut large = Stream::start(&gateway, &arguments).await.unwrap();
    wait_for_allocation(&session, 4, 512 + 2 * 1024 + 3072).await;

    gateway.succeed(&["cancel", "-yid", &session.id, &small.job]).await.unwrap();
    wait_for_allocation(&session, 2, 512 + 3072).await;
    large.advance().await.unwrap();
    gateway.succeed(&["cancel", "-yid", &session.id, &large.job]).await.unwrap();
    wait_for_allocation(&session, 1, 512).await;
    session.wait_for("worker", 0).await.unwrap();
}

#[tokio::test]
async fn an_autoscaled_stream_takes_containers_for_its_backlog_and_returns_them() {
    let (yarn, directory) = (Yarn::shared(), new_directory());
    let gateway = gateway(yarn);
    let options =
        [ONE_JOB_MANAGER, "-jm", "512m", "-tm", "1024m", "-Dresourcemanager.taskmanager-timeout=2s"];
    let session = gateway.session(&[&options[..], &["-Dheartbeat.interval=500ms"]].concat()).await.unwrap();
    let input = new_directory();
    let ids: Vec<String> = (100_000..160_000).map(|id| id.to_string()).collect();
    for file in ids.chunks(1000) {
        let path = format!("{input}/{}.csv", file[0]);
        yarn.hdfs.client().put(&path, file.join("\n").into()).await.unwrap();
    }
    // The rate limit is per subtask, so it stands in for work without using any.
    let script = format!(
        "SET 'table.exec.source.rows-per-second' = '1000';
         SET 'execution.checkpointing.interval' = '1 s';
         SET 'execution.checkpointing.dir' = 'hdfs://{directory}/checkpoints';
         SET 'job.autoscaler.enabled' = 'true';
         SET 'job.autoscaler.vertex.max-parallelism' = '2';
         SET 'job.autoscaler.metrics.window' = '5 s';
         SET 'job.autoscaler.stabilization.interval' = '1 s';
         SET 'job.autoscaler.scale-down.interval' = '2 s';
         SET 'job.autoscaler.catch-up.duration' = '1 s';
         CREATE TABLE ids (id BIGINT) WITH ('connector' = 'filesystem', 'format' = 'csv',
           'path' = 'hdfs://{input}', 'source.monitor-interval' = '1 s');
         CREATE TABLE copied (id BIGINT) WITH ('connector' = 'filesystem', 'format' = 'csv',
           'path' = 'hdfs://{directory}/copied', 'sink.rolling-policy.rollover-interval' = '1 s');
         INSERT INTO copied SELECT id FROM ids;"
    );
    gateway.write("copy.sql", script).unwrap();
    gateway.succeed(&["run", "-d", "-yid", &session.id, "-p", "1", "copy.sql"]).await.unwrap();
    wait_for_allocation(&session, 3, 512 + 2 * 1024).await;
    wait_for_allocation(&session, 2, 512 + 1024).await;

    let copied = format!("{directory}/copied");
    until("all rows", async || Ok(yarn.lines(&copied).await?.len() >= ids.len())).await.unwrap();
    assert!(yarn.lines(&copied).await.unwrap() == ids, "rows were lost or repeated");
    let log = gateway.succeed(&["logs", "-yid", &session.id]).await.unwrap().stdout;
    assert!(log.contains("scale from 1 to 2") && log.contains("scale from 2 to 1"), "{log}");
    gateway.stop(&session).await.unwrap();
}

#[tokio::test]
async fn workers_run_on_the_node_with_their_label() {
    let yarn = Yarn::exclusive().await;
    let (gateway, host) = (gateway(&yarn), yarn.host(1).unwrap());
    yarn.label_node(Some(host)).await.unwrap();
    let session =
        gateway.session(&[ONE_JOB_MANAGER, TWO_WORKERS, "-Dyarn.taskmanager.node-label=fast"]).await.unwrap();
    assert_two_workers_on(&session, host).await;
    assert_ne!(session.leader().await.unwrap().host, host);
}

#[tokio::test]
async fn workers_reserve_a_custom_resource() {
    let yarn = Yarn::shared();
    let options = [
        ONE_JOB_MANAGER,
        TWO_WORKERS,
        "-Dexternal-resources=widget",
        "-Dexternal-resource.widget.amount=2",
        "-Dexternal-resource.widget.yarn.config-key=example.com/widget",
    ];
    let session = gateway(yarn).session(&options).await.unwrap();
    assert_two_workers_on(&session, yarn.host(2).unwrap()).await;
    let nodes = yarn.get("/nodes").await.unwrap();
    let mut used = items(&nodes["nodes"]["node"])
        .iter()
        .flat_map(|node| items(&node["usedResource"]["resourceInformations"]["resourceInformation"]));
    assert!(
        used.any(|resource| resource["name"] == "example.com/widget" && resource["value"] == 4),
        "{nodes}"
    );
}

#[tokio::test]
async fn the_tracking_url_works_through_the_proxy() {
    let yarn = Yarn::shared();
    let session = gateway(yarn).session(&[ONE_JOB_MANAGER, "-Dyarn.view.acls=bob"]).await.unwrap();
    until("registration", async || Ok(session.report().await?["state"] == "RUNNING")).await.unwrap();
    let report = session.report().await.unwrap();
    let url = report["trackingUrl"].as_str().unwrap();
    assert!(url.contains(&format!("/proxy/{}", session.id)), "{url}");
    let get = async |path: &str| yarn.page(&format!("{url}{path}")).await;
    // The ResourceManager's own page, to which the proxy falls back, has another title.
    assert!(get("").await.unwrap().contains("<title>Thalweg</title>"));
    assert!(get("page/main.js").await.unwrap().contains("import "));
    let login: Value = serde_json::from_str(&get("login").await.unwrap()).unwrap();
    assert_eq!([&login["role"], &login["application"]["name"]], ["read", session.id.as_str()]);
    assert_eq!(get("dashboard/events?watch=%2Foverview").await.unwrap(), "", "the page is told to poll");
    until("a leader", async || Ok(get("dashboard/jobs?search=a%20b").await?.contains("\"total\":0")))
        .await
        .unwrap();
    let tokens = get("tokens").await.unwrap_or_else(|error| error.to_string());
    assert!(tokens.contains("needs the role `admin`"), "{tokens}");
    let jobs = format!("{url}dashboard/jobs");
    assert!(yarn.page_as("bob", &jobs).await.unwrap().contains("\"total\":0"));
    let refusal = yarn.page_as("mallory", &jobs).await.unwrap_err().to_string();
    assert!(refusal.contains("mallory may not view this application"), "{refusal}");
}

#[tokio::test]
async fn logs_are_shown_while_running_and_after_the_end() {
    let gateway = gateway(Yarn::shared());
    let session = gateway.session(&[ONE_JOB_MANAGER, "-Dslotmanager.number-of-slots.min=1"]).await.unwrap();
    gateway.sql(&session, SUM).await.unwrap();
    let containers = session.containers();
    let first_line = |index: usize| {
        let log = std::fs::read_to_string(format!("/proc/{}/fd/2", containers[index].pid)).unwrap();
        log.lines().next().unwrap().to_owned()
    };
    let (of_anchor, of_worker) = (first_line(0), first_line(1));
    let check = async || {
        let all = gateway.succeed(&["logs", "-yid", &session.id]).await.unwrap().stdout;
        assert!(all.contains(&of_anchor) && all.contains(&of_worker), "{all}");
        let one = gateway.succeed(&["logs", "-yid", &session.id, &containers[1].id]).await.unwrap().stdout;
        assert!(!one.contains(&of_anchor) && one.contains(&of_worker), "{one}");
    };
    check().await;
    gateway.stop(&session).await.unwrap();
    session.wait_for_log_aggregation().await.unwrap();
    check().await;
}
