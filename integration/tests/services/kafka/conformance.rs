//! Runs the tests of guarantees against topics. A record has no columns to keep, and the tests of sources need
//! a table that is not a changelog.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use krafka::consumer::IsolationLevel;
use serde_json::Value;
use thalweg_integration::{
    conformance::{Capability, Subject},
    kafka::Kafka,
};

#[derive(Debug, PartialEq)]
enum Topics {
    AtLeastOnce,
    ExactlyOnce,
    Upsert,
}

#[async_trait]
impl Subject for Topics {
    async fn create(&self, name: &str) -> Result<String> {
        let topic = format!("{name}_{self:?}");
        Kafka::shared().topics().await?.create(&topic, 2).await?;
        let plain = "'connector' = 'kafka', 'scan.startup.mode' = 'earliest-offset'";
        let connector = match self {
            Self::AtLeastOnce => plain.to_owned(),
            Self::ExactlyOnce => format!(
                "{plain}, 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '{topic}'"
            ),
            Self::Upsert => "'connector' = 'upsert-kafka', 'key.format' = 'json'".to_owned(),
        };
        Ok(format!(
            "{connector}, 'topic' = '{topic}', 'properties.bootstrap.servers' = '{}', 'value.format' = 'json',
             'scan.bounded.mode' = 'latest-offset'",
            Kafka::shared().bootstrap
        ))
    }

    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>> {
        let topic = format!("{name}_{self:?}");
        let records = Kafka::shared().topics().await?.read_all(&topic, IsolationLevel::ReadCommitted).await?;
        let mut latest = BTreeMap::new();
        for (number, record) in records.iter().enumerate() {
            latest.insert(record.key_str().map_or(number.to_string(), str::to_owned), record.value_str());
        }
        let mut rows = Vec::new();
        for value in latest.into_values().flatten() {
            let row: Value = serde_json::from_str(value)?;
            rows.push((row["id"].as_i64().context("no id")?, row["txt"].as_str().map(str::to_owned)));
        }
        Ok(rows)
    }

    fn can(&self, capability: Capability) -> bool {
        capability == Capability::EmptyStrings || (capability == Capability::Upsert && *self == Self::Upsert)
    }
}

mod at_least_once {
    thalweg_integration::conformance_tests!(super::Topics::AtLeastOnce; sources sinks);
}

mod exactly_once {
    thalweg_integration::conformance_tests!(super::Topics::ExactlyOnce; sinks);
}

mod upsert {
    thalweg_integration::conformance_tests!(super::Topics::Upsert; sinks);
}
