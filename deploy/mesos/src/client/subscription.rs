//! A framework's subscription: one connection on which the master streams events, and one for calls.

use std::{fmt, net::IpAddr, time::Duration};

use http::{HeaderValue, Response, StatusCode};
use hyper::body::Incoming;
use tokio::time::{Instant, timeout_at};

use super::{
    address::Address,
    connection::{Connection, STREAM_ID, Transport, next_chunk, within},
    error::{Error, ServerFailure, excerpt},
    leader::Client,
};
use crate::protocol::{self, Call, Encoding, Event, FrameworkId, FrameworkInfo, Record, Records, Subscribed};

const PATH: &str = "/api/v1/scheduler";
/// One event can hold an offer of every agent, and each takes about 1 KiB in JSON.
const RECORD_BYTES_MAX: usize = 64 << 20;
/// Mesos's fixed interval, and the number of missed heartbeats that its documentation suggests.
const HEARTBEAT_SECONDS: f64 = 15.0;
const HEARTBEATS_MISSED_MAX: f64 = 5.0;

/// What a master has granted. It lasts until `events` is dropped, or either half returns an error.
#[derive(Debug)]
pub struct Subscription {
    pub framework_id: FrameworkId,
    /// The leader's `host:port`.
    pub master: String,
    /// This machine's address on the way to the leader.
    pub local_ip: IpAddr,
    pub events: Events,
    pub calls: Calls,
}

/// The events of a subscription, in the master's order.
pub struct Events {
    framework_id: FrameworkId,
    stream: Stream,
    silence_max: Duration,
    /// Only a whole record moves it, so a record that never ends counts as silence.
    deadline: Instant,
}

/// Sends the calls of a subscription, one after another.
pub struct Calls {
    framework_id: FrameworkId,
    master: Address,
    pub(super) transport: Transport,
    stream_id: HeaderValue,
    idle: Option<Connection>,
}

struct Stream {
    connection: Connection,
    body: Incoming,
    encoding: Encoding,
    records: Records,
}

impl Client {
    /// Subscribes at the leading master, which ends any other subscription with the framework's id. While
    /// `suppressed`, no offers come.
    pub async fn subscribe(
        &self,
        framework: &FrameworkInfo,
        suppressed: bool,
    ) -> Result<Subscription, Error> {
        let body = protocol::subscribe(framework, suppressed, self.transport.encoding);
        let id = framework.id.as_ref().filter(|id| !id.value.is_empty());
        self.ask_leader(PATH, body, |connection, response| Subscription::read(connection, response, id)).await
    }
}

impl Subscription {
    async fn read(
        connection: Connection,
        response: Response<Incoming>,
        id: Option<&FrameworkId>,
    ) -> Result<Self, ServerFailure> {
        let asked = connection.asked("the subscription", id);
        if response.status() != StatusCode::OK {
            return Err(asked.answered(response.status(), &connection.text_of(response).await));
        }
        let encoding = connection.encoding_of(&response)?;
        let Some(stream_id) = response.headers().get(STREAM_ID).cloned() else {
            return Err(connection.not_mesos(&format!("its answer has no `{STREAM_ID}` header")));
        };
        let Connection { master, transport, local_ip, .. } = &connection;
        let (master, transport, local_ip) = (master.clone(), transport.clone(), *local_ip);
        let records = Records::new(RECORD_BYTES_MAX);
        let mut stream = Stream { connection, body: response.into_body(), encoding, records };
        let Subscribed { framework_id, heartbeat_interval_seconds, .. } =
            within(transport.answer_timeout, stream.subscribed(id)).await?;
        if id.is_some_and(|id| *id != framework_id) {
            return Err(ServerFailure::Unavailable("it answers with the id of another framework".into()));
        }
        let silence_max = silence_max(heartbeat_interval_seconds);
        let deadline = Instant::now() + silence_max;
        Ok(Self {
            framework_id: framework_id.clone(),
            master: master.to_string(),
            local_ip,
            events: Events { framework_id: framework_id.clone(), stream, silence_max, deadline },
            calls: Calls { framework_id, master, transport, stream_id, idle: None },
        })
    }
}

impl Events {
    /// Waits for the next event. Cancelling it loses none. After an error, drop the subscription.
    pub async fn next(&mut self) -> Result<Event, Error> {
        loop {
            let record = timeout_at(self.deadline, self.stream.next()).await.unwrap_or_else(|_| {
                Err(ServerFailure::Unavailable(format!(
                    "it has sent no heartbeat for {:?}",
                    self.silence_max
                )))
            });
            let connection = &self.stream.connection;
            let record = record.map_err(|failure| failure.disconnected(&connection.master))?;
            self.deadline = Instant::now() + self.silence_max;
            match record {
                Record::Event(event) => return Ok(event),
                Record::Error(message) => {
                    return Err(connection.asked("the framework", Some(&self.framework_id)).ended(&message));
                }
                Record::Subscribed(_) | Record::Heartbeat | Record::Ignored => {}
            }
        }
    }
}

impl Calls {
    /// Returns once the master has queued the call. It is never sent twice: if in doubt, it is an error.
    pub async fn send(&mut self, call: &Call) -> Result<(), Error> {
        self.post(call).await.map_err(|failure| failure.disconnected(&self.master))
    }

    async fn post(&mut self, call: &Call) -> Result<(), ServerFailure> {
        // Taken, so that a call which is cancelled leaves no connection behind in the middle of a request.
        let mut idle = self.idle.take();
        let is_usable = match &mut idle {
            Some(connection) => connection.is_usable().await,
            None => false,
        };
        let mut connection = match idle.filter(|_| is_usable) {
            Some(connection) => connection,
            None => Connection::open(&self.master, &self.transport).await?,
        };
        let body = call.encode(&self.framework_id, self.transport.encoding);
        let response = connection.post(PATH, Some(&self.stream_id), body.into()).await?;
        let (status, text) = (response.status(), connection.text_of(response).await);
        if status != StatusCode::ACCEPTED {
            return Err(connection.asked("a call", Some(&self.framework_id)).answered(status, &text));
        }
        self.idle = Some(connection);
        Ok(())
    }
}

impl Stream {
    async fn subscribed(&mut self, id: Option<&FrameworkId>) -> Result<Subscribed, ServerFailure> {
        loop {
            match self.next().await? {
                Record::Subscribed(subscribed) => return Ok(subscribed),
                Record::Error(message) => {
                    return Err(match self.connection.asked("the subscription", id).ended(&message) {
                        Error::Disconnected { reason, .. } => ServerFailure::Unavailable(reason),
                        error => ServerFailure::Final(error),
                    });
                }
                Record::Event(_) => {
                    return Err(ServerFailure::Unavailable("it sends events before SUBSCRIBED".into()));
                }
                Record::Heartbeat | Record::Ignored => {}
            }
        }
    }

    async fn next(&mut self) -> Result<Record, ServerFailure> {
        let malformed = |error: protocol::Malformed| {
            ServerFailure::Unavailable(format!("its events cannot be read ({})", excerpt(&error.0)))
        };
        loop {
            if let Some(record) = self.records.pop().map_err(malformed)? {
                return Record::decode(&record, self.encoding).map_err(malformed);
            }
            let chunk = next_chunk(&mut self.body).await?;
            self.records
                .push(&chunk.ok_or_else(|| ServerFailure::Unavailable("it has ended the stream".into()))?);
        }
    }
}

/// Bounded, so that no interval can turn the timer off or make it fire at once.
fn silence_max(heartbeat_seconds: Option<f64>) -> Duration {
    let interval = heartbeat_seconds.filter(|seconds| *seconds > 0.0).unwrap_or(HEARTBEAT_SECONDS);
    Duration::from_secs_f64((interval * HEARTBEATS_MISSED_MAX).clamp(1.0, 300.0))
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_struct("Events").field("master", &self.stream.connection.master).finish_non_exhaustive()
    }
}

impl fmt::Debug for Calls {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_struct("Calls").field("master", &self.master).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_heartbeat_interval_gives_a_usable_timer() {
        let seconds = |interval| silence_max(interval).as_secs();
        assert_eq!([None, Some(15.0), Some(0.0), Some(-1.0), Some(f64::NAN)].map(seconds), [75; 5]);
        assert_eq!([Some(1e-9), Some(2.0), Some(f64::INFINITY)].map(seconds), [1, 10, 300]);
    }
}
