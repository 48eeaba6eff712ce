//! One subscription, with a queue for its calls, so that its owner never waits for the master.

use std::{
    net::IpAddr,
    time::{Duration, SystemTime},
};

use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    client::{self, Calls, Client, Events, Recovery, Subscription},
    protocol::{Call, Event, FrameworkId, FrameworkInfo},
};

/// When a call fails, the stream may be about to say why, such as that another scheduler has taken over.
const EXPLANATION_WAIT: Duration = Duration::from_millis(500);

/// A subscription. Dropping it closes the stream, and drops the calls that are not sent yet.
pub struct Session {
    pub framework: FrameworkId,
    /// The address from which this host reaches the master.
    pub local_ip: IpAddr,
    events: Events,
    urgent: mpsc::UnboundedSender<Call>,
    routine: mpsc::UnboundedSender<Call>,
    sender: JoinSet<Result<(), client::Error>>,
}

impl Session {
    /// Subscribes, with one attempt at each master.
    pub async fn open(
        client: &Client,
        info: &FrameworkInfo,
        suppressed: bool,
    ) -> Result<Self, client::Error> {
        let Subscription { framework_id, master, local_ip, events, calls } =
            client.subscribe(info, suppressed).await?;
        tracing::debug!(framework = framework_id.value, master, "subscribed to Mesos");
        let ((urgent, urgent_calls), (routine, routine_calls)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let mut sender = JoinSet::new();
        sender.spawn(send_all(calls, urgent_calls, routine_calls));
        Ok(Self { framework: framework_id, local_ip, events, urgent, routine, sender })
    }

    /// Queues calls. Answers to offers overtake the calls about single tasks, of which there may be thousands.
    pub fn send(&self, calls: impl IntoIterator<Item = Call>) {
        for call in calls {
            let is_routine = matches!(call, Call::Acknowledge { .. } | Call::Kill { .. } | Call::Teardown);
            // If the sender has failed, `next` says so.
            _ = if is_routine { &self.routine } else { &self.urgent }.send(call);
        }
    }

    /// Waits for the next event, and is cancel-safe. An error ends the session.
    pub async fn next(&mut self) -> Result<Event, client::Error> {
        tokio::select! {
            event = self.events.next() => event,
            Some(Ok(Err(error))) = self.sender.join_next() => Err(error),
        }
    }

    /// Sends the queued calls, and then ends the subscription.
    pub async fn close(self) -> Result<(), client::Error> {
        let Self { events, urgent, routine, sender, .. } = self;
        drop((urgent, routine));
        let sent = sender.join_all().await.into_iter().collect();
        drop(events);
        sent
    }
}

async fn send_all(
    mut calls: Calls,
    mut urgent: mpsc::UnboundedReceiver<Call>,
    mut routine: mpsc::UnboundedReceiver<Call>,
) -> Result<(), client::Error> {
    loop {
        let call = tokio::select! {
            biased;
            Some(call) = urgent.recv() => call,
            Some(call) = routine.recv() => call,
            else => return Ok(()),
        };
        if let Err(error) = calls.send(&call).await {
            sleep(EXPLANATION_WAIT).await;
            return Err(error);
        }
    }
}

/// Repeats a request until it succeeds, is refused for good, or `timeout` has passed.
pub async fn retry<T, F: Future<Output = Result<T, client::Error>>>(
    timeout: Duration,
    request: impl Fn() -> F,
) -> Result<T, client::Error> {
    let mut backoff = client::backoff().with_timeout(timeout);
    loop {
        match request().await {
            Err(error) if error.recovery() != Recovery::Fatal && !backoff.is_expired() => {
                backoff.wait().await
            }
            result => return result,
        }
    }
}

/// Unix time that never jumps. Mesos plans maintenance in Unix time.
#[derive(Debug, Clone, Copy)]
pub struct Clock(Duration, Instant);

impl Clock {
    pub fn start() -> Self {
        Self(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(), Instant::now())
    }

    pub fn now(self) -> Duration {
        self.0 + self.1.elapsed()
    }
}
