//! The asynchronous lookup join, which queries an external system by key.
//!
//! Input batches wait in a queue for their responses. They are emitted in input order or, in unordered mode,
//! as soon as they are ready, but they never cross a watermark. Queued rows are checkpointed and looked up
//! again after a restore.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use arrow::{
    array::{ArrayRef, RecordBatch},
    compute::{cast, take},
    datatypes::{DataType, SchemaRef},
    row::{OwnedRow, RowConverter, SortField},
};
use datafusion::{
    error::{DataFusionError, Result},
    execution::memory_pool::MemoryReservation,
    physical_expr::PhysicalExpr,
};
use thalweg_connector_core::lookup::PartialCache;
use thalweg_plan::versions::AsyncLookup;
use tokio::{sync::mpsc::error::TryRecvError, time::Instant};

use super::{
    cache::{Found, KeyCache},
    channels::{LookupChannels, LookupRequest, LookupResponse},
    plan::{BATCH_MATCHES, LookupPlan},
    row_limit::RowLimit,
    waiting::{PendingBatch, Stage},
};
use crate::{
    counters::TaskCounters,
    evaluate::keys::evaluated,
    operator::{
        calc::Calc,
        traits::{Next, Operator},
    },
    state::{
        Restored, Snapshot, StateChunk, check_schema,
        key_group::{KeyGroup, key_groups},
    },
    watermark::Watermark,
};

/// The operator reports that it is full at this many queued bytes. It can exceed the limit if a chained
/// upstream operator emits several batches in one call.
const WAITING_BYTES_MAX: usize = 32 << 20;

/// Describes how rows from the external system are prepared for the join.
pub struct FoundRows {
    /// The query's filters and projections on the lookup table.
    pub calc: Calc,
    /// The join keys, over the output of `calc`.
    pub keys: Vec<Arc<dyn PhysicalExpr>>,
    /// The output schema of `calc`.
    pub schema: SchemaRef,
}

/// Describes how the external system is queried.
pub struct LookupClient {
    /// For each column of the lookup key: the index of the join key that supplies it, and its type in the
    /// table.
    pub key: Vec<(usize, DataType)>,
    /// The capacity, timeout, output order and retry settings.
    pub async_lookup: AsyncLookup,
    /// The cache limits; `None` disables caching.
    pub cache: Option<PartialCache>,
    /// The channels to the background task that runs the lookups.
    pub channels: LookupChannels,
}

/// A lookup join that sends one request per input batch, for the keys that are not cached.
pub struct LookupJoinByKey {
    plan: LookupPlan,
    found: FoundRows,
    client: LookupClient,
    /// Encodes keys as bytes for hashing and caching.
    key_encoder: RowConverter,
    row_encoder: RowConverter,
    cache: Option<KeyCache>,
    queue: VecDeque<QueuedInput>,
    /// Whether the output has paused after a full batch.
    has_ready_rows: bool,
    /// The number of batches in `queue`.
    batches: u32,
    bytes: usize,
    row_limit: RowLimit,
    /// The number of requests that have no response yet.
    in_flight: u32,
    last_request_id: u64,
    /// The cache size last reported to the metrics.
    reported_cache_rows: u64,
    input: SchemaRef,
    own_key_group: KeyGroup,
    /// The job's number of key groups, if the input is partitioned by the join keys.
    key_groups: Option<u16>,
    memory: MemoryReservation,
    counters: Arc<TaskCounters>,
}

enum QueuedInput {
    Rows(Box<PendingBatch>),
    Watermark(Watermark),
    Idle,
}

impl LookupJoinByKey {
    /// Creates the operator. Queued rows are checkpointed under `own_key_group`, so the subtask that owns
    /// that group restores them.
    pub fn new(
        plan: LookupPlan,
        found: FoundRows,
        client: LookupClient,
        input: &SchemaRef,
        own_key_group: KeyGroup,
        memory: MemoryReservation,
        counters: Arc<TaskCounters>,
    ) -> Result<Self> {
        let types = plan.keys.iter().map(|key| Ok(SortField::new(key.data_type(input)?)));
        let key_encoder = RowConverter::new(types.collect::<Result<_>>()?)?;
        let columns = found.schema.fields().iter().map(|field| SortField::new(field.data_type().clone()));
        let row_encoder = RowConverter::new(columns.collect())?;
        let cache = client.cache.map(KeyCache::new);
        Ok(Self {
            plan,
            found,
            client,
            key_encoder,
            row_encoder,
            cache,
            queue: VecDeque::new(),
            has_ready_rows: false,
            batches: 0,
            bytes: 0,
            row_limit: RowLimit::new(Instant::now()),
            in_flight: 0,
            last_request_id: 0,
            reported_cache_rows: 0,
            input: Arc::clone(input),
            own_key_group,
            key_groups: None,
            memory,
            counters,
        })
    }

    /// Checkpoints queued rows by their join keys, by which the input must be partitioned.
    pub(crate) fn checkpoint_by_key(&mut self, key_groups: u16) {
        self.key_groups = Some(key_groups);
    }

    fn enqueue(&mut self, rows: RecordBatch) -> Result<()> {
        let keys = evaluated(&self.plan.keys, &rows)?;
        let deadline = Instant::now() + self.client.async_lookup.timeout;
        let waiting = PendingBatch::new(rows, &keys, &self.key_encoder, deadline)?;
        self.batches += 1;
        self.bytes += waiting.bytes;
        self.row_limit.queued(waiting.rows.num_rows());
        self.queue.push_back(QueuedInput::Rows(Box::new(waiting)));
        Ok(())
    }

    /// Resolves the keys of new batches from the cache and sends requests for the rest, up to the capacity.
    fn send_requests(&mut self) -> Result<()> {
        let now = Instant::now();
        for entry in &mut self.queue {
            let QueuedInput::Rows(waiting) = entry else { continue };
            if waiting.stage != Stage::New {
                continue;
            }
            if self.in_flight == self.client.async_lookup.capacity {
                break;
            }
            if let Some(cache) = &mut self.cache {
                let unknown = waiting.lookups.iter_mut().filter(|lookup| lookup.found.is_none());
                for lookup in unknown {
                    lookup.found = cache.get(&lookup.key, now);
                    self.counters.lookup_cache.note(lookup.found.is_some());
                }
            }
            let unknown = waiting.unknown();
            if unknown.is_empty() {
                waiting.stage = Stage::Complete;
                continue;
            }
            self.last_request_id += 1;
            waiting.stage = Stage::Requested(self.last_request_id);
            let column = |(key, data_type): &(usize, DataType)| -> Result<ArrayRef> {
                // A value that does not fit the column's type becomes NULL and matches no row.
                Ok(cast(&take(&waiting.keys[*key], &unknown, None)?, data_type)?)
            };
            let repeats = self.client.async_lookup.retry.filter(|_| waiting.retries > 0);
            // The `LookupResponse` to this request carries the same `number`.
            let request = LookupRequest {
                number: self.last_request_id,
                keys: self.client.key.iter().map(column).collect::<Result<_>>()?,
                delay: repeats.map_or(Duration::ZERO, |retry| retry.delay),
                deadline: waiting.deadline,
            };
            self.client.channels.requests.try_send(request).map_err(|_| lookup_task_stopped())?;
            self.in_flight += 1;
        }
        Ok(())
    }

    fn on_response(&mut self, response: LookupResponse) -> Result<()> {
        self.in_flight -= 1;
        let stage = Stage::Requested(response.number);
        let is_requester =
            |entry: &QueuedInput| matches!(entry, QueuedInput::Rows(rows) if rows.stage == stage);
        let at = self.queue.iter().position(is_requester);
        let mut rows_by_key = self.group_by_key(response.rows?)?;
        let Some((at, QueuedInput::Rows(waiting))) = at.and_then(|at| Some((at, self.queue.get_mut(at)?)))
        else {
            return Err(DataFusionError::Internal("a lookup response matches no pending request".to_owned()));
        };
        waiting.stage = Stage::Complete;
        let (now, retry) = (Instant::now(), self.client.async_lookup.retry);
        self.row_limit.answered(self.client.async_lookup.timeout.saturating_sub(waiting.deadline - now));
        for lookup in waiting.lookups.iter_mut().filter(|lookup| lookup.found.is_none()) {
            let found: Found = rows_by_key.remove(&lookup.key[..]).unwrap_or_default().into();
            if let Some(cache) = &mut self.cache
                // Do not cache a miss if retries are enabled, because a retry must reach the external system.
                && !(found.is_empty() && retry.is_some())
            {
                cache.put(&lookup.key, &found, now);
            }
            lookup.found = Some(found);
        }
        let again =
            retry.filter(|retry| waiting.retries < retry.attempts && now + retry.delay < waiting.deadline);
        if again.is_some()
            && let Some((ready, again)) = waiting.split_for_retry(self.client.async_lookup.in_order)?
        {
            self.bytes = self.bytes + ready.bytes + again.bytes - waiting.bytes;
            **waiting = again;
            if ready.rows.num_rows() > 0 {
                self.batches += 1;
                self.queue.insert(at, QueuedInput::Rows(Box::new(ready)));
            }
        }
        Ok(())
    }

    /// Applies the calc to a response and groups its rows by encoded key.
    fn group_by_key(&self, batches: Vec<RecordBatch>) -> Result<HashMap<Box<[u8]>, Vec<OwnedRow>>> {
        let mut rows_by_key: HashMap<Box<[u8]>, Vec<OwnedRow>> = HashMap::new();
        for batch in batches {
            let Some(rows) = self.found.calc.apply(batch)? else { continue };
            let keys = self.key_encoder.convert_columns(&evaluated(&self.found.keys, &rows)?)?;
            let rows = self.row_encoder.convert_columns(rows.columns())?;
            for (key, row) in keys.iter().zip(rows.iter()) {
                rows_by_key.entry(key.as_ref().into()).or_default().push(row.owned());
            }
        }
        Ok(rows_by_key)
    }

    /// Emits the queue entries that are ready, as far as the output order allows.
    fn emit_ready(&mut self, next: &mut Next<'_>) -> Result<()> {
        let mut at = 0;
        let mut matches = 0;
        self.has_ready_rows = false;
        while let Some(entry) = self.queue.get_mut(at) {
            match entry {
                QueuedInput::Rows(waiting) if waiting.stage == Stage::Complete => {
                    if matches >= BATCH_MATCHES {
                        self.has_ready_rows = true;
                        self.client.channels.woken.notify_one();
                        break;
                    }
                    let (rows, pairs, found) = waiting.take_matches();
                    matches += pairs.found.len();
                    let columns = self.row_encoder.convert_rows(found.into_iter().map(OwnedRow::row))?;
                    let table = RecordBatch::try_new(Arc::clone(&self.found.schema), columns)?;
                    let joined = self.plan.join(&rows, pairs, &table)?;
                    self.row_limit.emitted(rows.num_rows(), Instant::now());
                    if waiting.rows.num_rows() == 0 {
                        self.batches -= 1;
                        self.bytes -= waiting.bytes;
                        self.queue.remove(at);
                    }
                    if let Some(joined) = joined {
                        next.rows(joined)?;
                    }
                }
                QueuedInput::Rows(_) if self.client.async_lookup.in_order => break,
                QueuedInput::Rows(_) => at += 1,
                _ if at > 0 => break,
                QueuedInput::Watermark(watermark) => {
                    let watermark = *watermark;
                    self.queue.pop_front();
                    next.watermark(watermark)?;
                }
                QueuedInput::Idle => {
                    self.queue.pop_front();
                    next.idle()?;
                }
            }
        }
        self.reserve_memory()
    }

    /// Resizes the memory reservation, evicting cache entries if the pool is exhausted.
    fn reserve_memory(&mut self) -> Result<()> {
        loop {
            let cached = self.cache.as_ref().map_or(0, KeyCache::bytes);
            let Err(error) = self.memory.try_resize(self.bytes + cached) else { break };
            if !self.cache.as_mut().is_some_and(KeyCache::evict_oldest) {
                return Err(error);
            }
        }
        let cached = self.cache.as_ref().map_or(0, KeyCache::rows);
        self.counters
            .lookup_cache
            .note_rows(std::mem::replace(&mut self.reported_cache_rows, cached), cached);
        Ok(())
    }
}

fn lookup_task_stopped() -> DataFusionError {
    DataFusionError::Internal("the background lookup task has stopped".to_owned())
}

impl Operator for LookupJoinByKey {
    fn process_batch(&mut self, batch: RecordBatch, next: &mut Next<'_>) -> Result<()> {
        self.enqueue(batch)?;
        self.send_requests()?;
        self.emit_ready(next)
    }

    fn handle_watermark(&mut self, watermark: Watermark, next: &mut Next<'_>) -> Result<()> {
        // A watermark supersedes the watermarks and idle markers directly before it.
        while matches!(self.queue.back(), Some(QueuedInput::Watermark(_) | QueuedInput::Idle)) {
            self.queue.pop_back();
        }
        self.queue.push_back(QueuedInput::Watermark(watermark));
        self.emit_ready(next)
    }

    fn handle_idle(&mut self, next: &mut Next<'_>) -> Result<()> {
        if !matches!(self.queue.back(), Some(QueuedInput::Idle)) {
            self.queue.push_back(QueuedInput::Idle);
        }
        self.emit_ready(next)
    }

    fn has_more(&self) -> bool {
        self.has_ready_rows
    }

    fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
        // The chain polls neither this join nor those before it while output is pending.
        self.client.channels.woken.notify_one();
        self.emit_ready(next)
    }

    fn is_full(&self) -> bool {
        // Rows that wait for a retry are slow on purpose.
        let has_enough_rows = self.client.async_lookup.retry.is_none() && self.row_limit.is_reached();
        has_enough_rows
            || self.batches >= self.client.async_lookup.capacity
            || self.bytes >= WAITING_BYTES_MAX
    }

    fn is_waiting(&self) -> bool {
        self.batches > 0
    }

    fn poll_lookups(&mut self, next: &mut Next<'_>) -> Result<()> {
        loop {
            match self.client.channels.responses.try_recv() {
                Ok(response) => self.on_response(response)?,
                Err(TryRecvError::Disconnected) if self.in_flight > 0 => return Err(lookup_task_stopped()),
                Err(_) => break,
            }
        }
        self.send_requests()?;
        self.emit_ready(next)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        for entry in &self.queue {
            let QueuedInput::Rows(waiting) = entry else { continue };
            let count = waiting.rows.num_rows();
            let groups = match self.key_groups {
                Some(groups) => key_groups(&evaluated(&self.plan.keys, &waiting.rows)?, count, groups)?,
                // A single key group keeps the rows together and in order after rescaling.
                None => vec![self.own_key_group; count],
            };
            snapshot.chunk(&StateChunk::new(0, waiting.rows.clone(), groups));
        }
        Ok(snapshot)
    }

    fn restore(&mut self, restored: Restored) -> Result<()> {
        for chunk in restored.chunks {
            let rows = check_schema(&chunk.rows, &self.input)?;
            self.enqueue(RecordBatch::try_new(Arc::clone(&self.input), rows.columns().to_vec())?)?;
        }
        // Wake the task once it runs, so that the restored rows are looked up.
        self.client.channels.woken.notify_one();
        Ok(())
    }
}
