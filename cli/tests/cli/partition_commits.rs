//! Tests that a stream writes a partition's success file as soon as the partition is complete, however its
//! files are spread over the subtasks.

use std::fs;

use crate::site::{Site, wait_until};

const COPY: &str = "SELECT id, DATE_FORMAT(ts, 'yyyy-MM-dd') FROM landing";
const WINDOWS: &str = "SELECT id, DATE_FORMAT(window_start, 'yyyy-MM-dd')
    FROM TABLE(TUMBLE(TABLE landing, DESCRIPTOR(ts), INTERVAL '1' HOUR)) GROUP BY window_start, window_end, id";

/// Delivers one file a day, and waits for the success file of the day that it completes before it delivers the
/// next.
fn follow(trigger: &str, query: &str, parallelism: u32) {
    let (delay, lag_days) = if trigger == "partition-time" { ("1 d", 1) } else { ("100 ms", 0) };
    let site = Site::new();
    site.configure(&format!("parallelism.default: {parallelism}\nexecution.checkpointing.interval: 100 ms"));
    let script = format!(
        "CREATE TABLE landing (id INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
         WITH ('connector' = 'filesystem', 'path' = '$SITE/in', 'format' = 'csv',
             'source.monitor-interval' = '100 ms', 'scan.parallelism' = '{parallelism}');
         CREATE TABLE days (id INT, d STRING) PARTITIONED BY (d)
         WITH ('connector' = 'filesystem', 'path' = '$SITE/days', 'format' = 'csv',
             'sink.rolling-policy.rollover-interval' = '1 h', 'sink.partition-commit.policy.kind' = 'success-file',
             'sink.partition-commit.trigger' = '{trigger}', 'sink.partition-commit.delay' = '{delay}');
         INSERT INTO days {query};"
    );
    site.write("days.sql", &script);
    let deliver = |day: u32| {
        site.write("in/.arriving", &format!("1,2026-01-0{day} 10:00:00\n2,2026-01-0{day} 11:00:00\n"));
        fs::rename(site.path("in/.arriving"), site.path(&format!("in/{day}.csv"))).unwrap();
    };
    (1..=1 + lag_days).for_each(deliver);
    let job = site.start("job", &["sql", "-f", "days.sql"]);
    let partition = |day: u32| site.path(&format!("days/d=2026-01-0{day}"));
    for day in 1 + lag_days..=5 {
        let complete = partition(day - lag_days);
        let look = || (complete.join("_SUCCESS").exists(), job.output());
        wait_until(&format!("the success file of {}", complete.display()), look, |(exists, _)| *exists);
        let files =
            fs::read_dir(&complete).unwrap().map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
        assert_eq!(files.collect::<String>().lines().count(), 2, "{}", complete.display());
        assert!(lag_days == 0 || !partition(day).join("_SUCCESS").exists(), "day {day} has not ended");
        deliver(day + 1);
    }
}

#[test]
fn partition_time_does_not_wait_for_the_next_file() {
    follow("partition-time", COPY, 1);
    follow("partition-time", COPY, 4);
}

#[test]
fn partition_time_does_not_wait_for_the_next_file_behind_windows() {
    follow("partition-time", WINDOWS, 4);
}

#[test]
fn process_time_does_not_wait_for_the_next_file() {
    follow("process-time", COPY, 1);
    follow("process-time", COPY, 4);
}
