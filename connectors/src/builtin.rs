//! The connectors that come with the engine.

use std::sync::Arc;

use thalweg_connector_core::{ConnectorList, ConnectorRegistry, ConnectorsConfig, Entry, error::Result};

/// Includes a connector if its Cargo feature is on.
macro_rules! with_feature {
    ($feature:literal, $connector:path) => {{
        #[cfg(feature = $feature)]
        let entry = Entry::Included(&$connector);
        #[cfg(not(feature = $feature))]
        let entry = Entry::Excluded { feature: $feature };
        entry
    }};
}

/// Every value of the `connector` option.
pub const CONNECTORS: ConnectorList = ConnectorList(&[
    ("filesystem", Entry::Included(&thalweg_files::FilesystemConnector)),
    ("kafka", with_feature!("kafka", thalweg_kafka::KafkaConnector)),
    ("upsert-kafka", with_feature!("kafka", thalweg_kafka::KafkaConnector)),
    ("jdbc", with_feature!("jdbc", thalweg_jdbc::JdbcConnector)),
    ("datagen", Entry::Included(&thalweg_synthetic::DatagenConnector)),
    ("nexmark", Entry::Included(&thalweg_synthetic::NexmarkConnector)),
    ("print", Entry::Included(&thalweg_synthetic::PrintConnector)),
    ("blackhole", Entry::Included(&thalweg_synthetic::BlackholeConnector)),
]);

/// Creates a process's registry of the [`CONNECTORS`].
pub fn registry(config: ConnectorsConfig) -> Result<Arc<ConnectorRegistry>> {
    ConnectorRegistry::new(CONNECTORS, config)
}
