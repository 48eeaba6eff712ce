//! Tests TLS with Java's key stores, against a broker that demands a client certificate.

use std::process::Command;

use thalweg_integration::kafka::Kafka;

use super::table::Table;

/// Both sides use one certificate, which does not name the broker's address.
const KEYTOOL: [&str; 4] = [
    "-genkeypair -alias a -keyalg EC -dname CN=other -ext san=dns:other.invalid -keystore own.p12",
    "-exportcert -alias a -keystore own.p12 -file own.der",
    "-importcert -noprompt -alias a -file own.der -storetype JKS -keystore trusted.jks",
    "-genkeypair -alias a -keyalg EC -dname CN=stranger -keystore stranger.p12",
];

#[tokio::test]
async fn the_host_check_can_be_turned_off_but_not_that_of_the_authority() {
    let folder = tempfile::tempdir().unwrap();
    for arguments in KEYTOOL {
        let mut keytool = Command::new("keytool");
        keytool.args(arguments.split(' ')).args(["-storepass", "changeit"]).current_dir(folder.path());
        let output = keytool.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let path = |name: &str| folder.path().join(name).display().to_string();
    let stores = [
        ("ssl.keystore.location", path("own.p12")),
        ("ssl.keystore.type", "PKCS12".to_owned()),
        ("ssl.keystore.password", "changeit".to_owned()),
        ("ssl.truststore.location", path("trusted.jks")),
        ("ssl.truststore.password", "changeit".to_owned()),
    ];
    let lines: Vec<String> = stores.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let mut properties = vec![
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
        "ssl.client.auth=required",
    ];
    properties.extend(lines.iter().map(String::as_str));
    let kafka = Kafka::start(&properties).unwrap();
    let topics = kafka.topics().await.unwrap();
    topics.create("t", 1).await.unwrap();
    topics.write("t", &[(0, None, Some(r#"{"n":1}"#))]).await.unwrap();

    let options = [("scan.bounded.mode", "latest-offset"), ("properties.security.protocol", "SSL")];
    let mut table = Table::new(&kafka.sasl, "t", &["n INT"], &options);
    for (name, value) in &stores {
        table = table.with(&format!("properties.{name}"), value);
    }
    let error = table.rows().await.unwrap_err().chain();
    assert!(error.contains("not valid for name"), "{error}");
    let table = table.with("properties.ssl.endpoint.identification.algorithm", "");
    assert_eq!(table.rows().await.unwrap(), ["1"]);
    assert!(table.with("properties.ssl.truststore.location", &path("stranger.p12")).rows().await.is_err());
}
