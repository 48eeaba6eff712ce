//! Tests SASL with a broker that knows only the first version of `SaslAuthenticate`.

use super::KAFKA_2_0;
use crate::kafka::{
    sink::{batch, schema},
    table::Table,
};

fn table(topic: &str) -> Table {
    Table::new(&KAFKA_2_0.sasl, topic, &["id INT", "name STRING"], &[("scan.bounded.mode", "latest-offset")])
}

#[tokio::test]
async fn only_the_right_password_logs_in() {
    for mechanism in ["PLAIN", "SCRAM-SHA-256"] {
        let table = table(mechanism)
            .with("properties.security.protocol", "SASL_PLAINTEXT")
            .with("properties.sasl.mechanism", mechanism)
            .with("properties.sasl.username", "alice")
            .with("properties.sasl.password", "alice-secret");
        let mut writer = table.writer(schema(), 0).await.unwrap();
        writer.write(batch(&[(1, "a")], None)).await.unwrap();
        writer.finish().await.unwrap();
        assert_eq!(table.rows().await.unwrap(), ["1,a"]);
        let error = table.with("properties.sasl.password", "wrong").rows().await.unwrap_err().chain();
        assert!(error.contains("the password was refused"), "{error}");
    }
}

#[tokio::test]
async fn a_missing_login_is_not_called_an_outage() {
    let table = table("anonymous").with("properties.default.api.timeout.ms", "3000");
    let error = table.rows().await.unwrap_err().chain();
    assert!(error.contains("`properties.security.protocol`"), "{error}");
}
