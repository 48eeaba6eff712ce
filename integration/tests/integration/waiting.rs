//! Tests schedules that wait for a real HDFS and a real Kafka, and arrivals across leader failovers.

use std::{fs, process::Output, time::Duration};

use thalweg::Client;
use thalweg_graph::{Options, options::CATALOG_KEY_FILE};
use thalweg_integration::{
    binary::binary,
    deployment::cluster_config,
    hadoop::Hdfs,
    kafka::Kafka,
    processes::{Cluster, ClusterConfig},
};

const DAY: &str = "2024-03-01";
const NOTHING: &str = "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole'); INSERT INTO t VALUES (1);";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Generous, because the machine may be busy with other tests.
const TIMEOUT: Duration = Duration::from_secs(180);

fn schedule(cluster: &Cluster, arguments: &[&str]) -> Output {
    binary().command().arg("schedule").args(arguments).args(["-m", &cluster.address]).output().unwrap()
}

/// Adds a schedule, or returns why it is refused.
fn add(cluster: &Cluster, name: &str, script: &str, flags: &[&str]) -> Result<(), String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), script).unwrap();
    let output = schedule(cluster, &[&["add", name, file.path().to_str().unwrap()], flags].concat());
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

/// Adds a schedule with one run, for midnight of `DAY`.
fn add_waiting(cluster: &Cluster, name: &str, script: &str, flag: &str, value: &str) -> Result<(), String> {
    add(cluster, name, script, &["--cron", "@daily", "--paused", flag, value])?;
    assert!(schedule(cluster, &["backfill", name, "--from", DAY, "--to", DAY]).status.success());
    Ok(())
}

async fn wait_for_runs(cluster: &Cluster, name: &str, text: &str, count: usize) -> String {
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    loop {
        let runs = String::from_utf8(schedule(cluster, &["runs", name]).stdout).unwrap();
        if runs.matches(text).count() >= count {
            return runs;
        }
        assert!(
            tokio::time::Instant::now() < deadline,
            "no {count} times `{text}`:\n{runs}\n{}",
            cluster.logs()
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_waits_for_hdfs_and_says_when_it_may_not_look() {
    let web = Hdfs::shared().client();
    web.make_folder("/waiting", "755").await.unwrap();
    web.make_folder("/waiting/private", "700").await.unwrap();
    let mut config = cluster_config(1, 1);
    config.environment.push(("HADOOP_USER_NAME".to_owned(), "alice".to_owned()));
    let cluster = Cluster::start(config).await.unwrap();
    let wait_for = |name, path| add_waiting(&cluster, name, NOTHING, "--when-exists", path);

    let refused = wait_for("private", "hdfs:///waiting/private/${scheduled.date}").unwrap_err();
    assert!(refused.contains("`alice` may not look at"), "{refused}");
    wait_for("closed", "hdfs:///waiting/closed/*/_SUCCESS").unwrap();
    wait_for("late", "hdfs:///waiting/in/${scheduled.date}/_SUCCESS").unwrap();
    wait_for_runs(&cluster, "late", &format!("`hdfs:///waiting/in/{DAY}/_SUCCESS` does not exist"), 1).await;

    web.make_folder("/waiting/closed", "700").await.unwrap();
    wait_for_runs(&cluster, "closed", "`alice` may not list", 1).await;
    web.put(&format!("/waiting/in/{DAY}/_SUCCESS"), Vec::new()).await.unwrap();
    wait_for_runs(&cluster, "late", "FINISHED", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_file_that_arrives_in_hdfs_is_loaded_once_across_leader_failovers() {
    let web = Hdfs::shared().client();
    let mut config = cluster_config(1, 2);
    config.members = 3;
    let cluster = Cluster::start(config).await.unwrap();
    let table = |name: &str, path: &str| {
        format!(
            "CREATE TABLE {name} (n INT) WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv');"
        )
    };
    let tables = table("fresh", "${arrival.path}") + &table("loaded", "hdfs:///arrivals/out");
    let script = format!("{tables} INSERT INTO loaded SELECT n FROM fresh;");
    let flags = ["--when-files", "hdfs:///arrivals/in/${scheduled.date}/*.csv at least 12", "--retries", "3"];
    add(&cluster, "load", &script, &[&flags[..], &["--retry-delay", "1 s"]].concat()).unwrap();

    for day in 1..=3 {
        for number in day * 12..day * 12 + 12 {
            let path = format!("/arrivals/in/2024-03-0{day}/a-name-that-makes-the-glob-long-{number}.csv");
            web.put("/arrivals/partial", format!("{number}\n").into_bytes()).await.unwrap();
            web.make_folder(path.rsplit_once('/').unwrap().0, "755").await.unwrap();
            web.rename("/arrivals/partial", &path).await.unwrap();
        }
        // The leader dies before it has seen the first group, and with the run of the second under way.
        if day == 2 {
            wait_for_runs(&cluster, "load", "2024-03-02 00:00:00", 1).await;
        }
        if day < 3 {
            let leader = cluster.leader(&[]).await.unwrap();
            cluster.with_job_managers(|nodes| nodes[leader].kill());
            cluster.leader(&[leader]).await.unwrap();
            cluster.replace_job_manager(leader).await.unwrap();
        }
    }
    let runs = wait_for_runs(&cluster, "load", "FINISHED", 3).await;
    let mut loaded: Vec<u32> = Vec::new();
    for file in
        web.files("/arrivals/out").await.unwrap().iter().filter(|file| !file.path.starts_with(['.', '_']))
    {
        let text =
            String::from_utf8(web.get(&format!("/arrivals/out/{}", file.path)).await.unwrap()).unwrap();
        loaded.extend(text.lines().map(|line| line.parse::<u32>().unwrap()));
    }
    loaded.sort_unstable();
    assert_eq!(loaded, Vec::from_iter(12..48), "{runs}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_waits_until_every_partition_of_a_topic_has_passed_its_time() {
    let kafka = Kafka::shared();
    let topics = kafka.topics().await.unwrap();
    topics.create("awaited", 2).await.unwrap();
    topics.write("awaited", &[(0, None, Some("1"))]).await.unwrap();
    let cluster = Cluster::start(ClusterConfig::new(binary(), 1, 1)).await.unwrap();
    let script = |topic: &str| {
        format!(
            "CREATE TABLE events (n INT) WITH ('connector' = 'kafka', 'topic' = '{topic}', 'format' = 'csv',
             'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset'); {NOTHING}",
            kafka.bootstrap
        )
    };
    let refused = add_waiting(&cluster, "typo", &script("awaitd"), "--when-topic", "events").unwrap_err();
    assert!(refused.contains("did you mean `awaited`?"), "{refused}");

    add_waiting(&cluster, "past", &script("awaited"), "--when-topic", "events").unwrap();
    let reason =
        format!("partition 1 of topic `awaited` has no record at or after {DAY} 00:00:00 UTC (1 of 2");
    wait_for_runs(&cluster, "past", &reason, 1).await;
    topics.write("awaited", &[(1, None, Some("2"))]).await.unwrap();
    wait_for_runs(&cluster, "past", "FINISHED", 1).await;

    let flags = ["--every", "1 s", "--overlap", "queue", "--when-topic", "events"];
    add(&cluster, "present", &script("awaited"), &flags).unwrap();
    wait_for_runs(&cluster, "present", "(2 of 2 partitions behind)", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_logs_in_to_a_topic_with_the_secret_of_a_lasting_table() {
    let kafka = Kafka::shared();
    let topics = kafka.topics().await.unwrap();
    topics.create("guarded", 1).await.unwrap();
    topics.write("guarded", &[(0, None, Some("1"))]).await.unwrap();
    let key = tempfile::NamedTempFile::new().unwrap();
    fs::write(key.path(), "a key that only the cluster has").unwrap();
    let mut config = ClusterConfig::new(binary(), 1, 1);
    config.options.0.insert(CATALOG_KEY_FILE.name.to_owned(), key.path().display().to_string());
    let cluster = Cluster::start(config).await.unwrap();
    let mut client = Client::remote(&cluster.address, Options::default()).await.unwrap();
    for (name, password) in [("good", "alice-secret"), ("bad", "hunter2")] {
        let create = format!(
            r#"USE CATALOG thalweg;
            CREATE TABLE {name} (n INT) WITH ('connector' = 'kafka', 'topic' = 'guarded', 'format' = 'csv',
              'properties.bootstrap.servers' = '{}', 'scan.startup.mode' = 'earliest-offset',
              'properties.security.protocol' = 'SASL_PLAINTEXT',
              'properties.sasl.jaas.config' = 'PlainLoginModule required username="alice" password="{password}";');"#,
            kafka.sasl
        );
        client.sql(&create).await.unwrap();
    }
    let wait_for = |name: &str| {
        add_waiting(&cluster, name, NOTHING, "--when-topic", &format!("thalweg.`default`.{name}"))
    };

    let refused = wait_for("bad").unwrap_err();
    assert!(refused.contains("check the login"), "{refused}");
    wait_for("good").unwrap();
    let shown = refused + &wait_for_runs(&cluster, "good", "FINISHED", 1).await + &cluster.logs();
    assert!(!shown.contains("alice-secret") && !shown.contains("hunter2"), "{shown}");
}
