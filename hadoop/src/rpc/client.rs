//! Retries calls, and fails over between the servers of a highly available service.

use std::{
    io,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicI32, Ordering},
    },
    time::Duration,
};

use prost::Message;
use thalweg_net::Backoff;

use super::{
    codec::{frame, request_header},
    connection::Connection,
    error::Error,
    exception::Exception,
    handshake::{Auth, Dialer},
    settings::Settings,
};
use crate::proto::common::RequestHeaderProto;

const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// A client of one protocol of one service. It connects at the first call and disconnects when dropped.
pub struct Client {
    dialer: Arc<Dialer>,
    addresses: Vec<String>,
    next_call_id: AtomicI32,
    route: Mutex<Route>,
}

/// Where calls go. Each new connection is made to the next address in turn.
#[derive(Default)]
struct Route {
    connection: Option<Arc<Connection>>,
    next_address: usize,
}

impl Client {
    /// Creates a client. `protocol` is the Java interface's name, and each address is a `host:port`.
    pub fn new(protocol: &'static str, addresses: Vec<String>, auth: Auth, settings: Settings) -> Self {
        let dialer = Arc::new(Dialer { protocol, client_id: rand::random(), auth, settings });
        Self { dialer, addresses, next_call_id: AtomicI32::new(0), route: Mutex::default() }
    }

    /// Calls a method on the active server. Calls may run concurrently, and may be dropped at any time.
    ///
    /// The request is sent again after a [transient](Error::is_transient) error, so the server may execute
    /// it more than once.
    pub async fn call<Req: Message, Resp: Message + Default>(
        &self,
        method: &str,
        request: &Req,
    ) -> Result<Resp, Error> {
        // Negative ids are reserved. Retries keep the id, by which a NameNode recognizes them.
        let id = self.next_call_id.fetch_add(1, Ordering::Relaxed) & i32::MAX;
        let body = self.body(method, request);
        let timeout = self.dialer.settings.retry_for;
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX).with_jitter(0.5).with_timeout(timeout);
        let mut retries = 0;
        // An existing connection may have died unnoticed, so it does not count as trying its address.
        let mut left_in_round = self.addresses.len() + usize::from(self.route().open_connection().is_some());
        loop {
            let header = request_header(id, &self.dialer.client_id, Some(retries));
            let error = match self.attempt(id, frame(&header, &body)).await {
                Err(error) if error.is_transient() => error,
                result => return result,
            };
            retries += 1;
            left_in_round = left_in_round.saturating_sub(1);
            if left_in_round == 0 || error.is(Exception::Retriable) {
                if !backoff.has_time() {
                    return Err(error);
                }
                backoff.wait().await;
                left_in_round = self.addresses.len();
            }
            tracing::debug!(method, %error, "retrying a Hadoop RPC call");
        }
    }

    fn body(&self, method: &str, request: &impl Message) -> Vec<u8> {
        let header = RequestHeaderProto {
            method_name: method.into(),
            declaring_class_protocol_name: self.dialer.protocol.into(),
            client_protocol_version: 1,
        };
        [header.encode_length_delimited_to_vec(), request.encode_length_delimited_to_vec()].concat()
    }

    async fn attempt<Resp: Message + Default>(&self, id: i32, frame: Vec<u8>) -> Result<Resp, Error> {
        let connection = self.connection()?;
        connection.call(id, frame).await.inspect_err(|error| {
            if error.is(Exception::Standby) {
                // Another call may have failed over already.
                self.route().connection.take_if(|current| Arc::ptr_eq(current, &connection));
            }
        })
    }

    fn connection(&self) -> Result<Arc<Connection>, Error> {
        let mut route = self.route();
        if let Some(connection) = route.open_connection() {
            return Ok(connection);
        }
        let address = self.addresses.get(route.next_address).ok_or_else(|| Error::Unreachable {
            address: self.dialer.protocol.into(),
            source: io::Error::other("no address is configured"),
        })?;
        route.next_address = (route.next_address + 1) % self.addresses.len();
        Ok(route.connection.insert(Arc::new(Connection::open(self.dialer.clone(), address))).clone())
    }

    fn route(&self) -> MutexGuard<'_, Route> {
        self.route.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Route {
    fn open_connection(&self) -> Option<Arc<Connection>> {
        self.connection.clone().filter(|connection| !connection.is_closed())
    }
}
