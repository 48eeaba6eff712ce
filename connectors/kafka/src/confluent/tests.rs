//! Tests the format on bytes spelled out from Avro's specification, with a registry that gives scripted answers.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use arrow::{array::RecordBatch, datatypes::SchemaRef, util::display::array_value_to_string};
use parking_lot::Mutex;
use proptest::prelude::*;
use serde_json::{Value, json};
use thalweg_connector_core::{error::Result, options::TableOptions};
use thalweg_formats::record::DecodeRecords as _;
use thalweg_graph::{FailureKind, table::Column};
use thalweg_plan::sql_type;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

use super::{mapping::derive_schema, *};

/// Answers requests with `answers` in order, and then repeats the last.
struct ScriptedRegistry {
    address: SocketAddr,
    url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl ScriptedRegistry {
    async fn start(answers: Vec<(u16, Value)>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        tokio::spawn(async move {
            for (status, body) in answers.iter().chain(std::iter::repeat(answers.last().unwrap())) {
                let (mut socket, mut head) =
                    (BufReader::new(listener.accept().await.unwrap().0), String::new());
                while socket.read_line(&mut head).await.unwrap() > 2 {}
                let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
                let mut sent = vec![0; length.map_or(0, |length| length.parse().unwrap())];
                socket.read_exact(&mut sent).await.unwrap();
                seen.lock().push(head);
                let answer = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}");
                socket.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        Self { address, url: format!("http://{address}/api/"), requests }
    }

    fn client(&self, options: &[(&str, &str)]) -> Arc<Registry> {
        let options = parse(&[&[("url", self.url.as_str())], options].concat()).unwrap();
        Arc::new(Registry::new(options, Duration::from_millis(900)).unwrap())
    }
}

fn parse(options: &[(&str, &str)]) -> Result<ConfluentOptions> {
    let named = |(name, value): &(&str, &str)| (format!("avro-confluent.{name}"), (*value).to_owned());
    ConfluentOptions::of(NAME, TableOptions(&options.iter().map(named).collect::<BTreeMap<_, _>>()))
}

fn columns(declared: &[&str]) -> SchemaRef {
    let column = |declared: &&str| {
        let (name, data_type) = declared.split_once(' ').unwrap();
        let required = data_type.strip_suffix(" NOT NULL");
        Column {
            name: name.into(),
            data_type: required.unwrap_or(data_type).into(),
            nullable: required.is_none(),
        }
    };
    Arc::new(sql_type::schema(&declared.iter().map(column).collect::<Vec<_>>()).unwrap())
}

fn record(fields: Value) -> Value {
    json!({"type": "record", "name": "r", "namespace": "n", "fields": fields})
}

fn found(schema: &Value) -> (u16, Value) {
    (200, json!({"schema": schema.to_string()}))
}

fn framed(id: u8, datum: &[u8]) -> Vec<u8> {
    [&[0, 0, 0, 0, id], datum].concat()
}

async fn decoder(registry: Arc<Registry>, declared: &[&str], records: &[&[u8]]) -> ConfluentRecords {
    registry.load(records).await.unwrap();
    ConfluentRecords::new(registry, &columns(declared), &Vec::from_iter(0..declared.len()))
}

async fn decode(
    registry: Arc<Registry>,
    declared: &[&str],
    records: &[Vec<u8>],
) -> Result<RecordBatch, String> {
    let records: Vec<&[u8]> = records.iter().map(Vec::as_slice).collect();
    decoder(registry, declared, &records).await.decode(&records).map(|decoded| decoded.rows)
}

fn texts(rows: &RecordBatch) -> Vec<String> {
    let cells = |row| rows.columns().iter().map(move |column| array_value_to_string(column, row).unwrap());
    (0..rows.num_rows()).map(|row| cells(row).collect::<Vec<_>>().join("|")).collect()
}

const ALL_TYPES: [&str; 11] = [
    "b BOOLEAN",
    "i TINYINT",
    "f FLOAT",
    "e STRING",
    "x BYTES",
    "d DECIMAL(6, 2)",
    "day DATE",
    "t TIME(3)",
    "ts TIMESTAMP(3)",
    "a ARRAY<ROW<n BIGINT>>",
    "m MAP<STRING, INT>",
];

fn all_types() -> (Value, Vec<u8>) {
    let nested =
        json!({"type": "record", "name": "item", "fields": [{"name": "n", "type": ["long", "null"]}]});
    let fields: [(&str, Value, &[u8]); 11] = [
        ("b", json!("boolean"), &[1]),
        ("i", json!("int"), &[127]),
        ("f", json!("float"), &[0, 0, 0xc0, 0x3f]),
        ("e", json!({"type": "enum", "name": "e", "symbols": ["A", "B"]}), &[2]),
        ("x", json!({"type": "fixed", "name": "x", "size": 2}), &[0xca, 0xfe]),
        (
            "d",
            json!({"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}),
            &[4, 0xff, 0x7f],
        ),
        ("day", json!({"type": "int", "logicalType": "date"}), &[1]),
        ("t", json!({"type": "long", "logicalType": "time-micros"}), &[0xd0, 0x0f]),
        ("ts", json!({"type": "long", "logicalType": "timestamp-micros"}), &[0xcf, 0x0f]),
        ("a", json!({"type": "array", "items": nested}), &[4, 0, 6, 2, 0]),
        ("m", json!(["null", {"type": "map", "values": "int"}]), &[2, 2, 2, b'k', 8, 0]),
    ];
    let described = fields.iter().map(|(name, kind, _)| json!({"name": name, "type": kind})).collect();
    (record(described), framed(1, &fields.map(|(.., bytes)| bytes).concat()))
}

#[tokio::test]
async fn every_type_is_read_and_written_as_avro_specifies() {
    let (schema, bytes) = all_types();
    let registry = ScriptedRegistry::start(vec![found(&schema), (200, json!({"id": 1}))]).await;
    let rows = decode(registry.client(&[]), &ALL_TYPES, std::slice::from_ref(&bytes)).await.unwrap();
    let expected =
        "true|-64|1.5|B|cafe|-1.29|1969-12-31|00:00:00.001|1969-12-31T23:59:59.999|[{n: 3}, {n: }]|{k: 4}";
    assert_eq!(texts(&rows), [expected]);
    let client = registry.client(&[("schema", &schema.to_string())]);
    let mut encoder = register(&client, "a/b-value", &columns(&ALL_TYPES)).await.unwrap();
    assert_eq!(encoder.encode(&rows, None).unwrap(), [bytes]);
    assert!(registry.requests.lock()[1].starts_with("POST /api/subjects/a%2Fb-value/versions "));
}

#[tokio::test]
async fn a_conflict_with_another_subtask_is_retried() {
    let exists = json!({"message": "An artifact with ID 's' in group 'null' already exists."});
    let registry = ScriptedRegistry::start(vec![(409, exists), (200, json!({"id": 7}))]).await;
    assert_eq!(registry.client(&[]).register("s", "\"int\"").await.unwrap(), 7);
}

#[tokio::test]
async fn a_schema_is_only_looked_up_if_it_may_not_be_registered() {
    let registry =
        ScriptedRegistry::start(vec![(200, json!({"id": 7})), (404, json!({"error_code": 40403}))]).await;
    let client = registry.client(&[("properties.auto.register.schemas", "false")]);
    assert_eq!(client.register("s", "\"int\"").await.unwrap(), 7);
    let error = client.register("s", "\"long\"").await.unwrap_err().to_string();
    assert!(error.contains("lacks the table's schema"), "{error}");
}

#[tokio::test]
async fn a_registry_that_lacks_a_call_is_not_retried() {
    for status in [404, 405, 415, 501] {
        let registry = ScriptedRegistry::start(vec![(status, json!({}))]).await;
        let error = registry.client(&[]).register("s", "\"int\"").await.unwrap_err();
        assert!(
            error.kind() == FailureKind::Deterministic && error.to_string().contains("upgrade"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn records_of_many_schemas_keep_their_order_and_get_defaults() {
    let list =
        json!({"type": "record", "name": "list", "fields": [{"name": "next", "type": ["null", "list"]}]});
    let old = record(
        json!([{"name": "gone", "type": list}, {"name": "ID", "type": "int"}, {"name": "who", "type": "string"}]),
    );
    let new = record(json!([
        {"name": "name", "type": "string", "aliases": ["who"]},
        {"name": "id", "type": "long"},
        {"name": "tier", "type": "string", "default": "free"},
    ]));
    let records =
        [framed(2, &[2, b'a', 2, 2, b'x']), framed(1, &[2, 2, 0, 4, 2, b'b']), framed(2, &[0, 6, 0])];
    let declared = ["id BIGINT NOT NULL", "name STRING", "tier STRING"];
    for (options, of_old) in [(&[][..], "2||"), (&[("schema", new.to_string().as_str())], "2|b|free")] {
        let registry = ScriptedRegistry::start(vec![found(&old), found(&json!(["null", new]))]).await;
        let mut records = records.clone();
        // Flink's schema may be a union of null and the record.
        [0, 2].into_iter().for_each(|index| records[index].insert(5, 2));
        let rows = decode(registry.client(options), &declared, &records).await.unwrap();
        assert_eq!(texts(&rows), ["1|a|x", of_old, "3||"]);
        assert_eq!(registry.requests.lock().len(), 2);
    }
}

#[tokio::test]
async fn a_time_of_debezium_has_the_unit_of_its_name() {
    let field = |name: &str, kind: &str| json!({"name": name, "type": {"type": "long", "connect.name": format!("io.debezium.time.{kind}")}});
    let fields = [
        field("a", "MicroTimestamp"),
        field("b", "Timestamp"),
        field("c", "MicroTime"),
        field("n", "NanoTime"),
    ];
    let registry = ScriptedRegistry::start(vec![found(&record(json!(fields)))]).await;
    let declared = ["a TIMESTAMP(3)", "b TIMESTAMP(6)", "c TIME(3)", "n BIGINT"];
    let two_thousand = [0xA0, 0x1F];
    let rows = decode(registry.client(&[]), &declared, &[framed(1, &two_thousand.repeat(4))]).await;
    assert_eq!(texts(&rows.unwrap()), ["1970-01-01T00:00:00.002|1970-01-01T00:00:02|00:00:00.002|2000"]);
}

#[tokio::test]
async fn a_schema_may_refer_to_other_subjects_or_be_no_record() {
    let mut outer = found(&record(json!([{"name": "kind", "type": "n.kind"}])));
    outer.1["references"] = json!([{"name": "n.kind", "subject": "kinds", "version": 3}]);
    let kind = json!({"type": "enum", "name": "kind", "namespace": "n", "symbols": ["A", "B"]});
    let registry = ScriptedRegistry::start(vec![outer, found(&kind), found(&json!("string"))]).await;
    let rows =
        decode(registry.client(&[]), &["kind STRING"], &[framed(1, &[2]), framed(2, &[2, b'C'])]).await;
    assert_eq!(texts(&rows.unwrap()), ["B", "C"]);
    assert!(registry.requests.lock()[1].starts_with("GET /api/subjects/kinds/versions/3 "));
}

#[tokio::test]
async fn a_malformed_record_is_given_its_reason() {
    let schema = found(&record(json!([{"name": "n", "type": ["null", "long", "string"]}])));
    let unknown = (404, json!({"error_code": 40403}));
    let protobuf = (200, json!({"schema": "syntax", "schemaType": "PROTOBUF"}));
    for (answer, declared, bytes, reason) in [
        (&schema, "n INT", b"{}".to_vec(), "the byte 0x7b instead of the magic byte"),
        (&schema, "n INT", vec![0, 0], "too few for the id"),
        (&unknown, "n INT", framed(9, &[]), "has no schema with its id 9"),
        (&protobuf, "n INT", framed(1, &[]), "its type is PROTOBUF"),
        (&schema, "n INT", framed(1, &[2]), "ends too early"),
        (&schema, "n INT", framed(1, &[0, 0]), "1 bytes more than its schema 1"),
        (&schema, "n INT", framed(1, &[6]), "the index 3"),
        (
            &schema,
            "n INT",
            framed(1, &[4, 0]),
            "field `n` has the type `string`, which cannot be read as INT",
        ),
        (
            &schema,
            "n DATE",
            framed(1, &[0]),
            "its schema 1 does not fit the table: field `n` has the type `long`",
        ),
        (&schema, "n TINYINT", framed(1, &[2, 0x80, 2]), "column `n` does not fit TINYINT"),
        (&schema, "n STRING", framed(1, &[4, 2, 0xff]), "column `n` is not UTF-8"),
        (&schema, "n INT NOT NULL", framed(1, &[0]), "null for column `n`, which is NOT NULL"),
        (&schema, "other INT", framed(1, &[0]), "none of the table's columns"),
    ] {
        let registry = ScriptedRegistry::start(vec![answer.clone()]).await;
        let error = decode(registry.client(&[]), &[declared], &[bytes]).await.unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[tokio::test]
async fn a_registry_that_fails_is_retried_and_makes_no_record_malformed() {
    let (bytes, down) = (framed(1, &[2]), (503, json!({})));
    let registry = ScriptedRegistry::start(vec![down.clone(), found(&json!("int"))]).await;
    let rows = decode(registry.client(&[]), &["n INT"], std::slice::from_ref(&bytes)).await;
    assert_eq!(texts(&rows.unwrap()), ["1"]);
    for (answer, kind, text) in [
        (down, FailureKind::Unreachable, "cannot reach the schema registry"),
        ((404, json!({"error_code": 404})), FailureKind::Deterministic, "check that `avro-confluent.url`"),
        ((200, json!("a web page")), FailureKind::Deterministic, "check that `avro-confluent.url`"),
        (
            (401, json!({"message": "who?"})),
            FailureKind::Deterministic,
            "who?; check `avro-confluent.basic-auth",
        ),
    ] {
        let error =
            ScriptedRegistry::start(vec![answer]).await.client(&[]).load(&[&bytes]).await.unwrap_err();
        assert!(error.kind() == kind && error.to_string().contains(text), "{error}");
    }
}

#[tokio::test]
async fn logins_are_sent_and_never_shown() {
    let registry = ScriptedRegistry::start(vec![(403, json!({}))]).await;
    let with_login = registry.url.replace("//", "//ada:hunter2@");
    for (option, header) in [
        (("basic-auth.user-info", "ada:hunter2"), "Basic YWRhOmh1bnRlcjI="),
        (("url", with_login.as_str()), "Basic YWRhOmh1bnRlcjI="),
        (("bearer-auth.token", "hunter2"), "Bearer hunter2"),
    ] {
        let error = registry.client(&[option]).load(&[&framed(1, &[])]).await.unwrap_err();
        assert!(!error.chain().contains("hunter2"), "{error}");
        assert!(registry.requests.lock().pop().unwrap().contains(&format!("authorization: {header}\r\n")));
    }
}

#[tokio::test]
async fn the_next_url_is_tried_when_one_fails() {
    let down = ScriptedRegistry::start(vec![(500, json!({}))]).await;
    let up = ScriptedRegistry::start(vec![found(&json!("int"))]).await;
    let client = up.client(&[("url", &format!("{}, {}", down.url, up.url))]);
    assert_eq!(texts(&decode(client, &["n INT"], &[framed(1, &[2])]).await.unwrap()), ["1"]);
}

#[tokio::test]
async fn tls_checks_the_certificates_of_both_sides() {
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, identity.cert.pem() + &identity.signing_key.serialize_pem()).unwrap();
    let provider = Arc::new(thalweg_net::tls::provider());
    let mut roots = rustls::RootCertStore::empty();
    roots.add(identity.cert.der().clone()).unwrap();
    let clients =
        rustls::server::WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
    let config = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.unwrap().with_client_cert_verifier(clients.build().unwrap());
    let config = config.with_single_cert(vec![identity.cert.der().clone()], key).unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let registry = ScriptedRegistry::start(vec![found(&json!("int"))]).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, behind) = (format!("https://{}", proxy.local_addr().unwrap()), registry.address);
    tokio::spawn(async move {
        loop {
            if let Ok(mut secured) = acceptor.accept(proxy.accept().await.unwrap().0).await {
                let mut plain = tokio::net::TcpStream::connect(behind).await.unwrap();
                _ = tokio::io::copy_bidirectional(&mut secured, &mut plain).await;
            }
        }
    });
    let (path, bytes) = (file.path().to_str().unwrap(), framed(1, &[2]));
    let options = [("url", url.as_str()), ("ssl.truststore.location", path), ("ssl.keystore.location", path)];
    let error = registry.client(&options[..1]).load(&[&bytes]).await.unwrap_err();
    assert!(
        error.kind() == FailureKind::Deterministic && error.to_string().contains("truststore"),
        "{error}"
    );
    assert!(registry.client(&options[..2]).load(&[&bytes]).await.is_err());
    registry.client(&options).load(&[&bytes]).await.unwrap();
}

#[test]
fn the_derived_schema_has_flinks_names_and_defaults() {
    let derived =
        derive_schema(columns(&["id INT NOT NULL", "r ROW<t TIMESTAMP(3) NOT NULL>"]).fields()).unwrap();
    let namespace = "org.apache.flink.avro.generated";
    let time = json!({"name": "t", "type": {"type": "long", "logicalType": "timestamp-millis"}});
    let nested = json!({"type": "record", "name": "record_r", "namespace": namespace, "fields": [time]});
    let fields =
        json!([{"name": "id", "type": "int"}, {"name": "r", "type": ["null", nested], "default": null}]);
    let expected = json!({"type": "record", "name": "record", "namespace": namespace, "fields": fields});
    assert_eq!(serde_json::from_str::<Value>(&derived).unwrap(), expected);
}

#[test]
fn a_table_that_cannot_be_written_is_refused() {
    let schema = record(json!([{"name": "n", "type": "int"}, {"name": "s", "type": "string"}])).to_string();
    let (derived, given) = ([("url", "http://r")], [("url", "http://r"), ("schema", &schema)]);
    for (options, declared, reason) in [
        (&derived[..], &["né INT"][..], "column `né` has a name that Avro does not allow"),
        (&derived, &["m MAP<INT, INT>"], "for which Avro has no type"),
        (&given, &["n BIGINT", "s STRING"], "column `n` is BIGINT, which cannot be written as `int`"),
        (&given, &["n INT"], "field `s` has no column"),
        (&given, &["n INT", "s STRING", "x INT"], "no field for column `x`"),
    ] {
        let error = check_writable(&parse(options).unwrap(), &columns(declared)).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn invalid_options_are_named() {
    for (option, reason) in [
        (("url", "registry:8081"), "must be URLs"),
        (("schema", "{\"type\": \"recrod\"}"), "type `recrod` is not defined"),
        (("basic-auth.credentials-source", "USER_INFO"), "needs `avro-confluent.basic-auth.user-info`"),
        (("basic-auth.credentials-source", "SASL_INHERIT"), "use `USER_INFO`"),
        (("basic-auth.user-info", "ada"), "must be `user:password`"),
    ] {
        let error = parse(&[("url", "http://r"), option]).err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
    assert!(parse(&[]).is_err() && parse(&[("schema-registry.url", "http://r")]).is_ok());
}

#[tokio::test]
async fn damaged_records_never_panic() {
    let (schema, bytes) = all_types();
    let registry = ScriptedRegistry::start(vec![found(&schema)]).await;
    let reading = Mutex::new(decoder(registry.client(&[]), &ALL_TYPES, &[&bytes]).await);
    let skipping = Mutex::new(decoder(registry.client(&[]), &ALL_TYPES[..1], &[&bytes]).await);
    proptest!(|(changes in prop::collection::vec((5..bytes.len(), any::<u8>()), 1..6))| {
        let mut damaged = bytes.clone();
        changes.into_iter().for_each(|(at, byte)| damaged[at] = byte);
        for decoder in [&reading, &skipping] {
            prop_assert!(decoder.lock().decode(&[&damaged]).map_or(true, |decoded| decoded.rows.num_rows() == 1));
        }
    });
}
