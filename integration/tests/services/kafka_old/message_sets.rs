//! Reads the message formats 0 and 1, into which the broker converts and compresses what the sink writes.

use krafka::admin::{CreateTopicsOptions, NewTopic};

use super::KAFKA_2_5;
use crate::kafka::{
    sink::{batch, schema},
    table::{ONLY_SUBTASK, Table, take},
};

async fn write(topic: &str, rows: &[(i32, &str)]) {
    let options = [("properties.enable.idempotence", "false")];
    let table = Table::new(&KAFKA_2_5.bootstrap, topic, &["id INT", "name STRING"], &options);
    let mut writer = table.writer(schema(), 0).await.unwrap();
    writer.write(batch(rows, None)).await.unwrap();
    writer.finish().await.unwrap();
}

#[tokio::test]
async fn old_formats_are_read_with_every_codec_and_beside_new_ones() {
    let admin = KAFKA_2_5.topics().await.unwrap().kafka.admin();
    let columns = ["id INT", "at BIGINT <- offset", "kind STRING <- timestamp-type"];
    // More than one block of each codec.
    let long = "ab".repeat(50_000);
    for (version, kind) in [("0.9.0", "NoTimestampType"), ("0.10.2", "CreateTime"), ("2.5", "CreateTime")] {
        for codec in ["uncompressed", "gzip", "snappy", "lz4"] {
            let topic = format!("format-{version}-{codec}");
            let new = NewTopic::new(&topic, 1, 1).unwrap().with_config("message.format.version", version);
            let new = new.with_config("compression.type", codec);
            let created = admin.create_topics([new], CreateTopicsOptions::default()).await.unwrap();
            assert!(created.values().all(Result::is_ok), "{created:?}");
            write(&topic, &[(0, "a"), (1, long.as_str()), (2, "c")]).await;
            let table = Table::new(&KAFKA_2_5.bootstrap, &topic, &columns, &[])
                .with("scan.startup.mode", "specific-offsets")
                .with("scan.startup.specific-offsets", "partition:0,offset:1");
            let mut reader = table.reader(ONLY_SUBTASK, None).await.unwrap();
            let mut rows = take(reader.as_mut(), 2).await.unwrap();
            write(&topic, &[(3, "d"), (4, "e")]).await;
            rows.extend(take(reader.as_mut(), 2).await.unwrap());
            assert_eq!(rows, [1, 2, 3, 4].map(|id| format!("{id},{id},{kind}")), "{topic}");
        }
    }
    let topics = "format-0.9.0-lz4;format-0.10.2-gzip;format-2.5-gzip";
    let all = Table::new(&KAFKA_2_5.bootstrap, topics, &columns, &[("scan.bounded.mode", "latest-offset")]);
    assert_eq!(all.rows().await.unwrap().len(), 15);
}
