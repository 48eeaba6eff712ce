//! Tests that the `/internal` routes require the cluster secret and time out stalled connections.

use std::time::{Duration, Instant};

use serde_json::Value;
use thalweg_rpc::{
    LEADER_PATH, Security, ToLeader, ToWorker, WORKER_SESSION_PATH, call, handshake::OPENING,
    secret::ClusterSecret, upgrade,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::server::Server;
use crate::{
    JobManagerConfig, LogLimits, MemberConfig,
    rest::{limits::Times, serve::Connections},
    testing::registration,
};

fn security_with_secret(secret: &str) -> Security {
    Security { secret: Some(ClusterSecret::new(secret).unwrap()), ..Security::default() }
}

async fn server(security: Security) -> Server {
    let config = JobManagerConfig { security, ..JobManagerConfig::default() };
    let connections = Connections { head_time: Duration::from_millis(300), ..Connections::default() };
    Server::start_with_config(config, connections, Times::default()).await
}

#[tokio::test]
async fn a_worker_needs_the_right_secret() {
    let ours = security_with_secret("0123456789abcdef");
    let server = server(ours.clone()).await;
    let address = server.address.to_string();
    let mut session = upgrade::connect(&address, &ours).await.unwrap();
    session.sender.send(ToLeader::Register(registration("remote", 1))).await.unwrap();
    assert!(matches!(session.receiver.recv().await, Some(ToWorker::Welcome { .. })));

    for (security, expected) in [
        (security_with_secret("0123456789abcdeg"), "differs between the two sides"),
        (Security::default(), "set `security.cluster.secret-file`"),
    ] {
        let error = upgrade::connect(&address, &security).await.err().unwrap();
        assert!(error.is_refusal(), "{error:?}");
        let text = format!("{error:?} {:?}", std::error::Error::source(&error).map(ToString::to_string));
        assert!(text.contains(expected), "{text}");
    }
    assert!(call::leader(&address, &ours).await.unwrap().is_none());
    let error = call::leader(&address, &security_with_secret("0123456789abcdeg")).await.unwrap_err();
    assert!(error.is_refusal(), "{error:?}");
    // The public API does not need the secret.
    assert_eq!(server.get("/v1/overview").await.0, 200);
}

#[tokio::test]
async fn a_worker_learns_that_the_jobmanager_has_no_secret() {
    let server = server(Security::default()).await;
    let error = upgrade::connect(&server.address.to_string(), &security_with_secret("0123456789abcdef"))
        .await
        .err()
        .unwrap();
    let cause = std::error::Error::source(&error).unwrap().to_string();
    assert!(error.is_refusal() && cause.contains("the other side has none"), "{cause}");
}

#[tokio::test]
async fn every_internal_path_asks_for_the_secret() {
    let server = server(security_with_secret("0123456789abcdef")).await;
    for (method, path) in [
        ("GET", WORKER_SESSION_PATH),
        ("GET", LEADER_PATH),
        ("POST", "/internal/quorum/append"),
        ("POST", "/internal/quorum/vote"),
        ("POST", "/internal/quorum/snapshot"),
    ] {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"
        );
        let (status, _, body) = server.raw(request.as_bytes()).await.unwrap();
        let body: Value = serde_json::from_slice(&body).unwrap();
        assert_eq!((status, body["code"].as_str()), (401, Some("cluster-secret")), "{path}: {body}");
    }
}

#[tokio::test]
async fn a_stalled_or_malformed_handshake_is_closed() {
    let server = server(security_with_secret("0123456789abcdef")).await;
    let garbage = [&OPENING[..], &[1, 1], &[0; 64]].concat();
    for bytes in [&OPENING[..3], &OPENING, &garbage] {
        let began = Instant::now();
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        let mut response = Vec::new();
        let _ = stream.read_to_end(&mut response).await;
        assert!(began.elapsed() < Duration::from_secs(10), "{bytes:?}");
    }
    assert_eq!(server.get("/v1/overview").await.0, 200);
}

#[tokio::test]
async fn a_slow_body_of_an_internal_call_times_out() {
    let folder = tempfile::tempdir().unwrap();
    let quorum = MemberConfig {
        member: 1,
        members: Vec::new(),
        folder: folder.path().to_owned(),
        election_timeout: Duration::from_secs(1),
        log: LogLimits::default(),
    };
    let config = JobManagerConfig { quorum: Some(quorum), ..JobManagerConfig::default() };
    let times = Times { body: Duration::from_millis(200), ..Times::default() };
    let server = Server::start_with_config(config, Connections::default(), times).await;
    let request = "POST /internal/quorum/vote HTTP/1.1\r\nhost: test\r\nconnection: close\r\ncontent-length: 100\r\n\r\nslow";
    let (status, _, body) = server.raw(request.as_bytes()).await.unwrap();
    let body: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!((status, body["code"].as_str()), (408, Some("slow-body")), "{body}");
    let request = "POST /internal/quorum/vote HTTP/1.1\r\nhost: test\r\nconnection: close\r\ncontent-length: 300000000\r\n\r\n";
    let (status, _, _) = server.raw(request.as_bytes()).await.unwrap();
    assert_eq!(status, 413);
    server.manager.stop().await;
}
