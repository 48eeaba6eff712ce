//! Gives each row to the matcher with its partition, and keeps a timer for each partition's `WITHIN`.

use arrow::array::RecordBatch;
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use smallvec::SmallVec;

use super::stored::{PartitionKey, StoredPartition};
use crate::{
    library::engine_error,
    match_recognize::{PreparedBatch, Recognizer},
    operator::traits::{Next, Operator},
    state::{
        Restored, Snapshot, decode_value, encode_value,
        keyed::{DeltaEncoding, KeyedState, KeyedStateOptions, TimeDomain, Timers},
        local_disk::LocalDisk,
    },
    wall_clock::now_ms,
    watermark::Watermark,
};

pub struct MatchRecognize {
    recognizer: Recognizer,
    state: KeyedState<PartitionKey, StoredPartition>,
    domain: TimeDomain,
    /// No row up to this time will come.
    passed_ms: i64,
    /// The time up to which timers are being fired, and the watermark that follows them.
    firing: Option<(i64, Option<Watermark>)>,
    /// The batch whose last rows have not been matched yet.
    input: Option<PreparedBatch>,
    /// The loaded keys of those rows, or of the timers that are being fired.
    keys: std::vec::IntoIter<PartitionKey>,
}

impl MatchRecognize {
    pub fn new(
        recognizer: Recognizer,
        uses_clock: bool,
        key_groups: u16,
        disk: Option<LocalDisk>,
        memory: MemoryReservation,
    ) -> Self {
        let is_empty = |partition: &StoredPartition| partition.0.is_empty();
        let mut state = KeyedState::new(KeyedStateOptions { is_empty, ttl: None, key_groups, disk, memory });
        state.log_deltas(DeltaEncoding {
            delta: |partition: &StoredPartition| partition.0.delta().map(StoredPartition),
            mark_logged: |partition: &mut StoredPartition| partition.0.mark_stored(),
            complete: |partition: &mut StoredPartition, earlier: StoredPartition| {
                partition.0.complete(earlier.0)
            },
        });
        let domain = if uses_clock { TimeDomain::Processing } else { TimeDomain::Event };
        Self {
            recognizer,
            state,
            domain,
            passed_ms: i64::MIN,
            firing: None,
            input: None,
            keys: Vec::new().into_iter(),
        }
    }

    /// Matches rows until they have given a full batch of output.
    fn match_rows(&mut self, batch: PreparedBatch, next: &mut Next<'_>) -> Result<()> {
        let Recognizer { matcher, ticks_per_ms, .. } = &mut self.recognizer;
        let clock = (self.domain == TimeDomain::Processing).then(|| {
            self.passed_ms = self.passed_ms.max(now_ms() - 1);
            (self.passed_ms + 1) * *ticks_per_ms
        });
        while !matcher.has_full_batch()
            && let Some(key) = self.keys.next()
        {
            let row = batch.times.len() - self.keys.len() - 1;
            let pushed = self.state.update(key, |key, partition, timers| {
                let deadline = matcher.push(
                    &mut partition.0,
                    &key.0,
                    &batch.input,
                    row,
                    clock.unwrap_or(batch.times[row]),
                );
                deadline.map(|deadline| set_timer(timers, self.domain, deadline, *ticks_per_ms))
            });
            pushed.map_err(engine_error)?;
        }
        self.input = (!self.keys.as_slice().is_empty()).then_some(batch);
        self.emit(next)
    }

    fn emit(&mut self, next: &mut Next<'_>) -> Result<()> {
        // The keys that are left must stay in memory.
        if self.keys.as_slice().is_empty() {
            self.state.fit_memory()?;
        }
        self.recognizer.take_output()?.into_iter().try_for_each(|rows| next.rows(rows))
    }
}

/// Replaces a partition's timer.
#[inline]
fn set_timer(timers: &mut Timers, domain: TimeDomain, deadline: Option<i64>, ticks_per_ms: i64) {
    let wanted_ms = deadline.map(|deadline| deadline.div_euclid(ticks_per_ms));
    if timers.first(domain) != wanted_ms {
        timers.clear(domain);
        wanted_ms.into_iter().for_each(|ms| timers.register(domain, ms));
    }
}

impl Operator for MatchRecognize {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        let input = self.recognizer.prepare(&batch)?;
        let keys = Vec::from_iter(
            (0..batch.num_rows()).map(|row| PartitionKey(SmallVec::from(input.keys.value(row)))),
        );
        self.state.load(&keys)?;
        self.keys = keys.into_iter();
        self.match_rows(input, next)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        if watermark == Watermark::END {
            self.state.make_due_at_end(self.domain, |partition| partition.0.needs_end())?;
        } else if self.domain == TimeDomain::Processing {
            return next.watermark(watermark);
        }
        self.firing = Some((watermark.0, Some(watermark)));
        self.emit_more(next)
    }

    fn has_more(&self) -> bool {
        self.input.is_some() || self.firing.is_some()
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        if let Some(input) = self.input.take() {
            return self.match_rows(input, next);
        }
        let Some((until_ms, watermark)) = self.firing else { return Ok(()) };
        if self.keys.as_slice().is_empty() {
            self.keys = self.state.due_keys(self.domain, until_ms)?.into_iter();
        }
        if self.keys.as_slice().is_empty() {
            (self.firing, self.passed_ms) = (None, self.passed_ms.max(until_ms));
            return watermark.map_or(Ok(()), |watermark| next.watermark(watermark));
        }
        let Recognizer { matcher, ticks_per_ms, .. } = &mut self.recognizer;
        let first_tick_after = |ms: i64| ms.saturating_add(1).saturating_mul(*ticks_per_ms);
        while !matcher.has_full_batch()
            && let Some(key) = self.keys.next()
        {
            let fired = self.state.fire(key, self.domain, |key, partition, timers| {
                let deadline = match until_ms {
                    // A match that only the end decides must not be late for the operators that follow.
                    i64::MAX => matcher
                        .finish(&mut partition.0, &key.0, first_tick_after(self.passed_ms))
                        .map(|()| None),
                    _ => matcher.advance(&mut partition.0, &key.0, first_tick_after(until_ms) - 1),
                };
                deadline.map(|deadline| set_timer(timers, self.domain, deadline, *ticks_per_ms))
            });
            fired.map_err(engine_error)?;
        }
        self.emit(next)
    }

    fn wake_at_ms(&self) -> Option<i64> {
        self.state.next_timer_ms(TimeDomain::Processing).map(|ms| ms.saturating_add(1))
    }

    fn handle_timer(&mut self, now_ms: i64, next: &mut Next<'_>) -> Result<()> {
        self.firing = self.firing.or(Some((now_ms - 1, None)));
        self.emit_more(next)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        Ok(Snapshot { value: Some(encode_value(&self.passed_ms)), ..self.state.snapshot()? })
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        for value in &restored.values {
            self.passed_ms = self.passed_ms.max(decode_value(value)?);
        }
        self.state.restore(restored)
    }

    fn takes_state_in_parts(&self) -> bool {
        true
    }
}
