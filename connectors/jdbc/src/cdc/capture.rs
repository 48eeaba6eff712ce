//! Reads the snapshots and then the log, and does the I/O that `snapshot` leaves to its caller.

mod verification;

use std::{
    collections::BTreeMap,
    mem::take,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use arrow::{
    array::{BooleanArray, RecordBatch},
    compute::{concat_batches, filter_record_batch},
    error::ArrowError,
};
use futures::TryStreamExt as _;
use thalweg_connector_core::{
    error::{Error, Result},
    source::FetchInterval,
};
use thalweg_graph::change_log::ChangeLogMetrics;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use super::{
    backfill::{AddedColumns, as_updates, with_nulls},
    checksums::{ColumnChecksums, ServerChecksums},
    keys,
    output::{MessageSender, with_metadata},
    snapshot::{ChangedRows, KeyPlace, SnapshotProgress, TableSnapshot},
    state::{ReaderState, TableState},
    synced_tables,
    tables::{self, ACTION, DeclaredTable},
};
use crate::{
    driver::{
        BATCH_BYTES, DriverError, Select,
        change_log::{
            CapturedTable, ChangeBuffer, ChangeLog, LogEvent, LogSettings, OpenLog, RowChange, RowKind,
            WithheldChanges,
        },
    },
    position::after_operands,
    schema::TableName,
};

/// The longest time for which whole transactions wait while the log has more.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
/// The pause of a reader that has caught up. Short transactions then share a batch, whose cost is mostly fixed.
const PAUSE: Duration = Duration::from_millis(5);
/// A barrier waits for a whole chunk, so a chunk has no more rows than this many batches of the job.
const BATCHES_IN_CHUNK: usize = 4;
/// The changes that a chunk may collect, which bounds its memory.
const CHUNK_CHANGES_MAX: usize = 50_000;
/// How often the snapshot of a table without a key is tried.
const KEYLESS_TRIES: usize = 100;

const SNAPSHOT_ROW: RowChange = RowChange { kind: RowKind::Insert, time_ms: 0, transaction: 0 };

/// What stays the same while the log is opened again.
pub struct LogTask {
    pub declared: Vec<DeclaredTable>,
    pub settings: LogSettings,
    pub confirmed: watch::Receiver<u64>,
    /// The rows that the job wants in a batch.
    pub batch_rows: Arc<AtomicUsize>,
    pub fetch_interval: Option<FetchInterval>,
    pub output: MessageSender,
    pub metrics: watch::Sender<ChangeLogMetrics>,
}

impl LogTask {
    /// Runs until it fails or is dropped.
    pub async fn run(mut self, mut state: Option<ReaderState>) -> Error {
        loop {
            let running = async { OpenLogTask::open(&mut self, state.take()).await?.run().await };
            match running.await {
                Ok(reached) => state = Some(reached),
                Err(error) if self.declared[0].options.synced.is_some() => {
                    return synced_tables::with_advice(error);
                }
                Err(error) => return error,
            }
        }
    }
}

struct OpenLogTask<'a> {
    job: &'a mut LogTask,
    log: Box<dyn ChangeLog>,
    tables: Vec<CapturedTable>,
    /// For each of `tables`, the number of its declared table.
    owners: Vec<usize>,
    snapshots: Vec<TableSnapshot<RecordBatch>>,
    states: Arc<BTreeMap<String, TableState>>,
    checksums: BTreeMap<Arc<str>, Arc<ColumnChecksums>>,
    /// Whether a table has unverified columns.
    must_verify: bool,
    /// The number of the table that is being verified, and the server's sums.
    verification: Option<(usize, ServerChecksums)>,
    changes: ChangeBuffer,
    withheld: Option<WithheldChanges>,
    /// For each table, whether a change was withheld since this was cleared.
    has_changed: Vec<bool>,
    has_new_table: bool,
    /// The new tables that the user was warned of.
    unread: Vec<TableName>,
}

impl<'a> OpenLogTask<'a> {
    async fn open(job: &'a mut LogTask, state: Option<ReaderState>) -> Result<Self> {
        let connection = job.declared[0].options.database.connect().await?;
        let mut tables = Vec::new();
        let mut owners = Vec::new();
        let mut stored = Vec::new();
        for (number, declared) in job.declared.iter().enumerate() {
            synced_tables::check(declared, connection.as_ref()).await?;
            for (table, own) in declared.captured(connection.as_ref(), state.as_ref()).await? {
                tables.push(table);
                owners.push(number);
                stored.push(own);
            }
        }
        let snapshots = Vec::from_iter(stored.iter().map(|own| TableSnapshot::new(own.progress.clone())));
        let mut states = state.as_ref().map(|state| state.gone_tables(&job.declared)).unwrap_or_default();
        let restored = state.as_ref().map(|state| &state.log);
        let request = OpenLog {
            tables: &mut tables,
            restored,
            settings: &job.settings,
            confirmed: job.confirmed.clone(),
        };
        let log = connection.open_log(request).await.map_err(|error| failed(job, error))?;
        for (table, own) in tables.iter().zip(stored) {
            let key = table.select.order.clone();
            if matches!(own.progress, SnapshotProgress::Through(_)) && own.key != key {
                return Err(Error::Invalid(format!(
                    "the primary key of {} has changed during its snapshot: give it the former key, or start the \
                     job without state",
                    table.select.table.sql
                )));
            }
            states.insert(table.id.clone(), TableState { key, ..own });
        }
        let mut changes = ChangeBuffer::default();
        if job.declared[0].options.synced.is_some() {
            // The log is open, so it has the tables that are created after this look.
            let connection = job.declared[0].options.database.connect().await?;
            changes.created = tables::matching(&job.declared[0].options, connection.as_ref()).await?;
        }
        let checksums = match job.declared[0].options.is_postgres {
            true => verification::restored(&tables, &states, state.as_ref()),
            false => BTreeMap::new(),
        };
        Ok(Self {
            job,
            must_verify: checksums.values().any(|table| !table.unverified.is_empty()),
            checksums,
            verification: None,
            log,
            has_changed: vec![false; tables.len()],
            tables,
            owners,
            snapshots,
            states: Arc::new(states),
            changes,
            withheld: None,
            has_new_table: false,
            unread: Vec::new(),
        })
    }

    /// Returns the state from which to open the log again, once a new table matches a pattern.
    async fn run(mut self) -> Result<ReaderState> {
        self.check_events().await?;
        self.publish(false).await?;
        if self.tables.iter().any(|table| table.needs_snapshot) {
            // A chunk would otherwise be held while a restored job catches up.
            self.catch_up_visibly().await?;
        }
        for table in 0..self.tables.len() {
            let mut rows_max = self.tables[table].select.batch_rows;
            while *self.snapshots[table].progress() != SnapshotProgress::Done {
                match self.tables[table].key_columns {
                    0 => self.read_whole(table).await?,
                    _ => rows_max = self.read_chunk(table, rows_max).await?,
                }
            }
        }
        while !self.has_new_table {
            self.verify().await?;
            self.follow(|capture| capture.has_new_table || capture.must_verify).await?;
        }
        Ok(self.state())
    }

    /// Reads and emits the next chunk. Returns the most rows that the one after it should have.
    async fn read_chunk(&mut self, number: usize, rows_max: usize) -> Result<usize> {
        let limit = rows_max.min(self.job.batch_rows.load(Relaxed) * BATCHES_IN_CHUNK);
        let mut select =
            Select { limit: Some(limit), is_resumable: true, ..self.tables[number].select.clone() };
        if let [Some(after), _] = self.snapshots[number].bounds() {
            select.conditions.extend(after_operands(self.log.key_operands(number, after)));
        }
        let chunk = self.log.read_chunk(&select).await;
        let (rows, is_cut) = chunk.map_err(|error| self.snapshot_failed(number, error))?;
        let rows = rows.unwrap_or_else(|| RecordBatch::new_empty(Arc::clone(&select.schema)));
        let count = rows.num_rows();
        let last_key = match is_cut || count == limit {
            true => keys::texts(&self.tables[number], &rows.slice(count - 1, 1)).map_err(of_arrow)?.pop(),
            false => None,
        };
        self.snapshots[number].begin_chunk(last_key);
        self.catch_up().await?;
        if let Some(changed) = self.snapshots[number].end_chunk() {
            let rows = merged(&self.tables[number], rows, changed).map_err(of_arrow)?;
            self.emit_snapshot(number, rows).await?;
            self.record_progress(number).await?;
        }
        // Large rows have filled the batch, and the server has sent the others in vain.
        Ok(if is_cut { count } else { select.batch_rows.min(rows_max * 2) })
    }

    /// Reads a table without a key in one query. Changes cannot be applied to its rows, so the query must begin
    /// between two positions with no change of the table.
    async fn read_whole(&mut self, number: usize) -> Result<()> {
        let select = Select { is_resumable: true, ..self.tables[number].select.clone() };
        for _ in 0..KEYLESS_TRIES {
            let connection = self.job.declared[0].options.database.connect().await?;
            self.catch_up_visibly().await?;
            self.has_changed[number] = false;
            let mut batches =
                connection.scan(select.clone()).await.map_err(|error| self.snapshot_failed(number, error))?;
            self.catch_up().await?;
            if self.has_changed[number] {
                continue;
            }
            while let Some(rows) =
                batches.try_next().await.map_err(|error| self.snapshot_failed(number, error))?
            {
                self.emit_snapshot(number, rows).await?;
            }
            self.snapshots[number] = TableSnapshot::new(SnapshotProgress::Done);
            return self.record_progress(number).await;
        }
        Err(Error::Invalid(format!(
            "{} has no primary key to read it by, and was changed during each of {KEYLESS_TRIES} tries to begin its \
             snapshot: ask the administrator for a key, or to pause its writers while the job starts",
            select.table.sql
        )))
    }

    async fn emit_snapshot(&mut self, number: usize, rows: RecordBatch) -> Result<()> {
        self.job.metrics.send_modify(|metrics| metrics.snapshot_rows += rows.num_rows() as u64);
        let running = &self.added_columns(number).running;
        if running.is_empty() {
            return self.emit(number, &vec![SNAPSHOT_ROW; rows.num_rows()], rows).await;
        }
        let rows = as_updates(&rows, running).map_err(of_arrow)?;
        let update =
            [RowKind::UpdateBefore, RowKind::UpdateAfter].map(|kind| RowChange { kind, ..SNAPSHOT_ROW });
        self.emit(number, &update.repeat(rows.num_rows() / 2), rows).await
    }

    fn added_columns(&self, number: usize) -> &AddedColumns {
        &self.states[&self.tables[number].id].added
    }

    async fn record_progress(&mut self, number: usize) -> Result<()> {
        let progress = self.snapshots[number].progress().clone();
        if progress == SnapshotProgress::Done {
            tracing::info!(table = self.tables[number].select.table.sql, "the snapshot is done");
        }
        if let Some(state) = Arc::make_mut(&mut self.states).get_mut(&self.tables[number].id) {
            state.progress = progress;
            state.added.advance(&mut state.progress);
            self.snapshots[number] = TableSnapshot::new(state.progress.clone());
        }
        self.publish(false).await
    }

    /// Reads the log up to where it ends now.
    async fn catch_up(&mut self) -> Result<()> {
        self.log.mark_end().await.map_err(|error| failed(self.job, error))?;
        self.follow(|capture| capture.log.has_reached_mark()).await?;
        self.job.metrics.send_modify(|metrics| metrics.read_through_ms = None);
        Ok(())
    }

    /// Also waits for the changes that the driver has skipped, or that came before the start.
    async fn catch_up_visibly(&mut self) -> Result<()> {
        self.catch_up().await?;
        self.log.await_visible(WithheldChanges::default()).await.map_err(|error| failed(self.job, error))
    }

    /// Reads the log until `is_done` holds between two transactions.
    async fn follow(&mut self, is_done: fn(&Self) -> bool) -> Result<()> {
        let mut flushed = Instant::now();
        let mut is_between = true;
        let mut may_wait = false;
        // Whether a batch has filled since the reader last caught up.
        let mut has_backlog = false;
        while !(is_between && is_done(self)) {
            let event = self.log.read(take(&mut may_wait), &mut self.changes).await;
            let event = event.map_err(|error| failed(self.job, error))?;
            self.check_events().await?;
            if event == LogEvent::CaughtUp {
                may_wait = true;
            } else {
                is_between = event == LogEvent::BetweenTransactions;
            }
            let is_full = self.is_full();
            has_backlog |= is_full;
            if is_between
                && (is_full
                    || may_wait
                    || self.job.output.held.is_some()
                    || flushed.elapsed() > FLUSH_INTERVAL)
            {
                let is_live =
                    self.snapshots.iter().all(|snapshot| *snapshot.progress() == SnapshotProgress::Done);
                self.publish(may_wait && is_live).await?;
                if may_wait {
                    self.job.metrics.send_modify(|metrics| metrics.read_through_ms = None);
                }
                if may_wait && is_live && !take(&mut has_backlog) {
                    match self.job.fetch_interval {
                        Some(interval) => sleep_until(interval.next_fetch()).await,
                        None => sleep(PAUSE).await,
                    }
                }
                flushed = Instant::now();
            } else if is_full {
                self.flush().await?;
            }
        }
        self.publish(false).await
    }

    async fn check_events(&mut self) -> Result<()> {
        let mut altered = take(&mut self.changes.altered);
        altered.retain(|number| self.tables[*number].is_synced);
        // First, because the planner knows best how to go on without a dropped column.
        if !altered.is_empty() {
            let connection = self.job.declared[0].options.database.connect().await?;
            for number in altered {
                synced_tables::check(&self.job.declared[self.owners[number]], connection.as_ref()).await?;
            }
        }
        for (table, what) in take(&mut self.changes.losses) {
            let table = &self.tables[table];
            table.policy.found(format!("{} {what}", table.select.table.sql))?;
        }
        self.note_rewritten()?;
        for name in take(&mut self.changes.created) {
            let is_read = |number: usize| self.tables[number].name == name && !self.log.is_replaced(number);
            let is_new = self.job.declared.iter().any(|table| table.options.matches(&name))
                && !(0..self.tables.len()).any(is_read);
            if is_new && self.tables[0].is_synced && self.exists(&name).await? {
                return Err(synced_tables::changed(&name, "is new"));
            }
            if !is_new || self.tables[0].is_synced || self.unread.contains(&name) {
                continue;
            }
            // A temporary slot would end with the connection, which must be opened again for a new table.
            if self.job.declared[0].options.is_postgres && !self.job.settings.takes_checkpoints {
                self.tables[0].policy.possible(format!(
                    "the new table `{}` is not read, because the job takes no checkpoints; start the job again",
                    name.name
                ));
                self.unread.push(name);
            } else {
                self.has_new_table = true;
            }
        }
        Ok(())
    }

    /// A table that the log has created may be gone again, and the next plan would then be the same.
    async fn exists(&mut self, name: &TableName) -> Result<bool> {
        let options = &self.job.declared[0].options;
        let connection = options.database.connect().await?;
        // It waits for the statement that creates the table.
        let _ = connection.describe(name).await;
        Ok(tables::matching(options, connection.as_ref()).await?.contains(name))
    }

    fn is_full(&self) -> bool {
        // A key may move between the tables of a pattern, so their changes must keep their order.
        let has_two_of_one = self.changes.tables.split_last().is_some_and(|((last, _), earlier)| {
            earlier.iter().any(|(table, _)| self.owners[*table] == self.owners[*last])
        });
        has_two_of_one
            || self.changes.rows >= self.job.batch_rows.load(Relaxed)
            || self.changes.bytes >= BATCH_BYTES
    }

    /// Emits what was read, and then the position. The log must be between two transactions.
    async fn publish(&mut self, has_caught_up: bool) -> Result<()> {
        self.flush().await?;
        if let Some(withheld) = self.withheld.take() {
            self.log.await_visible(withheld).await.map_err(|error| failed(self.job, error))?;
        }
        let unread = self.snapshots.iter().filter(|snapshot| *snapshot.progress() != SnapshotProgress::Done);
        self.job.metrics.send_modify(|metrics| {
            metrics.tables = self.tables.len() as u32;
            metrics.tables_in_snapshot = unread.count() as u32;
            metrics.held_bytes = self.log.held_bytes();
        });
        let state = self.state();
        self.job.output.state(state, has_caught_up).await
    }

    fn state(&self) -> ReaderState {
        ReaderState {
            log: self.log.position(),
            tables: Arc::clone(&self.states),
            checksums: self.checksums.clone(),
        }
    }

    async fn flush(&mut self) -> Result<()> {
        for (number, mut changes) in take(&mut self.changes).tables {
            let rows = self.log.take_rows(number).map_err(|error| self.snapshot_failed(number, error))?;
            let Some(mut rows) = rows else { continue };
            let time_ms = changes.last().map(|change| change.time_ms);
            self.job.metrics.send_modify(|metrics| metrics.read_through_ms = time_ms);
            if *self.snapshots[number].progress() != SnapshotProgress::Done {
                let is_emitted = self.apply_to_snapshot(number, &rows, &changes).await?;
                let running = &self.added_columns(number).running;
                if running.is_empty() {
                    let mut flags = is_emitted.iter();
                    changes.retain(|_| flags.next() == Some(&true));
                    rows = filter_record_batch(&rows, &BooleanArray::from(is_emitted)).map_err(of_arrow)?;
                } else {
                    rows = with_nulls(&rows, running, |row| !is_emitted[row]).map_err(of_arrow)?;
                }
            }
            self.emit(number, &changes, rows).await?;
        }
        Ok(())
    }

    /// Returns for each change whether it is emitted.
    async fn apply_to_snapshot(
        &mut self,
        number: usize,
        rows: &RecordBatch,
        changes: &[RowChange],
    ) -> Result<Vec<bool>> {
        let is_read_again = !self.added_columns(number).waiting.is_empty();
        let table = &self.tables[number];
        let snapshot = &mut self.snapshots[number];
        let keys = keys::texts(table, rows).map_err(of_arrow)?;
        let mut places = Vec::new();
        for bound in snapshot.bounds() {
            let answers = keys::are_at_most(self.log.as_mut(), (number, table), &keys, bound).await;
            places.push(answers.map_err(|error| failed(self.job, error))?);
        }
        let mut is_emitted = Vec::with_capacity(changes.len());
        for (row, (key, change)) in keys.iter().zip(changes).enumerate() {
            let place = KeyPlace { is_at_most_emitted: places[0][row], is_at_most_chunk_end: places[1][row] };
            is_emitted
                .push(snapshot.apply(key, place, || change.kind.adds_row().then(|| rows.slice(row, 1))));
            if !is_emitted[row] || is_read_again {
                self.has_changed[number] = true;
                let withheld = self.withheld.get_or_insert_default();
                if withheld.transactions.last() != Some(&change.transaction) {
                    withheld.transactions.push(change.transaction);
                }
                withheld.last_key = (!key.is_empty()).then_some((number, key.clone()));
            }
        }
        snapshot.limit_changes(CHUNK_CHANGES_MAX);
        Ok(is_emitted)
    }

    async fn emit(&mut self, number: usize, changes: &[RowChange], rows: RecordBatch) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        let rows = with_nulls(&rows, &self.added_columns(number).waiting, |_| true).map_err(of_arrow)?;
        self.add_to_checksums(number, &rows, changes);
        let rows = self
            .log
            .with_declared_types(number, rows)
            .map_err(|error| self.snapshot_failed(number, error))?;
        let owner = self.owners[number];
        let batch = with_metadata(&self.job.declared[owner], &self.tables[number].name, &rows, changes);
        self.job.output.rows(owner, batch.map_err(of_arrow)?).await
    }

    fn snapshot_failed(&self, number: usize, error: DriverError) -> Error {
        self.job.declared[0].options.database.failed("read table", &self.tables[number].name.name, error)
    }
}

/// Replaces the rows of a chunk that have changed.
fn merged(
    table: &CapturedTable,
    rows: RecordBatch,
    changed: ChangedRows<RecordBatch>,
) -> Result<RecordBatch, ArrowError> {
    if changed.is_empty() {
        return Ok(rows);
    }
    let is_kept = keys::texts(table, &rows)?.into_iter().map(|key| !changed.contains_key(&key));
    let kept = filter_record_batch(&rows, &BooleanArray::from(Vec::from_iter(is_kept)))?;
    concat_batches(rows.schema_ref(), changed.values().flatten().chain([&kept]))
}

fn failed(job: &LogTask, error: DriverError) -> Error {
    let options = &job.declared[0].options;
    options.database.failed(ACTION, &options.id.name, error)
}

fn of_arrow(error: ArrowError) -> Error {
    Error::Rows(error.into())
}
