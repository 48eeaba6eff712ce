//! Tests the Kafka connectors against the releases that Hadoop sites run.

mod logins;
mod commits;
mod message_sets;

use std::sync::LazyLock;

use thalweg_integration::kafka::Kafka;

static KAFKA_2_0: LazyLock<Kafka> = LazyLock::new(|| Kafka::start_old("2.0.1").unwrap());
static KAFKA_2_5: LazyLock<Kafka> = LazyLock::new(|| Kafka::start_old("2.5.1").unwrap());
static KAFKA_3_4: LazyLock<Kafka> = LazyLock::new(|| Kafka::start_old("3.4.1").unwrap());
