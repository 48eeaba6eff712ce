//! Sends batches of events to an agent, and connects again and retries until it has accepted each.

use std::{io, time::Duration};

use bytes::Bytes;
use rustls::pki_types::ServerName;
use thalweg_connector_core::{error::Result, outage};
use thalweg_graph::table::TablePath;
use thalweg_net::Backoff;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::{
    error::FlumeError,
    options::SinkOptions,
    rpc::{
        binary::invalid,
        frame, message,
        transport::{self, Stream},
    },
};

const RETRY_DELAY_MIN: Duration = Duration::from_millis(50);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);
/// The largest response is a handshake with the protocol's text.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const CHECK_SETTINGS: &str =
    "check that the port is an Avro source of Flume 1.x, with the table's `ssl` and `compression-type`";

/// The client of one agent.
pub struct Client {
    table: TablePath,
    options: SinkOptions,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    connection: Option<Connection>,
}

struct Connection {
    stream: Stream,
    serial: u32,
}

impl Client {
    /// Creates the client without connecting.
    pub fn new(table: TablePath, options: SinkOptions) -> Result<Self> {
        Ok(Self { table, tls: transport::tls_connector(&options)?, options, connection: None })
    }

    /// Returns once the agent has the events in its channel. A retry may put them there twice.
    pub async fn append(&mut self, events: &[Bytes]) -> Result<()> {
        let call = message::append_batch(events);
        let mut backoff =
            Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX).with_timeout(self.options.retry_timeout);
        loop {
            let Err(error) = self.try_append(&call).await else { return Ok(()) };
            let (table, address, cause) = (self.table.clone(), self.options.address(), error.to_string());
            if error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) {
                return Err(FlumeError::Tls { table, address, cause }.into());
            }
            if backoff.is_expired() {
                let seconds = backoff.elapsed().as_secs();
                return Err(FlumeError::Undelivered { table, address, seconds, cause }.into());
            }
            outage::warn(format!("the Flume agent at `{address}`"), &cause, backoff.time_left());
            backoff.wait().await;
        }
    }

    async fn try_append(&mut self, call: &[u8]) -> io::Result<()> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                match timeout(self.options.connect_timeout, connect(&self.options, self.tls.as_ref())).await {
                    Ok(connected) => connected?,
                    Err(_) => {
                        return Err(io::Error::other(format!(
                            "no handshake in `connect-timeout`; {CHECK_SETTINGS}"
                        )));
                    }
                }
            }
        };
        let response = timeout(self.options.request_timeout, connection.call(call)).await;
        let response = response.map_err(|_| io::Error::other("no answer in `request-timeout`"))??;
        self.connection = Some(connection);
        message::check_response(&response)
    }
}

async fn connect(
    options: &SinkOptions,
    tls: Option<&(TlsConnector, ServerName<'static>)>,
) -> io::Result<Connection> {
    let shaking_hands = async {
        let mut connection = Connection { stream: transport::connect(options, tls).await?, serial: 0 };
        message::check_handshake(&connection.call(&message::handshake_ping()).await?)?;
        io::Result::Ok(connection)
    };
    shaking_hands.await.map_err(|error| match error.kind() {
        _ if error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) => error,
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
            io::Error::other(format!("the agent hung up during the handshake; {CHECK_SETTINGS}"))
        }
        io::ErrorKind::InvalidData => io::Error::other(format!("{error}; {CHECK_SETTINGS}")),
        _ => io::Error::other(format!("{error}; check `hostname` and `port`, and that the agent is running")),
    })
}

impl Connection {
    async fn call(&mut self, request: &[u8]) -> io::Result<Bytes> {
        self.serial = self.serial.wrapping_add(1);
        frame::write(&mut self.stream, self.serial, request).await?;
        let unexpected = "the answer is not one of Avro RPC";
        match frame::read(&mut self.stream, RESPONSE_BYTES_MAX, unexpected).await? {
            (serial, response) if serial == self.serial => Ok(response),
            _ => Err(invalid(unexpected)),
        }
    }
}
