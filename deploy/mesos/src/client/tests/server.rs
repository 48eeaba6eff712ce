//! A server that answers each request with the bytes that a test gives it.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    client::{Client, Error, Recovery, Settings, Subscription},
    protocol::{Encoding, FrameworkInfo},
};

/// What a server does about a request.
#[derive(Clone)]
pub enum Reply {
    /// Writes this, and waits for the next request.
    Bytes(Vec<u8>),
    /// Writes this, and hangs up.
    Last(Vec<u8>),
    /// Writes the first, and then the second again and again, with pauses.
    Endless(Vec<u8>, Vec<u8>),
}

#[derive(Debug, Clone)]
pub struct Request {
    /// Counts the server's connections from 0.
    pub connection: usize,
    pub head: String,
    pub body: String,
}

type Script = Arc<dyn Fn(&Request) -> Reply + Send + Sync>;

/// It runs until the test's runtime ends.
pub struct Server {
    pub address: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Server {
    pub async fn start(script: impl Fn(&Request) -> Reply + Send + Sync + 'static) -> Self {
        Self::start_with(None, Arc::new(script)).await
    }

    pub async fn always(reply: Reply) -> Self {
        Self::start(move |_| reply.clone()).await
    }

    /// Accepts every subscription, and answers calls with `reply`.
    pub async fn answering_calls(reply: Reply) -> Self {
        Self::start(move |request| match request.body.contains("SUBSCRIBE") {
            true => Reply::Bytes(stream(&[subscribed(60.0)])),
            false => reply.clone(),
        })
        .await
    }

    pub async fn start_with(tls: Option<TlsAcceptor>, script: Script) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { address: listener.local_addr().unwrap().to_string(), requests: Arc::default() };
        let requests = server.requests.clone();
        tokio::spawn(async move {
            for connection in 0..usize::MAX {
                let (socket, _) = listener.accept().await.unwrap();
                let (tls, script, requests) = (tls.clone(), script.clone(), requests.clone());
                tokio::spawn(async move {
                    match tls {
                        None => serve(socket, connection, script, requests).await,
                        Some(tls) => serve(tls.accept(socket).await?, connection, script, requests).await,
                    }
                });
            }
        });
        server
    }

    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }

    pub async fn subscribe(&self) -> Result<Subscription, Error> {
        subscribe(&client(&self.address)).await
    }
}

async fn serve(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    connection: usize,
    script: Script,
    requests: Arc<Mutex<Vec<Request>>>,
) -> std::io::Result<()> {
    let mut socket = BufReader::new(socket);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if socket.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
        let mut body = vec![0; length.parse().unwrap()];
        socket.read_exact(&mut body).await?;
        let request = Request { connection, head, body: String::from_utf8_lossy(&body).into() };
        let reply = script(&request);
        requests.lock().push(request);
        let (Reply::Bytes(first) | Reply::Last(first) | Reply::Endless(first, _)) = &reply;
        socket.write_all(first).await?;
        socket.flush().await?;
        match reply {
            Reply::Bytes(_) => {}
            Reply::Last(_) => return socket.shutdown().await,
            Reply::Endless(_, again) => loop {
                socket.write_all(&again).await?;
                tokio::time::sleep(Duration::from_millis(1)).await;
            },
        }
    }
}

/// Returns a whole response. `head` is a status, and maybe header lines.
pub fn answer(head: &str, body: &str) -> Reply {
    Reply::Bytes(format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into())
}

pub fn redirect(to: &str) -> Reply {
    answer(&format!("307 Temporary Redirect\r\nLocation: //{to}/api/v1/scheduler"), "")
}

/// Returns the start of a subscription, whose body lasts as long as the connection.
pub fn stream(events: &[Value]) -> Vec<u8> {
    let head = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nMesos-Stream-Id: S\r\n\r\n";
    head.iter().copied().chain(events.iter().flat_map(record)).collect()
}

pub fn record(event: &Value) -> Vec<u8> {
    format!("{}\n{event}", event.to_string().len()).into()
}

pub fn subscribed(heartbeat_seconds: f64) -> Value {
    json!({"type": "SUBSCRIBED", "subscribed": {
        "framework_id": {"value": "F"}, "heartbeat_interval_seconds": heartbeat_seconds}})
}

pub fn settings(master: &str) -> Settings {
    Settings { master: master.into(), encoding: Encoding::Json, ..Settings::default() }
}

pub fn client(master: &str) -> Client {
    Client::new(settings(master)).unwrap()
}

/// Returns a client for a test in which the server never finishes an answer.
pub fn impatient(master: &str) -> Client {
    let mut client = client(master);
    client.transport.answer_timeout = Duration::from_millis(200);
    client
}

pub async fn subscribe(client: &Client) -> Result<Subscription, Error> {
    client.subscribe(&FrameworkInfo { id: Some("F".into()), ..FrameworkInfo::default() }, false).await
}

/// Returns an address that refuses connections for as long as the socket is kept.
pub fn closed_port() -> (tokio::net::TcpSocket, String) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

#[track_caller]
pub fn assert_fails<T: std::fmt::Debug>(result: Result<T, Error>, recovery: Recovery, parts: &[&str]) {
    let error = result.unwrap_err();
    let message = error.to_string();
    assert_eq!(error.recovery(), recovery, "{message}");
    assert!(message.len() < 1000 && !message.contains(char::is_control), "{message:?}");
    for part in parts {
        assert!(message.contains(part), "`{part}` is not in: {message}");
    }
}
