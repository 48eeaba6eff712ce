//! Tests SQL on a real HDFS: partitioned inserts and overwrites, locality, permissions, quotas and a NameNode
//! restart.

use std::time::{Duration, Instant};

use serde_json::Value;
use thalweg::{Client, Execution};
use thalweg_graph::Options;
use thalweg_integration::{
    binary::binary,
    deployment::{Deployment, Exchange},
    expect::{failure, text},
    hadoop::Hdfs,
    processes::{Cluster, ClusterConfig},
    web_hdfs::WebHdfs,
};
use thalweg_sql::Session;

use super::cluster_config;

/// The time limit for three failing statements. Each retries HDFS for 3 s and its cleanup for 10 s.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(60);

const DEPLOYMENTS: [Deployment; 2] = [Deployment::Embedded(2), Deployment::Cluster(2, Exchange::Pipelined)];

/// Returns the DDL of a table that is partitioned by day and marks committed partitions with `_SUCCESS`.
fn sales_table(url: &str) -> String {
    format!(
        "CREATE TABLE sales (id BIGINT, item STRING, sale_day STRING) PARTITIONED BY (sale_day) WITH (
           'connector' = 'filesystem', 'path' = '{url}', 'format' = 'parquet',
           'sink.partition-commit.policy.kind' = 'success-file')"
    )
}

/// Returns the partitions that hold data and the partitions that hold a `_SUCCESS` file.
async fn days(client: &WebHdfs, folder: &str) -> (Vec<String>, Vec<String>) {
    let (mut data, mut complete) = (Vec::new(), Vec::new());
    for file in client.files(folder).await.unwrap() {
        let (day, name) = file.path.rsplit_once('/').unwrap_or(("", &file.path));
        match name {
            "_SUCCESS" => complete.push(day.to_owned()),
            _ => data.push(day.to_owned()),
        }
        assert!(
            day.starts_with("sale_day=") && day.matches('/').count() == 0,
            "`{}` was left behind",
            file.path
        );
    }
    data.dedup();
    (data, complete)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_inserts_and_overwrites_are_read_back() {
    let hdfs = Hdfs::shared();
    for (number, deployment) in DEPLOYMENTS.into_iter().enumerate() {
        let folder = format!("/sales{number}");
        let mut client = deployment.client().await;
        client.sql(&sales_table(&hdfs.url_of(&folder))).await.unwrap();
        let insert = "VALUES (1, 'a', '2024-01-01'), (2, 'b', '2024-01-01'), (3, 'c', '2024-01-02')";
        client.sql(&format!("INSERT INTO sales {insert}")).await.unwrap();
        let (data, complete) = days(&hdfs.client(), &folder).await;
        assert_eq!(data, ["sale_day=2024-01-01", "sale_day=2024-01-02"], "{deployment}");
        assert_eq!(complete, data, "{deployment}");
        let all = "SELECT id, item, sale_day FROM sales ORDER BY id";
        assert_eq!(
            text(&client.sql(all).await.unwrap()),
            "1,a,2024-01-01\n2,b,2024-01-01\n3,c,2024-01-02",
            "{deployment}"
        );

        client.sql("INSERT INTO sales VALUES (4, 'd', '2024-01-01')").await.unwrap();
        let count = "SELECT count(*) FROM sales WHERE sale_day = '2024-01-01'";
        assert_eq!(text(&client.sql(count).await.unwrap()), "3", "{deployment}");

        // A dynamic overwrite replaces only the partitions for which it has rows.
        client.sql("INSERT OVERWRITE sales VALUES (5, 'e', '2024-01-01')").await.unwrap();
        assert_eq!(text(&client.sql(all).await.unwrap()), "3,c,2024-01-02\n5,e,2024-01-01", "{deployment}");
        client
            .sql("INSERT OVERWRITE sales PARTITION (sale_day = '2024-01-02') VALUES (6, 'f')")
            .await
            .unwrap();
        assert_eq!(text(&client.sql(all).await.unwrap()), "5,e,2024-01-01\n6,f,2024-01-02", "{deployment}");
        days(&hdfs.client(), &folder).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_runs_on_the_host_that_stores_its_blocks() {
    let hdfs = Hdfs::shared();
    let web = hdfs.client();
    let hosts = ["127.0.0.1", "127.0.0.2"];
    let mut config = cluster_config(2, 1);
    config.hosts = hosts.map(str::to_owned).to_vec();
    let cluster = Cluster::start(config).await.unwrap();
    let options: Options = [("parallelism.default", "1")].into_iter().collect();
    let mut client = Client::remote(&cluster.address, options).await.unwrap();
    for (number, host) in hosts.into_iter().enumerate() {
        // HDFS decides where a block goes, so retry until one lands on `host`.
        let folder = format!("/locality{number}");
        let mut attempt = 0;
        loop {
            let file = format!("{folder}/part{attempt}.csv");
            web.put(&file, b"1\n2\n3\n".to_vec()).await.unwrap();
            if web.block_hosts(&file).await.unwrap() == [[host]] {
                break;
            }
            web.remove(&file).await.unwrap();
            attempt += 1;
        }
        let create = format!(
            "CREATE TABLE numbers{number} (n INT) WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')",
            hdfs.url_of(&folder)
        );
        client.sql(&create).await.unwrap();
        let statements = Session::parse(&format!("SELECT sum(n) FROM numbers{number}")).unwrap();
        let Execution::Job { job, .. } = client.execute(&statements[0]).await.unwrap() else {
            panic!("the query did not start a job")
        };
        client.wait(job).await.unwrap();
        let details = cluster.get(&format!("/v1/jobs/{job}")).await.unwrap();
        let vertex = details["vertices"][0]["id"].as_str().unwrap();
        let vertex = cluster.get(&format!("/v1/jobs/{job}/vertices/{vertex}")).await.unwrap();
        let subtasks = vertex["subtasks"].as_array().unwrap();
        let ran_on = |subtask: &Value| subtask["taskmanager-id"].as_str().unwrap_or_default().to_owned();
        let workers: Vec<String> = subtasks.iter().map(ran_on).collect();
        // A worker's id starts with its host.
        assert!(workers.iter().all(|worker| worker.starts_with(host)), "{workers:?} instead of {host}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hdfs_permissions_are_enforced_and_denied_writes_leave_no_files() {
    let hdfs = Hdfs::shared();
    let web = hdfs.client();
    web.make_folder("/private", "700").await.unwrap();
    web.put("/private/a.csv", b"1\n".to_vec()).await.unwrap();
    web.make_folder("/readable", "755").await.unwrap();
    web.put("/readable/a.csv", b"1\n".to_vec()).await.unwrap();

    let mut config = cluster_config(1, 1);
    config.environment.push(("HADOOP_USER_NAME".to_owned(), "alice".to_owned()));
    let cluster = Cluster::start(config).await.unwrap();
    let mut client = Client::remote(&cluster.address, Options::default()).await.unwrap();
    for table in ["private", "readable"] {
        let url = hdfs.url_of(&format!("/{table}"));
        let create = format!(
            "CREATE TABLE {table} (n INT) WITH ('connector' = 'filesystem', 'path' = '{url}', 'format' = 'csv')"
        );
        client.sql(&create).await.unwrap();
    }
    let error = failure(&mut client, "SELECT * FROM private").await;
    assert!(error.to_lowercase().contains("permission") && error.contains("alice"), "{error}");
    assert_eq!(text(&client.sql("SELECT * FROM readable").await.unwrap()), "1");
    let error = failure(&mut client, "INSERT INTO readable VALUES (2)").await;
    assert!(error.to_lowercase().contains("permission") && error.contains("alice"), "{error}");
    let files = web.files("/readable").await.unwrap();
    assert_eq!(files.iter().map(|file| file.path.as_str()).collect::<Vec<_>>(), ["a.csv"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_that_is_exceeded_fails_the_insert_and_leaves_nothing() {
    let hdfs = Hdfs::shared();
    let web = hdfs.client();
    for (number, deployment) in DEPLOYMENTS.into_iter().enumerate() {
        let folder = format!("/quota{number}");
        web.make_folder(&folder, "777").await.unwrap();
        // The quota is less than one block, and HDFS reserves a whole block for an open file.
        web.set_space_quota(&folder, 512 << 10).await.unwrap();
        let options = [("restart-strategy.type", "none")].into_iter().collect();
        let mut client = deployment.client_with(options).await;
        client.sql(&numbers_table(&hdfs.url_of(&folder))).await.unwrap();
        let error = failure(&mut client, "INSERT INTO t VALUES (1)").await;
        assert!(error.contains("quota is full") && error.contains(&folder), "{deployment}: {error}");
        assert!(web.files(&folder).await.unwrap().is_empty(), "{deployment}");
    }
}

fn numbers_table(url: &str) -> String {
    format!("CREATE TABLE t (n INT) WITH ('connector' = 'filesystem', 'path' = '{url}', 'format' = 'csv')")
}

/// Starts a cluster with the given HDFS retry timeout. The returned client has a table `t` at `/t`.
async fn cluster_on(hdfs: &Hdfs, retry_timeout: &str) -> (Cluster, Client) {
    let mut config = ClusterConfig::new(binary(), 1, 1);
    config.environment.push(("HADOOP_CONF_DIR".to_owned(), hdfs.conf_dir().display().to_string()));
    let options: Options = [("fs.hdfs.retry-timeout", retry_timeout)].into_iter().collect();
    config.options = options.clone();
    let cluster = Cluster::start(config).await.unwrap();
    let mut client = Client::remote(&cluster.address, options).await.unwrap();
    client.sql(&numbers_table(&hdfs.url_of("/t"))).await.unwrap();
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_namenode_outage_fails_a_job_only_after_the_retry_timeout() {
    // Use a separate HDFS, because this test kills the NameNode.
    let hdfs = Hdfs::start().unwrap();
    hdfs.client().put("/t/a.csv", b"1\n2\n".to_vec()).await.unwrap();
    let (_one, mut impatient) = cluster_on(&hdfs, "3 s").await;
    let (_other, mut patient) = cluster_on(&hdfs, "1 min").await;
    assert_eq!(text(&impatient.sql("SELECT sum(n) FROM t").await.unwrap()), "3");

    hdfs.kill("namenode").unwrap();
    let start = Instant::now();
    for sql in ["SELECT sum(n) FROM t", "INSERT INTO t VALUES (4)", "INSERT INTO t SELECT n FROM t"] {
        let error = failure(&mut impatient, sql).await;
        assert!(error.contains(&format!("cannot reach `{}", hdfs.url)), "{sql}: {error}");
        assert!(error.contains("fs.hdfs.retry-timeout"), "{sql}: {error}");
    }
    assert!(start.elapsed() < FAILURE_TIMEOUT, "{:?}", start.elapsed());

    let waiting = tokio::spawn(async move {
        patient.sql("INSERT INTO t VALUES (5)").await.unwrap();
        patient
    });
    hdfs.restart().unwrap();
    let mut patient = waiting.await.unwrap();
    assert_eq!(text(&patient.sql("SELECT sum(n), count(*) FROM t").await.unwrap()), "8,3");
    impatient.sql("INSERT INTO t VALUES (4)").await.unwrap();
    assert_eq!(text(&impatient.sql("SELECT sum(n), count(*) FROM t").await.unwrap()), "12,4");
    let left: Vec<_> = hdfs.client().files("/t").await.unwrap();
    assert!(left.iter().all(|file| !file.path.contains(".staging")), "{left:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_queried_and_summarized_by_their_url() {
    let hdfs = Hdfs::shared();
    hdfs.client().put("/prices.csv", b"item;price\na;2\nb;5\n".to_vec()).await.unwrap();
    let prices = hdfs.url_of("/prices.csv");
    for (number, deployment) in DEPLOYMENTS.into_iter().enumerate() {
        let url = hdfs.url_of(&format!("/explored{number}"));
        let mut client = deployment.client().await;
        let insert = format!("INSERT INTO sales SELECT price, item, '2026-01-31' FROM '{prices}'");
        client.sql(&format!("{}; {insert}", sales_table(&url))).await.unwrap();
        let query = format!(
            "SELECT SUM(id * price) FROM '{url}/*/*.parquet' JOIN '{prices}' USING (item) \
             WHERE sale_day = DATE '2026-01-31'"
        );
        assert_eq!(text(&client.sql(&query).await.unwrap()), "29", "{deployment}");
        let summary = text(&client.sql(&format!("SUMMARIZE '{url}'")).await.unwrap());
        assert!(summary.contains("DATE") && summary.contains("4.25"), "{deployment}: {summary}");
    }
}
