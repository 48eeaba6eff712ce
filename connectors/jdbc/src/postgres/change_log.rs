//! Implements [`ChangeLog`] by logical replication with `pgoutput`.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use futures::TryStreamExt as _;
use tokio::time::{Instant, sleep};
use tokio_postgres::types::Type;

use super::{
    client::Session,
    decode::Decoder,
    dialect::Postgres,
    logged_table::PublishedTable,
    pgoutput::{ColumnValue, OldRow, PluginMessage},
    replication::{ReplicationStream, StreamMessage},
    scan,
    slot::{self, lsn, refusal},
    table_changes::{definition, loss, publication, rewritten_columns},
    types::EPOCH_US,
};
use crate::{
    dialect::Dialect as _,
    driver::{
        DriverResult, Select,
        change_log::{
            ChangeBuffer, ChangeLog, KeyText, LogEvent, LogPosition, OpenLog, POLL_INTERVAL, RowChange,
            RowKind, TRUNCATED, WithheldChanges,
        },
    },
    schema::TableName,
};

/// The log has no DDL, so the catalog is asked this often which tables have changed or are new.
const CATALOG_INTERVAL: Duration = Duration::from_secs(5);

/// A transaction holds the lock on its id until queries see it.
const RUNNING: &str =
    "SELECT transactionid::text FROM pg_catalog.pg_locks WHERE locktype = 'transactionid' AND granted";

/// Writes and flushes a record. The server sends only flushed records, and others may have committed without one.
const MARK: &str =
    "SET LOCAL synchronous_commit = local; SELECT pg_logical_emit_message(true, 'thalweg', '')";

pub struct PostgresLog {
    session: Session,
    stream: ReplicationStream,
    tables: Vec<PublishedTable>,
    publication: String,
    position: LogPosition,
    /// The open transaction's time and id, with any kind.
    transaction: Option<RowChange>,
    /// The table of the latest `Relation` message, until a change follows.
    last_relation: Option<u32>,
    mark: u64,
    catalog_checked: Instant,
    /// The tables that were replaced or have left the publication, which is reported once.
    replaced: Vec<usize>,
    rewritten: Vec<(usize, String)>,
    held_bytes: Option<u64>,
}

impl PostgresLog {
    pub async fn open(session: Session, request: OpenLog<'_>) -> DriverResult<Self> {
        let OpenLog { tables: captured, restored, settings, confirmed } = request;
        let version = slot::check_server(&session).await?;
        let mut replication = slot::connect(&session, settings.timeout).await?;
        let server = replication.command("IDENTIFY_SYSTEM").await?;
        if restored.is_some_and(|at| at.server != server) {
            return Err(refusal(
                "the restored position is in the log of another cluster: check `hostname`, or start the job without \
                 state"
                    .to_owned(),
            ));
        }
        let mut tables = Vec::new();
        let mut definitions = BTreeMap::new();
        let mut rewritten = Vec::new();
        for (number, table) in captured.iter_mut().enumerate() {
            slot::check_identity(&session, table).await?;
            let current = definition(&session, &table.select.table.sql, &settings.publication).await?;
            let published = PublishedTable::open(&session, table, current.oid).await?;
            if let Some(stored) = restored.and_then(|at| at.tables.get(&table.id)) {
                let columns = rewritten_columns(&table.select, stored, &current);
                rewritten.extend(columns.into_iter().map(|name| (number, name)));
                if let Some(what) = loss(&session, &table.select, stored, &current).await? {
                    let found = table.policy.found(format!("{} {what}", table.select.table.sql));
                    found.map_err(|error| refusal(error.to_string()))?;
                }
            }
            definitions.insert(table.id.clone(), current);
            tables.push(published);
        }
        let is_new = slot::publish(&session, settings, captured, version).await?;
        for definition in definitions.values_mut() {
            definition.publication = publication(&session, &settings.publication, definition.oid).await?;
        }
        let (name, offset) = slot::prepare(&session, &mut replication, settings, restored, is_new).await?;
        let is_added = |id: &String| restored.is_none_or(|at| !at.tables.contains_key(id));
        if definitions.keys().any(is_added) {
            // What they wrote before the table was published is not sent, so the snapshot must have it.
            let running = session.rows(RUNNING).await?.into_iter().flatten().flatten();
            await_end(&session, running.collect()).await?;
        }
        let start = format!(
            "START_REPLICATION SLOT {} LOGICAL {:X}/{:X} (proto_version '1', publication_names '{}')",
            Postgres.quote(&name),
            offset >> 32,
            offset as u32,
            Postgres.quote(&settings.publication).replace('\'', "''")
        );
        Ok(Self {
            held_bytes: slot::held_bytes(&session, &name).await?,
            stream: replication.start(&start, confirmed).await?,
            session,
            tables,
            publication: settings.publication.clone(),
            position: LogPosition { server, name, offset, gtids: None, tables: Arc::new(definitions) },
            transaction: None,
            last_relation: None,
            mark: 0,
            catalog_checked: Instant::now(),
            replaced: Vec::new(),
            rewritten,
        })
    }

    async fn apply(&mut self, message: PluginMessage, changes: &mut ChangeBuffer) -> DriverResult<()> {
        match message {
            PluginMessage::Begin { commit_time_us, transaction } => {
                let time_ms = (commit_time_us + EPOCH_US) / 1_000;
                self.transaction = Some(RowChange { kind: RowKind::Insert, time_ms, transaction });
            }
            PluginMessage::Commit { end_lsn } => {
                self.transaction = None;
                self.position.offset = self.position.offset.max(end_lsn);
            }
            PluginMessage::Relation { oid, has_full_identity, columns } => {
                let parent = self.last_relation.replace(oid);
                for number in 0..self.tables.len() {
                    if self.tables[number].oid == oid {
                        self.tables[number].set_columns(&self.session, &columns).await?;
                        changes.altered.push(number);
                        self.check_table(number, changes).await?;
                    } else if Some(self.tables[number].oid) == parent {
                        self.tables[number].set_partition(oid, has_full_identity);
                        self.check_partition(number, oid, changes).await?;
                    }
                }
            }
            PluginMessage::Change { oid, is_insert, old, mut new } => {
                self.last_relation = None;
                for (new, old) in new.iter_mut().flatten().zip(old.iter().flat_map(|old| &old.cells)) {
                    if *new == ColumnValue::Unchanged && *old != ColumnValue::Null {
                        *new = old.clone();
                    }
                }
                for number in 0..self.tables.len() {
                    if self.tables[number].oid == oid {
                        self.decode(number, is_insert, old.as_ref(), new.as_deref_mut(), changes).await?;
                    }
                }
            }
            PluginMessage::Truncate { oids } => {
                self.last_relation = None;
                let truncated = self.tables.iter().enumerate().filter(|(_, table)| oids.contains(&table.oid));
                changes.losses.extend(truncated.map(|(number, _)| (number, TRUNCATED.to_owned())));
            }
            PluginMessage::Other => {}
        }
        Ok(())
    }

    async fn decode(
        &mut self,
        number: usize,
        is_insert: bool,
        old: Option<&OldRow>,
        new: Option<&mut [ColumnValue]>,
        changes: &mut ChangeBuffer,
    ) -> DriverResult<()> {
        let table = &mut self.tables[number];
        let change =
            self.transaction.ok_or_else(|| refusal("the log has a row outside a transaction".to_owned()))?;
        if !is_insert && !table.is_upsert && !old.is_some_and(|old| table.is_whole(old)) {
            let what = "was changed without its old row: ask its owner for `REPLICA IDENTITY FULL`, also on new \
                        partitions, and start the job without state";
            changes.losses.push((number, what.to_owned()));
            return Ok(());
        }
        if let Some(old) = old
            && !(table.is_upsert && new.as_deref().is_some_and(|new| table.has_same_key(&old.cells, new)))
        {
            let kind = if new.is_some() { RowKind::UpdateBefore } else { RowKind::Delete };
            changes.record(number, RowChange { kind, ..change }, table.push(&old.cells)?);
        }
        if let Some(new) = new {
            if new.contains(&ColumnValue::Unchanged) {
                // Until then, a query does not find a row whose key has changed.
                await_end(&self.session, vec![change.transaction.to_string()]).await?;
                table.fetch_unchanged(&self.session, new).await?;
            }
            let kind = if is_insert { RowKind::Insert } else { RowKind::UpdateAfter };
            changes.record(number, RowChange { kind, ..change }, table.push(new)?);
        }
        Ok(())
    }

    async fn check_catalog(&mut self, changes: &mut ChangeBuffer) -> DriverResult<()> {
        for number in 0..self.tables.len() {
            self.check_table(number, changes).await?;
        }
        let names = self.session.rows(Postgres.find_logged_tables()).await?;
        changes.created.extend(names.into_iter().filter_map(TableName::of_row));
        self.held_bytes = slot::held_bytes(&self.session, &self.position.name).await?;
        self.catalog_checked = Instant::now();
        Ok(())
    }

    /// Finds a partition that was created, filled and dropped between two looks at the catalog.
    async fn check_partition(
        &mut self,
        number: usize,
        oid: u32,
        changes: &mut ChangeBuffer,
    ) -> DriverResult<()> {
        let is_missing = |log: &Self| {
            let known = log.position.tables.get(&log.tables[number].id);
            known.is_some_and(|table| !table.partitions.contains(&oid))
        };
        if is_missing(self) {
            // The transaction may have created it.
            let open = self.transaction.iter().map(|open| open.transaction.to_string());
            await_end(&self.session, open.collect()).await?;
            self.check_table(number, changes).await?;
            changes.losses.extend(is_missing(self).then(|| (number, TRUNCATED.to_owned())));
        }
        Ok(())
    }

    async fn check_table(&mut self, number: usize, changes: &mut ChangeBuffer) -> DriverResult<()> {
        let table = &self.tables[number];
        let Some(known) = self.position.tables.get(&table.id) else { return Ok(()) };
        let current = definition(&self.session, &table.select.table.sql, &self.publication).await?;
        let loss = loss(&self.session, &table.select, known, &current).await?;
        if let Some(what) = loss.filter(|_| !self.replaced.contains(&number)) {
            changes.losses.push((number, what));
            self.replaced
                .extend((current.oid != known.oid || current.publication.is_none()).then_some(number));
        }
        if current != *known && current.oid == known.oid {
            let columns = rewritten_columns(&table.select, known, &current);
            self.rewritten.extend(columns.into_iter().map(|name| (number, name)));
            changes.altered.push(number);
            Arc::make_mut(&mut self.position.tables).insert(table.id.clone(), current);
        }
        Ok(())
    }
}

#[async_trait]
impl ChangeLog for PostgresLog {
    async fn read(&mut self, may_wait: bool, changes: &mut ChangeBuffer) -> DriverResult<LogEvent> {
        match self.stream.next(may_wait).await? {
            None => return Ok(LogEvent::CaughtUp),
            Some(StreamMessage::Data(body)) => self.apply(PluginMessage::parse(body)?, changes).await?,
            Some(StreamMessage::Keepalive(_)) if self.transaction.is_some() => {}
            Some(StreamMessage::Keepalive(sent)) => self.position.offset = self.position.offset.max(sent),
        }
        if self.transaction.is_some() {
            return Ok(LogEvent::WithinTransaction);
        }
        if self.catalog_checked.elapsed() > CATALOG_INTERVAL {
            self.check_catalog(changes).await?;
        }
        Ok(LogEvent::BetweenTransactions)
    }

    fn take_rows(&mut self, table: usize) -> DriverResult<Option<RecordBatch>> {
        self.tables[table].decoder.finish()
    }

    fn position(&self) -> LogPosition {
        self.position.clone()
    }

    async fn mark_end(&mut self) -> DriverResult<()> {
        self.mark = lsn(&self.session.text(MARK).await?.unwrap_or_default());
        self.stream.request_keepalive();
        Ok(())
    }

    fn has_reached_mark(&self) -> bool {
        self.position.offset >= self.mark
    }

    async fn await_visible(&mut self, withheld: WithheldChanges) -> DriverResult<()> {
        await_end(&self.session, withheld.transactions.iter().map(u32::to_string).collect()).await
    }

    async fn read_chunk(&mut self, select: &Select) -> DriverResult<(Option<RecordBatch>, bool)> {
        let session = &self.session;
        let sql = scan::query(select)?;
        let mut rows =
            pin!(session.answer(session.client.query_typed_raw(&sql, Vec::<(i32, Type)>::new())).await?);
        let mut decoder = Decoder::new(&select.schema, select.is_copy)?;
        let mut is_cut = false;
        while let Some(row) = session.answer(rows.try_next()).await? {
            is_cut = decoder.is_full(usize::MAX);
            if !is_cut {
                decoder.push_row(&row)?;
            }
        }
        Ok((decoder.finish()?, is_cut))
    }

    fn key_operands(&self, table: usize, key: &KeyText) -> Vec<(String, String)> {
        self.tables[table].key_operands(key)
    }

    async fn query(&mut self, sql: &str) -> DriverResult<Vec<Vec<Option<String>>>> {
        self.session.rows(sql).await
    }

    fn take_rewritten(&mut self) -> Vec<(usize, String)> {
        std::mem::take(&mut self.rewritten)
    }

    fn is_replaced(&self, table: usize) -> bool {
        self.replaced.contains(&table)
    }

    fn held_bytes(&self) -> Option<u64> {
        self.held_bytes
    }
}

/// Waits until none of the transactions with these ids is running.
async fn await_end(session: &Session, mut transactions: Vec<String>) -> DriverResult<()> {
    let mut warned = Instant::now();
    while !transactions.is_empty() {
        let running = session.rows(RUNNING).await?.concat();
        transactions.retain(|id| running.iter().flatten().any(|other| other == id));
        if let Some(first) = transactions.first() {
            if warned.elapsed() > CATALOG_INTERVAL * 6 {
                tracing::warn!("the snapshot waits for the end of PostgreSQL's transaction {first}");
                warned = Instant::now();
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
