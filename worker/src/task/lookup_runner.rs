//! Runs the requests of a lookup join against the external table, in the background and with retries.
//!
//! The join operator holds `LookupChannels`. It sends a `LookupRequest` with a batch of keys, and
//! receives a `LookupResponse` with their rows.

use std::{sync::Arc, time::Duration};

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::error::{DataFusionError, Result};
use futures::{StreamExt as _, stream::FuturesUnordered};
use thalweg_connector_core::lookup::KeyedSource;
use thalweg_graph::FailureKind;
use tokio::{
    sync::{Notify, mpsc},
    time::{Instant, sleep, timeout_at},
};

use crate::operator::lookup_join::channels::{LookupChannels, LookupRequest, LookupResponse};

/// The delay before the first retry. It doubles with each further retry.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Fetches rows by key from an external table for one lookup join.
pub struct LookupRunner {
    pub source: Arc<dyn KeyedSource>,
    pub max_retries: u64,
    /// The table's name, for error and log messages.
    pub table: String,
}

impl LookupRunner {
    /// Spawns the background task and returns its request and response queues, sized for `capacity`
    /// concurrent lookups. Dropping them ends the task and cancels pending lookups.
    pub fn listen(self, capacity: u32, woken: &Arc<Notify>) -> LookupChannels {
        let (requests, incoming) = mpsc::channel(capacity as usize);
        let (outgoing, responses) = mpsc::channel(capacity as usize);
        let serving = self.serve(incoming, outgoing, WakeOnDrop(Arc::clone(woken)));
        tokio::spawn(tracing::Instrument::in_current_span(serving));
        LookupChannels { requests, responses, woken: Arc::clone(woken) }
    }

    async fn serve(
        self,
        mut incoming: mpsc::Receiver<LookupRequest>,
        outgoing: mpsc::Sender<LookupResponse>,
        waker: WakeOnDrop,
    ) {
        let mut in_flight = FuturesUnordered::new();
        loop {
            tokio::select! {
                request = incoming.recv() => match request {
                    Some(request) => in_flight.push(self.look_up(request)),
                    None => return,
                },
                Some(response) = in_flight.next() => {
                    if outgoing.send(response).await.is_err() {
                        return;
                    }
                    waker.0.notify_one();
                }
            }
        }
    }

    async fn look_up(&self, request: LookupRequest) -> LookupResponse {
        let LookupRequest { number, keys, delay, deadline } = request;
        // Even a sleep of zero waits for the next tick of the timer.
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let start = Instant::now();
        let rows = timeout_at(deadline, self.fetch_with_retries(&keys)).await.unwrap_or_else(|_| {
            let waited = start.elapsed().as_secs();
            Err(DataFusionError::Execution(format!(
                "table {} did not return the rows of {} keys within {waited} s; to wait longer, raise `timeout` \
                 in the `LOOKUP` hint",
                self.table,
                keys.first().map_or(0, |keys| keys.len())
            )))
        });
        LookupResponse { number, rows }
    }

    async fn fetch_with_retries(&self, keys: &[ArrayRef]) -> Result<Vec<RecordBatch>> {
        let mut delay = RETRY_DELAY;
        let mut retries_left = self.max_retries;
        loop {
            match self.source.rows_of(keys).await {
                Ok(rows) => return Ok(rows),
                Err(error) if retries_left == 0 || error.kind() == FailureKind::Deterministic => {
                    return Err(error.into());
                }
                Err(error) => {
                    let (table, error) = (&self.table, error.chain());
                    tracing::warn!(table, error, "a lookup by key failed; retrying");
                    retries_left -= 1;
                    sleep(delay).await;
                    delay *= 2;
                }
            }
        }
    }
}

/// Wakes the streaming task on drop, so that it notices if the background task ends or panics.
struct WakeOnDrop(Arc<Notify>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}
