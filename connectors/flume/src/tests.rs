//! Tests the source and the sink over loopback, with bytes that were recorded between the Avro sink and the Avro
//! source of Flume 1.11.0.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arrow::{
    array::{RecordBatch, StringViewArray},
    util::display::array_value_to_string,
};
use bytes::Bytes;
use proptest::prelude::*;
use thalweg_connector_core::{
    Environment,
    connector::{TableSink as _, TableSource as _},
    error::Result,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition, Subtask},
    writer::{OpenWriter, SinkWriter},
};
use thalweg_graph::{
    Attempt, CheckpointId, FailureKind, JobId, SubtaskId, VertexId,
    table::{Column, MetadataColumn, SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_plan::{exec::ConnectorScan, sql_type};
use thalweg_process::test_ports::free_port;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use crate::{
    FlumeConnector,
    options::{FlumeOptions, SinkOptions, SourceOptions, body_schema},
    rpc::{frame, message},
};

/// A handshake and `appendBatch` with the bodies `first`, whose header `host` is `web-1`, and `second`.
const REQUEST: &str = "00000001000000020000003086aadae2c45474c0fe93ffd0f2350a650086aadae2c45474c0fe93ffd0f2350a6502\
    000016617070656e6442617463680000001d040208686f73740a7765622d31000a6669727374000c7365636f6e6400";
/// The same with `compression-type = deflate`.
const DEFLATED_REQUEST: &str = "789c6260606064606060026283b655b71e1d092939f06ff2ff0b9f4cb95219d00580aac4120b0a52f3\
    529c124b9233807a6459983832f28b4bb8ca5393740d19b8d2328b8a4b18788a5393f3f3521800000000ffff";
/// The agent's response: its handshake, no metadata, and the status `OK`.
const RESPONSE: &str = "000000010000000300000004000000000000000100000000020000";
const ROWS: [&str; 2] = ["first|{host: web-1}", "second|{}"];
const FAILED: &[u8] = &[0, 0, 2];

fn hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

fn table(port: u16, options: &[(&str, &str)]) -> TableDescriptor {
    let column = |name: &str, data_type: &str| Column {
        name: name.into(),
        data_type: data_type.into(),
        nullable: true,
    };
    let port = port.to_string();
    let own = [("connector", "flume"), ("format", "raw"), ("hostname", "127.0.0.1"), ("port", &port)];
    TableDescriptor {
        path: TablePath { catalog: "c".into(), database: "d".into(), table: "t".into() },
        columns: vec![column("body", "STRING")],
        metadata: vec![MetadataColumn {
            column: column("headers", "MAP<STRING, STRING>"),
            key: "headers".into(),
        }],
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: BTreeMap::from_iter(
            own.iter().chain(options).map(|(name, value)| (name.to_string(), value.to_string())),
        ),
    }
}

fn environment() -> Environment {
    Environment::new(Default::default()).unwrap()
}

struct Source {
    reader: Box<dyn SourceReader>,
    port: u16,
}

impl Source {
    async fn open(options: &[(&str, &str)], batch_rows: usize, restored: Option<&[SplitPosition]>) -> Self {
        let port = free_port();
        let scan = ConnectorScan::new(table(port, options), None, None);
        let schema =
            Arc::new(sql_type::schema(&Vec::from_iter(scan.table.readable_columns().cloned())).unwrap());
        let subtask = Subtask { index: 0, parallelism: 1 };
        let request = OpenReader { scan: &scan, schema, batch_rows, subtask, splits: &[], restored };
        let mut reader = FlumeConnector.open_reader(&environment(), request).await.unwrap().unwrap();
        let Some(SourceEvent::Begin { name, .. }) = reader.next().await.unwrap() else { panic!("no split") };
        assert_eq!(name, format!("127.0.0.1:{port}"));
        Self { reader, port }
    }

    async fn send(&self, bytes: &[u8]) -> TcpStream {
        let mut socket = TcpStream::connect(("127.0.0.1", self.port)).await.unwrap();
        socket.write_all(bytes).await.unwrap();
        socket
    }

    /// Sends a handshake and a batch with these bodies.
    async fn send_bodies(&self, bodies: &[&str]) -> TcpStream {
        let mut socket = self.send(&[]).await;
        frame::write(&mut socket, 1, &message::handshake_ping()).await.unwrap();
        message::check_handshake(&response(&mut socket).await).unwrap();
        let event = |body: &&str| {
            let mut event = Vec::new();
            message::put_event(&mut event, std::iter::empty(), body.as_bytes());
            Bytes::from(event)
        };
        frame::write(&mut socket, 2, &message::append_batch(&Vec::from_iter(bodies.iter().map(event))))
            .await
            .unwrap();
        socket
    }

    async fn rows(&mut self) -> Vec<String> {
        let Some(SourceEvent::Rows { batch, .. }) = self.reader.next().await.unwrap() else {
            panic!("no rows")
        };
        let cells =
            |row| batch.columns().iter().map(move |column| array_value_to_string(column, row).unwrap());
        (0..batch.num_rows()).map(|row| cells(row).collect::<Vec<_>>().join("|")).collect()
    }

    async fn checkpoint(&mut self) -> Vec<SplitPosition> {
        let positions = self.reader.positions().unwrap();
        self.reader.checkpoint_completed(&positions).await.unwrap();
        positions
    }
}

async fn response(socket: &mut TcpStream) -> Bytes {
    frame::read(socket, 1 << 20, "too large").await.unwrap().1
}

/// Returns what arrives until the source closes the connection.
async fn rest(mut socket: TcpStream) -> Vec<u8> {
    let mut rest = Vec::new();
    _ = socket.read_to_end(&mut rest).await;
    rest
}

/// Hangs up as an agent does after a timeout, and waits until the source has noticed.
async fn hang_up(mut socket: TcpStream) {
    socket.shutdown().await.unwrap();
    assert_eq!(rest(socket).await, b"");
}

#[tokio::test]
async fn an_agents_batch_becomes_rows_with_or_without_deflate() {
    let mut source = Source::open(&[], 100, None).await;
    let _deflated = source.send(&hex(DEFLATED_REQUEST)).await;
    assert_eq!(source.rows().await, ROWS);
    let mut socket = source.send(&hex(REQUEST)).await;
    assert_eq!(source.rows().await, ROWS);
    source.checkpoint().await;
    let first = response(&mut socket).await;
    assert!(message::check_handshake(&first).is_ok() && first.ends_with(message::OK));
    frame::write(&mut socket, 2, b"\0\x0cappend\0\x06one").await.unwrap();
    assert_eq!(source.rows().await, ["one|{}"]);
    source.checkpoint().await;
    assert_eq!(frame::read(&mut socket, 100, "too large").await.unwrap(), (2, Bytes::from(message::OK)));
}

#[tokio::test]
async fn a_checkpoint_acknowledges_the_batches_before_it_and_no_others() {
    let mut source = Source::open(&[], 100, None).await;
    let mut sockets = Vec::new();
    let mut checkpoints = Vec::new();
    for body in ["aborted", "completed", "later"] {
        sockets.push(source.send_bodies(&[body]).await);
        source.rows().await;
        checkpoints.push(source.reader.positions().unwrap());
    }
    source.reader.checkpoint_completed(&checkpoints[1]).await.unwrap();
    for socket in &mut sockets[..2] {
        assert_eq!(response(socket).await, message::OK);
    }
    drop(source);
    assert_eq!(rest(sockets.remove(2)).await, b"");
}

#[tokio::test]
async fn a_batch_that_comes_again_after_a_timeout_is_read_once() {
    let mut source = Source::open(&[], 100, None).await;
    let socket = source.send_bodies(&["a", "a", "b"]).await;
    source.rows().await;
    hang_up(socket).await;
    let mut socket = source.send_bodies(&["a", "a", "b", "a", "c"]).await;
    assert_eq!(source.rows().await, ["a|{}", "c|{}"]);
    source.checkpoint().await;
    assert_eq!(response(&mut socket).await, message::OK);
    // Events that equal acknowledged ones are new events.
    let _socket = source.send_bodies(&["a", "b"]).await;
    assert_eq!(source.rows().await, ["a|{}", "b|{}"]);
}

#[tokio::test]
async fn a_batch_whose_agent_gave_up_under_backpressure_is_not_read() {
    let mut source = Source::open(&[], 100, None).await;
    hang_up(source.send_bodies(&["given up"]).await).await;
    let _socket = source.send_bodies(&["sent again"]).await;
    assert_eq!(source.rows().await, ["sent again|{}"]);
}

#[tokio::test]
async fn a_restore_drops_only_the_events_that_cannot_have_been_acknowledged() {
    let all = ["a|{}", "b|{}", "c|{}", "d|{}"];
    for (case, batch_rows, expected) in [
        ("waiting", 100, &all[..]),
        ("half emitted", 2, &all[2..]),
        ("timed out", 100, &all[3..]),
        ("stopped", 100, &all[3..]),
    ] {
        let mut source = Source::open(&[], batch_rows, None).await;
        let socket = source.send_bodies(&["a", "b", "c"]).await;
        source.rows().await;
        match case {
            "timed out" => hang_up(socket).await,
            "stopped" => source.reader.stop(),
            _ => {}
        }
        let mut restored = Source::open(&[], 100, Some(&source.reader.positions().unwrap())).await;
        let _socket = restored.send_bodies(&["a", "b", "c", "d"]).await;
        assert_eq!(restored.rows().await, expected, "{case}");
    }
}

#[tokio::test]
async fn a_job_without_checkpoints_must_acknowledge_on_receipt() {
    let error = Source::open(&[], 100, None).await.reader.start(None).unwrap_err().to_string();
    assert!(error.contains("`execution.checkpointing.interval`") && error.contains("`receipt`"), "{error}");
    let mut source = Source::open(&[("scan.acknowledge", "receipt")], 100, None).await;
    source.reader.start(None).unwrap();
    let mut socket = source.send_bodies(&["a"]).await;
    source.rows().await;
    assert_eq!(response(&mut socket).await, message::OK);
}

#[tokio::test]
async fn a_malformed_event_fails_the_job_or_is_skipped() {
    let bodies = [r#"{"body": "a"}"#, "{", r#"[{"body": "b"}, {"body": "c"}]"#];
    let mut source = Source::open(&[("format", "json")], 100, None).await;
    let _socket = source.send_bodies(&bodies).await;
    let error = source.reader.next().await.unwrap_err().to_string();
    assert!(error.contains("table c.d.t, event 2 of a batch from 127.0.0.1:"), "{error}");
    let mut source = Source::open(&[("format", "json"), ("scan.malformed-records", "skip")], 100, None).await;
    let _socket = source.send_bodies(&bodies).await;
    assert_eq!(source.rows().await, ["a|{}", "b|{}", "c|{}"]);
    assert_eq!(source.reader.skipped().unwrap().value(), 1);
}

#[tokio::test]
async fn a_bad_request_closes_only_its_connection() {
    let mut source = Source::open(&[("scan.max-request-size", "1kb")], 100, None).await;
    let mut other_call = hex(REQUEST);
    other_call[59] = b'x';
    let too_long = [0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 4, 1];
    let tls = [0x16, 3, 1];
    for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &too_long, &other_call, &tls, b"xyz", &[0; 8]] {
        assert_eq!(rest(source.send(bytes).await).await, b"", "{bytes:?}");
    }
    let _socket = source.send(&hex(REQUEST)).await;
    assert_eq!(source.rows().await, ROWS);
}

#[tokio::test]
async fn only_allowed_peers_may_send() {
    let source = Source::open(&[("scan.allowed-peers", "127.0.0.2/31")], 100, None).await;
    assert_eq!(rest(source.send(&hex(REQUEST)).await).await, b"");
    let mut source = Source::open(&[("scan.allowed-peers", "127.0.0.2; 127.0.0.0/31")], 100, None).await;
    let _socket = source.send(&hex(REQUEST)).await;
    assert_eq!(source.rows().await, ROWS);
}

async fn sink(port: u16, options: &[(&str, &str)], bodies: &[&str]) -> Box<dyn SinkWriter> {
    let sink =
        SinkDescriptor { table: table(port, options), overwrite: false, static_partition: BTreeMap::new() };
    let schema = body_schema(&sink.table).unwrap();
    let rows =
        RecordBatch::try_new(Arc::clone(&schema), vec![Arc::new(StringViewArray::from(bodies.to_vec()))]);
    let attempt = Attempt { job: JobId(1), subtask: SubtaskId { vertex: VertexId(0), index: 0 }, number: 0 };
    let request = OpenWriter { sink: &sink, schema, attempt, partition: 0, stream: None };
    let mut writer = FlumeConnector.open_writer(&environment(), request).await.unwrap();
    writer.write(rows.unwrap()).await.unwrap();
    writer
}

/// Accepts a connection, and answers its handshake as the recorded agent did.
async fn accept(agent: &TcpListener) -> TcpStream {
    let mut socket = agent.accept().await.unwrap().0;
    response(&mut socket).await;
    socket.write_all(&hex(RESPONSE)).await.unwrap();
    socket
}

/// Reads a batch, answers it if there is an `answer`, and returns its bodies.
async fn serve(socket: &mut TcpStream, answer: Option<&[u8]>) -> Vec<Bytes> {
    let (serial, call) = frame::read(socket, 1 << 20, "too large").await.unwrap();
    if let Some(answer) = answer {
        frame::write(socket, serial, answer).await.unwrap();
    }
    message::parse_call(&call).unwrap().unwrap().into_iter().map(|event| event.body).collect()
}

#[tokio::test]
async fn a_sink_retries_each_batch_and_a_checkpoint_waits_for_the_last() {
    let agent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut writer = sink(agent.local_addr().unwrap().port(), &[("batch-size", "2")], &["a", "b", "c"]).await;
    let prepared = tokio::spawn(async move { writer.prepare(CheckpointId(1)).await });
    assert_eq!(serve(&mut accept(&agent).await, None).await, ["a", "b"]);
    let mut socket = accept(&agent).await;
    assert_eq!(serve(&mut socket, Some(FAILED)).await, ["a", "b"]);
    assert_eq!(serve(&mut socket, Some(message::OK)).await, ["a", "b"]);
    assert_eq!(serve(&mut socket, Some(FAILED)).await, ["c"]);
    assert_eq!(serve(&mut socket, None).await, ["c"]);
    assert!(!prepared.is_finished());
    frame::write(&mut socket, 5, message::OK).await.unwrap();
    assert_eq!(prepared.await.unwrap().unwrap(), None);
}

#[tokio::test]
async fn an_agent_without_batches_is_called_too_old() {
    let agent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let writer = sink(agent.local_addr().unwrap().port(), &[("sink.retry-timeout", "0 s")], &["a"]).await;
    let mut socket = agent.accept().await.unwrap().0;
    response(&mut socket).await;
    // The match `CLIENT`, and a protocol without `appendBatch`.
    frame::write(&mut socket, 1, b"\x02\x02\x04{}\0\0").await.unwrap();
    let error = writer.finish().await.unwrap_err().to_string();
    assert!(error.contains("older than 1.0"), "{error}");
}

#[tokio::test]
async fn a_sink_gives_up_with_the_reason() {
    for (answer, reason) in [
        (Some(FAILED), "`transactionCapacity`"),
        (Some(b"\0\x01\0\x08oops"), "oops"),
        (None, "`request-timeout`"),
    ] {
        let agent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let timeout = if answer.is_some() { "20 s" } else { "50 ms" };
        let options = [("sink.retry-timeout", "0 s"), ("request-timeout", timeout)];
        let writer = sink(agent.local_addr().unwrap().port(), &options, &["a"]).await;
        let mut socket = accept(&agent).await;
        serve(&mut socket, answer).await;
        let error = writer.finish().await.unwrap_err();
        assert!(error.kind() == FailureKind::Unreachable && error.to_string().contains(reason), "{error}");
    }
}

#[tokio::test]
async fn large_events_pass_through_deflate_and_tls() {
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, identity.cert.pem() + &identity.signing_key.serialize_pem()).unwrap();
    let (ssl, path) = (("ssl", "true"), file.path().to_str().unwrap());
    let large: String =
        (0..150_000_u32).map(|n| format!("{:07x}", n.wrapping_mul(2_654_435_761) >> 4)).collect();
    let (bodies, deflate) = ([large.as_str(), &"😀".repeat(250_000)], ("compression-type", "deflate"));
    for (of_source, of_sink) in
        [(&[][..], &[deflate][..]), (&[ssl, ("keystore", path)], &[ssl, ("truststore", path), deflate])]
    {
        let mut source =
            Source::open(&[of_source, &[("scan.acknowledge", "receipt")]].concat(), 100, None).await;
        let writer = sink(source.port, of_sink, &bodies).await;
        assert!(source.rows().await == bodies.map(|body| format!("{body}|{{}}")));
        writer.finish().await.unwrap();
    }
    let source = Source::open(&[ssl, ("keystore", path)], 100, None).await;
    assert_eq!(rest(source.send(&hex(REQUEST)).await).await, b"");
    let error = sink(source.port, &[ssl], &["a"]).await.finish().await.unwrap_err();
    assert!(
        error.kind() == FailureKind::Deterministic && error.to_string().contains("`truststore`"),
        "{error}"
    );
}

#[test]
fn invalid_options_are_named() {
    let parse = |table: &TableDescriptor| -> Result<Duration> {
        let options = FlumeOptions::of(table)?;
        SourceOptions::of(table, options.format)?;
        Ok(SinkOptions::of(table, &options.ports)?.request_timeout)
    };
    assert_eq!(parse(&table(1, &[("request-timeout", "1500")])).unwrap(), Duration::from_millis(1500));
    for (option, reason) in [
        (("bind", "0.0.0.0"), "needs `scan.allowed-peers`"),
        (("bind", "collector"), "expected an IP address"),
        (("port", "0"), "from 1 to 65535"),
        (("port", "1;1"), "different numbers"),
        (("port", "1;2"), "a sink sends to one agent"),
        (("ssl", "true"), "needs `keystore`"),
        (("truststore", "/ca.pem"), "needs `ssl`"),
        (("batch-size", "0"), "expected 1 to"),
        (("scan.allowed-peers", "*"), "networks such as"),
    ] {
        let error = parse(&table(1, &[option])).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

proptest! {
    #[test]
    fn damaged_messages_never_panic(changes in prop::collection::vec((0..77_usize, any::<u8>()), 1..5)) {
        let recorded = hex(REQUEST);
        let mut request = [&recorded[12..60], &recorded[64..]].concat();
        changes.into_iter().for_each(|(at, byte)| request[at] = byte);
        let mut call = &request[..];
        _ = (message::check_handshake(call), message::check_response(call), message::answer_handshake(&mut call));
        _ = message::parse_call(&Bytes::copy_from_slice(call));
    }
}
