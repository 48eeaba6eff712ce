//! Tests the source against a server on loopback.

use arrow::util::display::array_value_to_string;
use futures::FutureExt as _;
use thalweg_connector_core::{
    ConnectorsConfig,
    source::{SourceEvent, SplitPosition, Subtask},
};
use thalweg_graph::table::{Column, TablePath};
use tokio::{io::AsyncWriteExt as _, net::TcpListener};

use super::{reader::RECORD_BYTES_MAX, *};

fn table(port: u16, options: &[(&str, &str)]) -> TableDescriptor {
    let column = |name: &str, data_type: &str| Column {
        name: name.into(),
        data_type: data_type.into(),
        nullable: true,
    };
    let port = port.to_string();
    let defaults = [("connector", "socket"), ("hostname", "127.0.0.1"), ("port", &port), ("format", "csv")];
    TableDescriptor {
        path: TablePath::of_files("t"),
        columns: vec![column("id", "INT"), column("name", "STRING")],
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: defaults
            .iter()
            .chain(options)
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .collect(),
    }
}

async fn listen(options: &[(&str, &str)]) -> (TcpListener, TableDescriptor) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let table = table(listener.local_addr().unwrap().port(), options);
    (listener, table)
}

/// Opens a reader of the columns `name` and `id`.
async fn open(table: &TableDescriptor, restored: Option<&[SplitPosition]>) -> Result<SocketReader> {
    SocketReader::open(OpenReader {
        scan: &ConnectorScan::new(table.clone(), Some(vec![1, 0]), None),
        schema: Arc::new(record_schema(table)?.project(&[1, 0]).unwrap()),
        batch_rows: 2,
        subtask: Subtask { index: 0, parallelism: 1 },
        splits: &[],
        restored,
    })
    .await
}

async fn rest(reader: &mut SocketReader) -> Result<Vec<String>> {
    let mut rows = Vec::new();
    while let Some(event) = reader.next().await? {
        let SourceEvent::Rows { batch, .. } = event else { continue };
        let cells =
            |row| batch.columns().iter().map(move |column| array_value_to_string(column, row).unwrap());
        rows.extend((0..batch.num_rows()).map(|row| Vec::from_iter(cells(row)).join("|")));
    }
    Ok(rows)
}

async fn read(options: &[(&str, &str)], sent: impl Into<Vec<u8>>) -> Result<Vec<String>> {
    let (listener, table) = listen(options).await;
    let sent = sent.into();
    tokio::spawn(async move { listener.accept().await?.0.write_all(&sent).await });
    rest(&mut open(&table, None).await?).await
}

#[tokio::test]
async fn records_end_at_the_delimiter_and_when_the_server_hangs_up() {
    assert_eq!(read(&[], "1,a\n\n2,b\r\n\r\n3,c\n4,d").await.unwrap(), ["a|1", "b|2", "c|3", "d|4"]);
    let options = [("format", "debezium-json"), ("byte-delimiter", "0")];
    let update = "{\"before\":{\"id\":1},\n\"after\":{\"id\":2},\"op\":\"u\"}\0";
    assert_eq!(read(&options, update).await.unwrap(), ["|1|-1", "|2|1"]);
}

#[tokio::test]
async fn a_record_may_arrive_in_parts_between_cancelled_calls() {
    let (listener, table) = listen(&[]).await;
    let mut reader = open(&table, None).await.unwrap();
    let mut server = listener.accept().await.unwrap().0;
    server.write_all(b"1,a\n2,be").await.unwrap();
    while !matches!(reader.next().await.unwrap(), Some(SourceEvent::Rows { .. })) {}
    assert!(reader.next().now_or_never().is_none());
    server.write_all(b"ta\n").await.unwrap();
    drop(server);
    assert_eq!(rest(&mut reader).await.unwrap(), ["beta|2"]);
}

#[tokio::test]
async fn a_restored_reader_connects_again_unless_it_had_ended() {
    let (listener, table) = listen(&[]).await;
    let running = open(&table, None).await.unwrap().positions().unwrap();
    drop(listener.accept().await.unwrap());
    let mut reader = open(&table, Some(&running)).await.unwrap();
    listener.accept().await.unwrap().0.write_all(b"1,a\n").await.unwrap();
    assert_eq!(rest(&mut reader).await.unwrap(), ["a|1"]);
    let mut ended = open(&table, Some(&reader.positions().unwrap())).await.unwrap();
    assert!(rest(&mut ended).now_or_never().unwrap().unwrap().is_empty());
}

#[tokio::test]
async fn malformed_records_fail_or_are_skipped() {
    let error = read(&[], "1,a\nx,b\n").await.unwrap_err().to_string();
    assert!(error.contains("not valid `csv`") && error.contains("scan.malformed-records"), "{error}");
    assert_eq!(read(&[("scan.malformed-records", "skip")], "x,a\nx,b\n3,c\n").await.unwrap(), ["c|3"]);
}

#[tokio::test]
async fn a_record_has_a_limit() {
    let record = |bytes: usize| format!("1,{}\n", "a".repeat(bytes - 2));
    assert_eq!(read(&[], record(RECORD_BYTES_MAX)).await.unwrap().len(), 1);
    let error = read(&[], record(RECORD_BYTES_MAX + 1)).await.err().unwrap().to_string();
    assert!(error.contains("more than 16777216 bytes"), "{error}");
}

#[tokio::test]
async fn bad_options_and_unlisted_hosts_are_refused() {
    let options = [("security.hosts.allow", "127.0.0.1:9, [::1]")].into_iter().collect();
    let env = Environment::new(ConnectorsConfig { options, ..ConnectorsConfig::default() }).unwrap();
    SocketConnector.validate(&env, &table(9, &[])).unwrap();
    SocketConnector.validate(&env, &table(10, &[("hostname", "::1")])).unwrap();
    for (option, expected) in [
        (("port", "10"), "security.hosts.allow"),
        (("port", "65536"), "from 1 to 65535"),
        (("hostname", "127.0.0.1:9,localhost"), "one host name"),
        (("byte-delimiter", "256"), "from 0 to 255"),
        (("json.ignore-parse-errors", "true"), "has no option"),
    ] {
        let error = SocketConnector.validate(&env, &table(9, &[option])).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
