//! The relay between one Kafka client and the brokers. It listens on a loopback port.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use krafka::{__private::kafka_pool, Kafka, KafkaBuilder, ProxyConfig};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{
    client_handshake::{Handshake, Password},
    failure::Failure,
    login, renewal,
};
use crate::properties::{Login, Properties};

/// The limit for each of the two handshakes. It exceeds the client library's 10 s, so that a slow KDC's
/// ticket is in the cache for the library's next attempt.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often the relay checks that its client exists, and how long it waits after it could not accept.
const PAUSE: Duration = Duration::from_secs(1);
const BUFFER_BYTES: usize = 128 << 10;

/// A running relay. Dropping it closes the port, and leaves established connections open.
pub struct Relay {
    address: SocketAddr,
    shared: Arc<Shared>,
    listener: JoinHandle<()>,
}

struct Shared {
    properties: Properties,
    login: Option<Login>,
    password: Password,
    last_failure: Mutex<Option<Failure>>,
}

impl Relay {
    /// Starts a relay. If the table has TLS, the relay encrypts its connections to the brokers.
    pub async fn start(properties: Properties, login: Option<Login>) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        if let Some(Login::Kerberos(settings)) = &login {
            renewal::start(settings);
        }
        let shared = Arc::new(Shared {
            properties,
            login,
            password: Password::random(),
            last_failure: Mutex::default(),
        });
        Ok(Self { address, listener: tokio::spawn(accept(listener, Arc::clone(&shared))), shared })
    }

    /// Makes a client connect through this relay.
    pub fn configure(&self, builder: KafkaBuilder) -> KafkaBuilder {
        builder.proxy(ProxyConfig::new(self.address.to_string())).security(self.shared.password.auth_config())
    }

    /// Returns the last transient failure. The client library sees only that the relay closed a connection.
    pub fn take_failure(&self) -> Option<Failure> {
        self.shared.last_failure.lock().take()
    }

    /// Keeps the relay running until the client and all its producers and consumers are dropped.
    pub fn keep_for(self, kafka: &Kafka) {
        let pool = Arc::downgrade(kafka_pool(kafka));
        tokio::spawn(async move {
            while pool.strong_count() > 0 {
                sleep(PAUSE).await;
            }
            drop(self);
        });
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.listener.abort();
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            if let Err(error) = serve(stream, &shared).await {
                tracing::debug!(%error, "a connection through the relay ended");
            }
        });
    }
}

async fn serve(client: TcpStream, shared: &Shared) -> io::Result<()> {
    let handshake = timeout(HANDSHAKE_TIMEOUT, Handshake::receive(client, &shared.password)).await??;
    let connecting =
        login::connect(&shared.properties, shared.login.as_ref(), &handshake.host, handshake.port);
    let connected = timeout(HANDSHAKE_TIMEOUT, connecting).await?;
    let broker = format!("{}:{}", handshake.host, handshake.port);
    let session = match connected {
        Ok(session) => session,
        Err(failure) if failure.is_transient() => {
            tracing::info!(broker, %failure, "cannot connect to a Kafka broker");
            *shared.last_failure.lock() = Some(failure);
            return Ok(());
        }
        Err(failure) => return handshake.refuse(&failure.to_refusal(&broker)).await,
    };
    let (from_client, to_client) = handshake.accept(session.lifetime_ms).await?.into_split();
    let (from_broker, to_broker) = tokio::io::split(session.stream);
    // Kafka's protocol has no half-closed connections, and a broker that has vanished never closes its half.
    tokio::select! {
        ended = forward(from_client, to_broker) => ended,
        ended = forward(from_broker, to_client) => ended,
    }
}

/// Like `tokio::io::copy`, whose buffer of 8 kB would cost many system calls for each batch of records.
async fn forward(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    while from.read_buf(&mut buffer).await? > 0 {
        to.write_all(&buffer).await?;
        to.flush().await?;
        buffer.clear();
    }
    Ok(())
}
