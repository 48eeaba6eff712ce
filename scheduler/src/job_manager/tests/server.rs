//! A JobManager on a real control port for tests, with an HTTP client and a client that sends raw bytes.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

use super::fakes::{Recorder, manager_of};
use crate::{
    History, JobManager, JobManagerConfig,
    rest::{limits::Times, serve::Connections},
};

/// A response that takes longer than this counts as a hang.
const TIMEOUT: Duration = Duration::from_secs(180);

pub(super) struct Server {
    pub(super) address: SocketAddr,
    pub(super) manager: Arc<JobManager>,
    pub(super) recorder: Arc<Recorder>,
    /// The server task, which finishes when the port closes.
    pub(super) serving: JoinHandle<std::io::Result<()>>,
}

/// Adds restarts without backoff, and a secret option that responses must mask.
fn config_of(options: &[(&str, &str)]) -> JobManagerConfig {
    let at_once = ("restart-strategy.exponential-delay.initial-backoff", "0 ms");
    let options = options.iter().copied().chain([("rest.secret", "s3cret"), at_once]).collect();
    JobManagerConfig { options, ..JobManagerConfig::default() }
}

impl Server {
    pub(super) async fn start() -> Server {
        Self::start_with_limits(Connections::default(), Times::default(), &[]).await
    }

    pub(super) async fn start_with_limits(
        connections: Connections,
        times: Times,
        options: &[(&str, &str)],
    ) -> Server {
        Self::start_with_config(config_of(options), connections, times).await
    }

    /// Starts a server that archives ended jobs in `history`.
    pub(super) async fn with_history(history: History, options: &[(&str, &str)]) -> Server {
        let config = JobManagerConfig { history: Some(history), ..config_of(options) };
        Self::start_with_config(config, Connections::default(), Times::default()).await
    }

    pub(super) async fn start_with_config(
        config: JobManagerConfig,
        connections: Connections,
        times: Times,
    ) -> Server {
        let (manager, recorder) = manager_of(config).await;
        let manager = Arc::new(manager);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = manager.clone();
        let serving =
            tokio::spawn(async move { server.serve_with_limits(listener, connections, times).await });
        Server { address, manager, recorder, serving }
    }

    /// Sends raw bytes and reads until the server closes. Returns the status, lowercased head and body of the
    /// response, if there is one.
    pub(super) async fn raw(&self, bytes: &[u8]) -> Option<(u16, String, Vec<u8>)> {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        // The server may reject the request and close before everything is written.
        let _ = stream.write_all(bytes).await;
        let mut response = Vec::new();
        let reading = stream.read_to_end(&mut response);
        // A connection reset is ignored, because the response may have arrived before it.
        let _ = tokio::time::timeout(TIMEOUT, reading).await.unwrap_or_else(|_| {
            panic!("no end after {:?}", String::from_utf8_lossy(&bytes[..bytes.len().min(200)]))
        });
        let end = response.windows(4).position(|window| window == b"\r\n\r\n")?;
        let head = String::from_utf8(response[..end].to_vec()).unwrap().to_ascii_lowercase();
        let status = head.split(' ').nth(1)?.parse().ok()?;
        Some((status, head, response[end + 4..].to_vec()))
    }

    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> (StatusCode, Bytes) {
        let client = Client::builder(TokioExecutor::new()).build_http::<Full<Bytes>>();
        let request = Request::builder().method(method).uri(format!("http://{}{path}", self.address));
        let response = client.request(request.body(Full::new(body.into())).unwrap()).await.unwrap();
        let status = response.status();
        (status, response.into_body().collect().await.unwrap().to_bytes())
    }

    pub(super) async fn json(&self, method: Method, path: &str, body: impl Into<Bytes>) -> (u16, Value) {
        let (status, body) = self.send(method, path, body).await;
        let text = String::from_utf8_lossy(&body).into_owned();
        (status.as_u16(), serde_json::from_slice(&body).unwrap_or_else(|_| panic!("{path}: {text}")))
    }

    pub(super) async fn get(&self, path: &str) -> (u16, Value) {
        self.json(Method::GET, path, "").await
    }
}
