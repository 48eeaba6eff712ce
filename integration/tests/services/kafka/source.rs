//! Tests the Kafka source: start and end offsets, partition assignment and restoring from checkpoints.

use std::{collections::BTreeSet, time::Duration};

use thalweg_connectors::source::{FetchInterval, SourceEvent, SplitPosition, Subtask};
use thalweg_integration::{
    kafka::{Kafka, Topics},
    wait,
};

use super::table::{ONLY_SUBTASK, Table, drain, next, rows, take};

const BOUNDED: (&str, &str) = ("scan.bounded.mode", "latest-offset");

/// Creates a topic and writes `{"n": 0}`, `{"n": 1}`, ... to its partitions round-robin.
async fn numbers(topic: &str, partitions: i32, count: i32) -> Topics {
    let topics = Kafka::shared().topics().await.unwrap();
    topics.create(topic, partitions).await.unwrap();
    write_numbers(&topics, topic, partitions, 0..count).await;
    topics
}

async fn write_numbers(topics: &Topics, topic: &str, partitions: i32, numbers: std::ops::Range<i32>) {
    let values: Vec<String> = numbers.clone().map(|n| format!("{{\"n\":{n}}}")).collect();
    let records: Vec<_> =
        numbers.zip(&values).map(|(n, value)| (n % partitions, None, Some(value.as_str()))).collect();
    topics.write(topic, &records).await.unwrap();
}

fn table(topic: &str, options: &[(&str, &str)]) -> Table {
    Table::new(&Kafka::shared().bootstrap, topic, &["n INT"], options)
}

fn texts(numbers: impl IntoIterator<Item = i32>) -> Vec<String> {
    let mut texts: Vec<String> = numbers.into_iter().map(|n| n.to_string()).collect();
    texts.sort();
    texts
}

#[tokio::test]
async fn each_subtask_reads_its_partitions_in_order_and_to_their_end() {
    numbers("shares", 4, 1000).await;
    let table = table("shares", &[BOUNDED]);
    for parallelism in [1, 3, 5] {
        let mut all = Vec::new();
        let mut names = BTreeSet::new();
        for subtask in 0..parallelism {
            let mut reader = table.reader(Subtask { index: subtask, parallelism }, None).await.unwrap();
            let (mut begun, mut ended, mut last) = (0, 0, Vec::new());
            while let Some(event) = next(reader.as_mut()).await.unwrap() {
                match event {
                    SourceEvent::Begin { split, name } => {
                        assert_eq!(split, begun);
                        begun += 1;
                        last.push(-1);
                        assert!(names.insert(name));
                    }
                    SourceEvent::Rows { split, batch } => {
                        for row in rows(&batch) {
                            let n: i32 = row.parse().unwrap();
                            assert!(n > last[split as usize], "out of order");
                            last[split as usize] = n;
                            all.push(row);
                        }
                    }
                    SourceEvent::Idle { .. } | SourceEvent::Snapshot { .. } => {}
                    SourceEvent::End { .. } => ended += 1,
                }
            }
            assert_eq!(begun, ended);
            assert_eq!(reader.positions().unwrap().len(), begun as usize);
        }
        assert_eq!(names, (0..4).map(|partition| format!("shares-{partition}")).collect());
        all.sort();
        assert_eq!(all, texts(0..1000), "parallelism {parallelism}");
    }
}

#[tokio::test]
async fn restored_readers_resume_at_their_offsets_after_rescaling() {
    let topics = numbers("restore", 3, 300).await;
    let table = table("restore", &[]);
    let mut first = table.reader(ONLY_SUBTASK, None).await.unwrap();
    let mut seen = take(first.as_mut(), 150).await.unwrap();
    let positions = first.positions().unwrap();
    assert_eq!(positions.len(), 3);
    drop(first);
    write_numbers(&topics, "restore", 3, 300..400).await;
    let table = table.with(BOUNDED.0, BOUNDED.1);
    // The checkpoint of an unbounded reader holds no end offsets. A bounded table fetches them when it is
    // opened.
    let unrestored = table.rows().await.unwrap();
    assert_eq!(unrestored, texts(0..400));
    for subtask in 0..2 {
        let mut reader = self::table("restore", &[])
            .reader(Subtask { index: subtask, parallelism: 2 }, Some(&positions))
            .await
            .unwrap();
        let own = reader.positions().unwrap().len();
        let expected = remaining_rows(&positions, &reader.positions().unwrap(), 400);
        assert!(own < 3);
        seen.extend(take(reader.as_mut(), expected).await.unwrap());
    }
    seen.sort();
    assert_eq!(seen, texts(0..400));
}

/// Counts the unread rows in the `own` partitions, given `count` rows spread over three partitions.
fn remaining_rows(all: &[SplitPosition], own: &[SplitPosition], count: i64) -> usize {
    let left = |position: &SplitPosition| {
        let at: serde_json::Value = serde_json::from_slice(&position.position).unwrap();
        let partition = at["partition"].as_i64().unwrap();
        (count - partition + 2) / 3 - at["next"].as_i64().unwrap()
    };
    let own: Vec<&str> = own.iter().map(|position| position.split.as_str()).collect();
    all.iter().filter(|position| own.contains(&position.split.as_str())).map(left).sum::<i64>() as usize
}

#[tokio::test]
async fn a_bounded_reader_keeps_its_end_offsets_across_restores() {
    let topics = numbers("ends", 1, 10).await;
    let table = table("ends", &[BOUNDED]);
    let mut reader = table.reader(ONLY_SUBTASK, None).await.unwrap();
    write_numbers(&topics, "ends", 1, 10..20).await;
    let positions = reader.positions().unwrap();
    assert_eq!(drain(reader.as_mut()).await.unwrap().len(), 10);
    let mut restored = table.reader(ONLY_SUBTASK, Some(&positions)).await.unwrap();
    assert_eq!(drain(restored.as_mut()).await.unwrap().len(), 10);
    let done = reader.positions().unwrap();
    let mut restored = table.reader(ONLY_SUBTASK, Some(&done)).await.unwrap();
    assert_eq!(drain(restored.as_mut()).await.unwrap().len(), 0);
}

#[tokio::test]
async fn the_startup_mode_sets_the_start_offsets() {
    let topics = numbers("startup", 2, 20).await;
    let bounded =
        |options: &[(&'static str, &'static str)]| table("startup", &[options, &[BOUNDED]].concat());
    let specific = bounded(&[
        ("scan.startup.mode", "specific-offsets"),
        ("scan.startup.specific-offsets", "partition:0,offset:8;partition:1,offset:9"),
    ]);
    assert_eq!(specific.rows().await.unwrap(), ["16", "18", "19"]);
    // A partition that is not listed is read from its beginning.
    let specific = specific.with("scan.startup.specific-offsets", "partition:0,offset:10");
    assert_eq!(specific.rows().await.unwrap(), texts((0..20).filter(|n| n % 2 == 1)));
    let time = topics.read("startup", 20).await.unwrap().iter().map(|record| record.timestamp).max().unwrap();
    let later = (time + 1).to_string();
    let timed = bounded(&[("scan.startup.mode", "timestamp")]);
    assert_eq!(timed.clone().with("scan.startup.timestamp-millis", "0").rows().await.unwrap().len(), 20);
    assert_eq!(timed.with("scan.startup.timestamp-millis", &later).rows().await.unwrap().len(), 0);
    let mut latest =
        table("startup", &[("scan.startup.mode", "latest-offset")]).reader(ONLY_SUBTASK, None).await.unwrap();
    write_numbers(&topics, "startup", 2, 20..22).await;
    let mut new = take(latest.as_mut(), 2).await.unwrap();
    new.sort();
    assert_eq!(new, ["20", "21"]);
    let stop = bounded(&[]).with("scan.bounded.mode", "specific-offsets");
    let stop = stop.with("scan.bounded.specific-offsets", "partition:0,offset:1;partition:1,offset:2");
    assert_eq!(stop.rows().await.unwrap(), ["0", "1", "3"]);
}

#[tokio::test]
async fn group_offsets_are_committed_and_resumed_from() {
    let topics = numbers("groups", 2, 10).await;
    let group = [("scan.startup.mode", "group-offsets"), ("properties.group.id", "readers")];
    let table = table("groups", &group);
    let error = table.reader(ONLY_SUBTASK, None).await.err().unwrap().to_string();
    assert!(error.contains("has committed no offset") && error.contains("auto.offset.reset"), "{error}");
    let table = table.with("properties.auto.offset.reset", "earliest");
    let mut reader = table.reader(ONLY_SUBTASK, None).await.unwrap();
    take(reader.as_mut(), 10).await.unwrap();
    let positions = reader.positions().unwrap();
    reader.checkpoint_completed(&positions).await.unwrap();
    let committed =
        topics.kafka.admin().list_consumer_group_offsets("readers", Default::default()).await.unwrap();
    let mut committed: Vec<_> =
        committed.into_iter().map(|(at, offset)| (at.partition, offset.unwrap().offset)).collect();
    committed.sort();
    assert_eq!(committed, [(0, Some(5)), (1, Some(5))]);
    write_numbers(&topics, "groups", 2, 10..13).await;
    assert_eq!(table.with(BOUNDED.0, BOUNDED.1).rows().await.unwrap(), ["10", "11", "12"]);
}

#[tokio::test]
async fn automatic_commits_need_no_checkpoint_and_end_at_the_stop_offset() {
    let topics = numbers("automatic", 1, 5).await;
    let table = table(
        "automatic",
        &[("properties.group.id", "automatic"), ("properties.enable.auto.commit", "true")],
    );
    let bounded = table.clone().with(BOUNDED.0, "specific-offsets");
    let bounded = bounded.with("scan.bounded.specific-offsets", "partition:0,offset:3");
    assert_eq!(bounded.rows().await.unwrap(), texts(0..3));
    let rest =
        table.with("scan.startup.mode", "group-offsets").with("properties.auto.commit.interval.ms", "50");
    let mut reader = rest.reader(ONLY_SUBTASK, None).await.unwrap();
    assert_eq!(take(reader.as_mut(), 2).await.unwrap(), texts(3..5));
    let committed = wait::until("the commit", async || {
        let offsets =
            topics.kafka.admin().list_consumer_group_offsets("automatic", Default::default()).await?;
        Ok(offsets.into_values().flatten().any(|found| found.offset == Some(5)))
    });
    committed.await.unwrap();
}

#[tokio::test]
async fn aborted_rows_are_not_read_and_do_not_keep_a_table_from_ending() {
    let topics = numbers("committed", 1, 2).await;
    for (n, commit) in [(2, true), (3, false), (4, true), (5, false)] {
        let value = format!("{{\"n\":{n}}}");
        let records = [(0, None, Some(value.as_str()))];
        topics.write_in_transaction("committed", "others", &records, commit).await.unwrap();
    }
    let table = table("committed", &[BOUNDED]);
    assert_eq!(table.rows().await.unwrap(), ["0", "1", "2", "4"]);
    let all = table.with("properties.isolation.level", "read_uncommitted");
    assert_eq!(all.rows().await.unwrap(), texts(0..6));
}

#[tokio::test]
async fn new_partitions_are_found_and_read_from_their_beginning() {
    let topics = numbers("grows", 1, 3).await;
    let options =
        [("scan.topic-partition-discovery.interval", "100 ms"), ("scan.startup.mode", "latest-offset")];
    let mut reader = table("grows", &options).reader(ONLY_SUBTASK, None).await.unwrap();
    let topics = topics.grow("grows", 2, Kafka::shared()).await.unwrap();
    let mut begun = Vec::new();
    // Write a record before the reader has discovered the new partition.
    let record = [(1, None, Some("{\"n\":7}"))];
    topics.write("grows", &record).await.unwrap();
    loop {
        match next(reader.as_mut()).await.unwrap().unwrap() {
            SourceEvent::Begin { split, name } => begun.push((split, name)),
            SourceEvent::Rows { split, batch } => {
                assert_eq!((split, rows(&batch)), (1, vec!["7".to_owned()]));
                break;
            }
            SourceEvent::Idle { .. } => {}
            SourceEvent::End { .. } | SourceEvent::Snapshot { .. } => panic!("unexpected event"),
        }
    }
    assert_eq!(begun, [(0, "grows-0".to_owned()), (1, "grows-1".to_owned())]);
    assert_eq!(reader.positions().unwrap().len(), 2);
}

#[tokio::test]
async fn a_topic_pattern_selects_matching_topics() {
    numbers("pattern.a", 1, 1).await;
    numbers("pattern.b", 1, 2).await;
    numbers("no-pattern.a", 1, 3).await;
    let table = table("unused", &[BOUNDED, ("topic-pattern", "pattern\\.[a-z]")]);
    let mut table = table;
    table.descriptor.options.remove("topic");
    assert_eq!(table.rows().await.unwrap(), ["0", "0", "1"]);
}

#[tokio::test]
async fn next_is_cancel_safe() {
    numbers("dropped", 2, 500).await;
    let mut reader = table("dropped", &[BOUNDED]).reader(ONLY_SUBTASK, None).await.unwrap();
    let mut all = Vec::new();
    let mut timeout_us = 1;
    loop {
        // Start with a timeout so short that the future is dropped before it completes.
        match tokio::time::timeout(std::time::Duration::from_micros(timeout_us), reader.next()).await {
            Err(_) => timeout_us = (timeout_us * 2).min(1_000_000),
            Ok(event) => match event.unwrap() {
                Some(SourceEvent::Rows { batch, .. }) => all.extend(rows(&batch)),
                Some(_) => {}
                None => break,
            },
        }
    }
    all.sort();
    assert_eq!(all, texts(0..500));
}

#[tokio::test]
async fn a_sasl_listener_requires_the_right_password() {
    numbers("login", 1, 3).await;
    let jaas = |password: &str| {
        format!(
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password=\"{password}\";"
        )
    };
    let table = Table::new(&Kafka::shared().sasl, "login", &["n INT"], &[BOUNDED])
        .with("properties.security.protocol", "SASL_PLAINTEXT")
        .with("properties.sasl.mechanism", "PLAIN");
    assert_eq!(
        table.clone().with("properties.sasl.jaas.config", &jaas("alice-secret")).rows().await.unwrap().len(),
        3
    );
    let error = table.with("properties.sasl.jaas.config", &jaas("wrong")).rows().await.unwrap_err();
    assert!(error.to_string().contains("properties.sasl"), "{}", error.chain());
}

#[tokio::test]
async fn only_a_reader_that_has_caught_up_waits_for_its_fetch_interval() {
    let topics = numbers("gathered", 1, 1).await;
    write_numbers(&topics, "gathered", 1, 1..2).await;
    let table = table("gathered", &[("properties.max.partition.fetch.bytes", "1")]);
    let mut reader = table.reader(ONLY_SUBTASK, None).await.unwrap();
    reader.set_fetch_interval(FetchInterval::new(Duration::from_secs(1 << 25)).unwrap());
    take(reader.as_mut(), 2).await.unwrap();
    assert!(reader.has_caught_up());
    write_numbers(&topics, "gathered", 1, 2..3).await;
    assert!(tokio::time::timeout(Duration::from_millis(200), reader.next()).await.is_err());
}

#[tokio::test]
async fn a_partition_whose_records_wait_is_not_idle() {
    let topics = numbers("waiting", 3, 2).await;
    write_numbers(&topics, "waiting", 2, 2..4).await;
    let table = table("waiting", &[("properties.fetch.max.bytes", "1")]);
    let mut reader = table.reader(ONLY_SUBTASK, None).await.unwrap();
    take(reader.as_mut(), 1).await.unwrap();
    assert_eq!([0, 1, 2].map(|split| reader.may_be_idle(split, Duration::ZERO)), [false, false, true]);
    assert!(!reader.may_be_idle(2, Duration::from_secs(3600)), "no fetch has found it empty for that long");
}

#[tokio::test]
async fn a_restore_notices_a_recreated_topic() {
    let topics = numbers("replaced", 1, 5).await;
    let mut reader = table("replaced", &[]).reader(ONLY_SUBTASK, None).await.unwrap();
    take(reader.as_mut(), 5).await.unwrap();
    let positions = reader.positions().unwrap();
    drop(reader);
    topics.delete("replaced").await.unwrap();
    numbers("replaced", 1, 9).await;
    let error = table("replaced", &[]).reader(ONLY_SUBTASK, Some(&positions)).await.err().unwrap();
    assert!(error.to_string().contains("was recreated after the checkpoint"), "{error}");
    for (option, first) in
        [(("properties.auto.offset.reset", "earliest"), "0"), (("on-data-loss", "warn"), "5")]
    {
        let mut reader = table("replaced", &[option]).reader(ONLY_SUBTASK, Some(&positions)).await.unwrap();
        assert_eq!(take(reader.as_mut(), 1).await.unwrap()[0], first);
        table("replaced", &[]).reader(ONLY_SUBTASK, Some(&reader.positions().unwrap())).await.unwrap();
    }
}

#[tokio::test]
async fn one_unreadable_partition_fails_a_reader_whose_others_have_records() {
    let topics = numbers("staying", 1, 1).await;
    numbers("leaving", 1, 1).await;
    let table = table("staying;leaving", &[("properties.default.api.timeout.ms", "2000")]);
    let mut reader = table.reader(ONLY_SUBTASK, None).await.unwrap();
    take(reader.as_mut(), 2).await.unwrap();
    topics.delete("leaving").await.unwrap();
    let reading = async {
        loop {
            write_numbers(&topics, "staying", 1, 0..1).await;
            if let Err(error) = take(reader.as_mut(), 1).await {
                return error;
            }
        }
    };
    let error = tokio::time::timeout(Duration::from_secs(30), reading).await.unwrap();
    assert!(format!("{error:?}").contains("`leaving`"), "{error:?}");
}

#[tokio::test]
async fn a_recreated_topic_is_not_read_from_the_old_offset() {
    for reset in ["none", "earliest"] {
        let topic = format!("recreated-{reset}");
        let topics = numbers(&topic, 1, 1).await;
        for n in 1..6 {
            write_numbers(&topics, &topic, 1, n..n + 1).await;
        }
        // With one record in each fetch, backpressure stops the fetches until the new topic is longer.
        let table =
            table(&topic, &[("properties.fetch.max.bytes", "1"), ("properties.auto.offset.reset", reset)]);
        let mut reader = table.reader(ONLY_SUBTASK, None).await.unwrap();
        take(reader.as_mut(), 1).await.unwrap();
        topics.delete(&topic).await.unwrap();
        numbers(&topic, 1, 20).await;
        let rows = take(reader.as_mut(), 10).await;
        match reset {
            "none" => assert!(rows.unwrap_err().to_string().contains("was recreated while it was read")),
            _ => assert!(rows.unwrap().iter().any(|row| row == "0")),
        }
    }
}
