//! The request and response channels between a lookup join and the background task that queries the external
//! system.

use std::{sync::Arc, time::Duration};

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::error::Result;
use tokio::{
    sync::{Notify, mpsc},
    time::Instant,
};

/// A request for the rows of a set of keys.
#[derive(Debug)]
pub struct LookupRequest {
    /// The request id, unique within one [`LookupChannels`].
    pub number: u64,
    /// The distinct keys, cast to the types of the table's key columns.
    pub keys: Vec<ArrayRef>,
    /// How long to wait before the lookup; zero except for retries.
    pub delay: Duration,
    /// When the lookup times out.
    pub deadline: Instant,
}

/// The response to a [`LookupRequest`].
#[derive(Debug)]
pub struct LookupResponse {
    /// The id of the request.
    pub number: u64,
    pub rows: Result<Vec<RecordBatch>>,
}

/// The operator's end of the channels. The request channel must have room for the join's full capacity.
pub struct LookupChannels {
    pub requests: mpsc::Sender<LookupRequest>,
    pub responses: mpsc::Receiver<LookupResponse>,
    /// Wakes the task, which then lets its operators poll for responses.
    pub woken: Arc<Notify>,
}
