//! A framework and its stream of events.

use std::{collections::BTreeSet, time::Instant};

use bytes::Bytes;
use serde_json::Value;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::{
    fault::Chunks,
    reservation::Format,
    resources::Resources,
    rules,
    wire::{Encoding, Fields as _},
};

#[derive(Default)]
pub struct Framework {
    /// The `FrameworkInfo`, with its id.
    pub info: Value,
    pub subscription: Option<Subscription>,
    pub subscriptions: u64,
    /// False after a master's failover, until the framework or one of its agents is back.
    pub is_known: bool,
    pub is_removed: bool,
    /// When its failover timeout began.
    pub disconnected_at: Option<Instant>,
    pub suppressed: BTreeSet<String>,
    pub filters: Vec<Filter>,
    /// The agents for which it wants no inverse offer until some time.
    pub inverse_filters: Vec<(usize, Instant)>,
    pub offered_at: Option<Instant>,
}

/// Holds back an offer that has nothing more than what was declined.
pub struct Filter {
    pub agent: usize,
    pub role: String,
    pub declined: Resources,
    pub until: Instant,
}

pub struct Subscription {
    pub stream_id: String,
    pub heartbeat_at: Instant,
    encoding: Encoding,
    frames: UnboundedSender<Frame>,
}

/// A part of a subscription's response.
pub enum Frame {
    Chunk(Bytes),
    /// Goes out in one chunk with the mergeable frames that wait behind it.
    Mergeable(Bytes),
    /// Closes the connection without ending the response.
    Break,
}

impl Framework {
    pub fn id(&self) -> &str {
        self.info["id"].id()
    }

    pub fn is_capable(&self, capability: &str) -> bool {
        rules::framework::is_capable(&self.info, capability)
    }

    pub fn roles(&self) -> Vec<String> {
        rules::framework::roles(&self.info).into_iter().map(str::to_owned).collect()
    }

    pub fn format(&self) -> Format {
        if self.is_capable("RESERVATION_REFINEMENT") { Format::Refined } else { Format::Old }
    }
}

impl Subscription {
    pub fn new(encoding: Encoding) -> (Self, UnboundedReceiver<Frame>) {
        let (frames, receiver) = unbounded_channel();
        let stream_id = uuid::Uuid::new_v4().to_string();
        (Self { stream_id, heartbeat_at: Instant::now(), encoding, frames }, receiver)
    }

    pub fn is_closed(&self) -> bool {
        self.frames.is_closed()
    }

    pub fn send(&self, event: &Value, chunks: Chunks) {
        let mut record = self.record(event);
        if chunks == Chunks::Split {
            for length in [1, record.len() / 3, record.len() / 3] {
                self.push(Frame::Chunk(record.split_to(length)));
            }
        }
        self.push(if chunks == Chunks::Merge { Frame::Mergeable(record) } else { Frame::Chunk(record) });
    }

    /// Breaks the connection, after the first half of `event` if there is one.
    pub fn break_off(self, event: Option<&Value>) {
        if let Some(record) = event.map(|event| self.record(event)) {
            self.push(Frame::Chunk(record.slice(..record.len() / 2)));
        }
        self.push(Frame::Break);
    }

    fn record(&self, event: &Value) -> Bytes {
        let body = self.encoding.encode("scheduler.Event", event);
        [format!("{}\n", body.len()).into_bytes(), body].concat().into()
    }

    fn push(&self, frame: Frame) {
        // The next tick notices a reader that has gone.
        self.frames.send(frame).ok();
    }
}
