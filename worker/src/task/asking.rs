//! Runs the requests of a lookup join against the external table, in the background and with retries.

use std::{sync::Arc, time::Duration};

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::error::{DataFusionError, Result};
use futures::{StreamExt as _, stream::FuturesUnordered};
use thalweg_connectors::lookup::KeyedSource;
use thalweg_graph::FailureKind;
use tokio::{
    sync::{Notify, mpsc},
    time::{Instant, sleep, timeout_at},
};

use crate::operator::lookup_join::line::{Answer, Line, Question};

/// The delay before the first retry. It doubles with each further retry.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Fetches rows by key from an external table for one lookup join.
pub struct Asker {
    pub source: Arc<dyn KeyedSource>,
    pub max_retries: u64,
    /// The table's name, for error and log messages.
    pub table: String,
}

impl Asker {
    /// Spawns the background task and returns its request and response queues, sized for `capacity`
    /// concurrent lookups. Dropping them ends the task and cancels pending lookups.
    pub fn listen(self, capacity: u32, woken: &Arc<Notify>) -> Line {
        let (questions, asked) = mpsc::channel(capacity as usize);
        let (answered, answers) = mpsc::channel(capacity as usize);
        tokio::spawn(self.serve(asked, answered, Wakes(Arc::clone(woken))));
        Line { questions, answers, woken: Arc::clone(woken) }
    }

    async fn serve(self, mut asked: mpsc::Receiver<Question>, answered: mpsc::Sender<Answer>, wakes: Wakes) {
        let mut open = FuturesUnordered::new();
        loop {
            tokio::select! {
                question = asked.recv() => match question {
                    Some(question) => open.push(self.answer(question)),
                    None => return,
                },
                Some(answer) = open.next() => {
                    if answered.send(answer).await.is_err() {
                        return;
                    }
                    wakes.0.notify_one();
                }
            }
        }
    }

    async fn answer(&self, question: Question) -> Answer {
        let Question { number, keys, delay, deadline } = question;
        sleep(delay).await;
        let begun = Instant::now();
        let rows = timeout_at(deadline, self.ask(&keys)).await.unwrap_or_else(|_| {
            let waited = begun.elapsed().as_secs();
            Err(DataFusionError::Execution(format!(
                "table {} did not give the rows of {} keys within {waited} s; `timeout` of the hint `LOOKUP` says how long they are waited \
                 for",
                self.table,
                keys.first().map_or(0, |keys| keys.len())
            )))
        });
        Answer { number, rows }
    }

    async fn ask(&self, keys: &[ArrayRef]) -> Result<Vec<RecordBatch>> {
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
                    tracing::warn!(table, error, "the rows of keys cannot be read: trying again");
                    retries_left -= 1;
                    sleep(delay).await;
                    delay *= 2;
                }
            }
        }
    }
}

/// Wakes the streaming task on drop, so that it notices if the background task ends or panics.
struct Wakes(Arc<Notify>);

impl Drop for Wakes {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}
