//! Tests schedules that wait for files in HDFS, and arrivals across leader failovers.

use thalweg_integration::{
    hadoop::Hdfs,
    processes::Cluster,
    schedule_commands::{DAY, NOTHING, add, add_waiting, wait_for_runs},
};

use super::cluster_config;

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
