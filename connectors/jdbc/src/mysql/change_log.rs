//! Implements [`ChangeLog`] by reading the binlog as a replica.

mod lookahead;

use std::{sync::Arc, time::Duration};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use bytes::Buf as _;
use futures::{FutureExt as _, StreamExt as _};
use mysql_async::{
    BinlogStream,
    binlog::{
        BinlogChecksumAlg, EventType, StatusVarKey,
        events::{Event, EventData, RowsEventData, StatusVarVal, StatusVars, TableMapEvent},
    },
};
use mysql_common::constants::SqlMode;
use tokio::time::timeout;

use super::{
    binlog::{BinlogOffset, BinlogServer, MARIADB_GTID_EVENT, SILENCE_MAX, with_advice},
    client::Client,
    describe,
    error::{closed, permanent},
    gtids::{Gtid, GtidSet},
    logged_statement::LoggedStatement,
    logged_table::{BinlogTable, columns_of},
    read,
    url::Url,
};
use crate::driver::{
    DriverError, DriverResult, ErrorKind, Select,
    change_log::{
        ChangeBuffer, ChangeLog, KeyText, LogEvent, LogPosition, LogStart, OpenLog, RowChange, RowKind,
        TableDefinition, WithheldChanges, converted,
    },
};
use crate::schema::TableName;

/// The flag of MariaDB's GTID event for a statement that no commit follows.
const STANDALONE: u8 = 1;
const MARIADB_COMPRESSED_EVENTS: std::ops::RangeInclusive<u8> = 165..=171;
const CHECKSUM_BYTES: usize = 4;

/// The events since the last commit.
#[derive(Default)]
struct OpenTransaction {
    gtid: Option<Gtid>,
    /// Whether a commit will follow. Otherwise one statement is the whole transaction.
    has_begun: bool,
    /// The id that the log uses for each captured table that the transaction changes.
    tables: Vec<(u64, usize)>,
}

pub struct MySqlLog {
    client: Client,
    url: Arc<Url>,
    server: BinlogServer,
    stream: BinlogStream,
    tables: Vec<BinlogTable>,
    /// The tables that are new to a restored job. Their events are skipped up to where they were described.
    added: Vec<usize>,
    described_at: BinlogOffset,
    /// While the log is read ahead, whether each table has had rows.
    has_rows_ahead: Option<Vec<bool>>,
    /// Its `gtids`, `name` and `offset` are not kept up to date.
    position: LogPosition,
    gtids: Option<GtidSet>,
    /// The end of the last whole transaction or heartbeat.
    offset: BinlogOffset,
    /// The end of the last transaction that has changed a captured table.
    last_change: BinlogOffset,
    /// The end of the last event in the current file.
    read_bytes: u64,
    transaction: Option<OpenTransaction>,
    mark: BinlogOffset,
    timeout: Duration,
    without_triggers: Vec<TableName>,
}

impl MySqlLog {
    /// `replica` becomes the stream.
    pub async fn open(
        mut client: Client,
        replica: Client,
        url: Arc<Url>,
        request: OpenLog<'_>,
    ) -> DriverResult<Self> {
        let OpenLog { tables: captured, restored, settings, .. } = request;
        let server = BinlogServer::of(&mut client).await?;
        server.check(&mut client, captured).await?;
        client.execute(b"SET time_zone = '+00:00'").await?;
        let (offset, gtids) = server.start(&mut client, settings, restored).await?;
        let described_at = server.end(&mut client).await?;
        let mut tables = Vec::new();
        let mut added = Vec::new();
        let is_assumed = restored.is_none() && settings.start != LogStart::Latest;
        for (number, table) in captured.iter_mut().enumerate() {
            let columns = columns_of(&table.select.table);
            if columns != columns_of(&describe::table(&mut client, &url, &table.name).await?) {
                return Err(DriverError::new(
                    ErrorKind::Transient,
                    "a table was altered while the job started",
                ));
            }
            let stored = restored.and_then(|at| at.tables.get(&table.id)).cloned();
            added.extend((restored.is_some() && stored.is_none()).then_some(number));
            let definition =
                stored.unwrap_or(TableDefinition { columns, is_assumed, ..TableDefinition::default() });
            tables.push(BinlogTable::open(&mut client, &url, table, definition).await?);
        }
        if (restored.is_some() || settings.start == LogStart::Latest) && !server.is_mariadb() {
            server.await_visible(&mut client, &offset, gtids.as_ref(), settings.timeout).await?;
        }
        let mut log = Self {
            stream: server.stream(replica, &offset, gtids.as_ref(), settings.server_id).await?,
            client,
            url,
            position: LogPosition { server: server.id(), ..LogPosition::default() },
            server,
            tables,
            added,
            described_at,
            has_rows_ahead: None,
            gtids,
            read_bytes: offset.offset,
            offset,
            last_change: BinlogOffset::default(),
            transaction: None,
            mark: BinlogOffset::default(),
            timeout: settings.timeout,
            without_triggers: settings.without_triggers.clone(),
        };
        if is_assumed {
            log.read_ahead(settings.server_id).await?;
        }
        log.store_definitions();
        Ok(log)
    }

    fn store_definitions(&mut self) {
        let known = self.tables.iter().enumerate().filter(|(number, _)| !self.added.contains(number));
        self.position.tables =
            Arc::new(known.map(|(_, table)| (table.id.clone(), table.definition.clone())).collect());
    }

    async fn apply(&mut self, event: &Event, changes: &mut ChangeBuffer) -> DriverResult<()> {
        let header = event.header();
        if has_wrong_checksum(event) {
            return Err(permanent(format!(
                "an event after byte {} of the binlog {} does not match its checksum: ask the administrator to \
                 check the disk, and start the job without state",
                self.read_bytes, self.offset.file
            )));
        }
        // Events that the server makes up, and those within a compressed transaction, have no position.
        self.read_bytes = self.read_bytes.max(header.log_pos().into());
        match event
            .read_data()
            .map_err(|error| permanent(format!("an event of the binlog is damaged: {error}")))?
        {
            Some(EventData::RotateEvent(rotate)) => {
                let name = rotate.name_raw();
                // The first event comes before the one that says whether events end with a checksum.
                let has_checksum = name.len() == self.described_at.file.len() + CHECKSUM_BYTES;
                let name = &name[..name.len() - if has_checksum { CHECKSUM_BYTES } else { 0 }];
                self.offset.file = String::from_utf8_lossy(name).into_owned();
                self.read_bytes = rotate.position();
            }
            Some(EventData::GtidEvent(gtid)) => {
                let tag = gtid.tag().map(|tag| format!(":{tag}")).unwrap_or_default();
                let source = format!("{}{tag}", uuid::Uuid::from_bytes(gtid.sid()));
                let gtid = Some(Gtid::MySql { source, number: gtid.gno() });
                self.transaction = Some(OpenTransaction { gtid, ..OpenTransaction::default() });
            }
            Some(EventData::AnonymousGtidEvent(_)) => self.transaction = Some(OpenTransaction::default()),
            Some(EventData::QueryEvent(query)) => {
                self.statement(&query.query(), &query.schema(), query.status_vars(), changes).await?
            }
            Some(EventData::ExecuteLoadQueryEvent(load)) => {
                self.statement(&load.query(), &load.schema(), load.status_vars(), changes).await?
            }
            Some(EventData::TableMapEvent(map)) => self.table_map(&map, event.data()).await?,
            Some(EventData::RowsEvent(rows)) => {
                self.rows(&rows, i64::from(header.timestamp()) * 1_000, changes)?
            }
            Some(EventData::XidEvent(_)) => self.commit(),
            Some(EventData::XaPrepareLogEvent(body)) => {
                let is_committed = body.first() == Some(&1);
                if !is_committed {
                    self.lose_transaction(
                        "was changed in an XA transaction, which may still be rolled back",
                        changes,
                    );
                }
                self.commit();
            }
            Some(EventData::IncidentEvent(_)) => {
                let what = "may have changes that the server has failed to log: start the job without state";
                changes.losses.extend((0..self.tables.len()).map(|number| (number, what.to_owned())));
            }
            None if header.event_type_raw() == MARIADB_GTID_EVENT => {
                let mut body = event.data();
                let number = body.try_get_u64_le()?;
                let domain = body.try_get_u32_le()?;
                let has_begun = body.try_get_u8()? & STANDALONE == 0;
                let gtid = Some(Gtid::MariaDb { domain, server: header.server_id(), number });
                self.transaction = Some(OpenTransaction { gtid, has_begun, tables: Vec::new() });
            }
            None if MARIADB_COMPRESSED_EVENTS.contains(&header.event_type_raw()) => {
                return Err(permanent(
                    "the binlog has compressed events: ask the administrator to turn off `log_bin_compress`, and \
                     start the job without state",
                ));
            }
            _ => {}
        }
        Ok(())
    }

    async fn statement(
        &mut self,
        sql: &str,
        database: &str,
        session: &StatusVars<'_>,
        changes: &mut ChangeBuffer,
    ) -> DriverResult<()> {
        if sql == "BEGIN" || sql.starts_with("XA START") {
            self.transaction.get_or_insert_default().has_begun = true;
            return Ok(());
        }
        if sql.starts_with("ROLLBACK") {
            self.lose_transaction(
                "has logged rows that may have been rolled back, in a transaction with a temporary or MyISAM table",
                changes,
            );
        }
        if !["COMMIT", "ROLLBACK"].contains(&sql) {
            let mut statement = LoggedStatement::new(sql, database, self.server.ignores_case());
            statement.is_strict = is_strict(session);
            statement.without_triggers.clone_from(&self.without_triggers);
            changes.created.extend(statement.created());
            for number in 0..self.tables.len() {
                if self.has_rows_ahead.is_some() {
                    self.count_statement(&statement, number)?;
                } else if !self.added.contains(&number) && !self.skip_statement(&statement, number) {
                    self.follow_statement(&statement, number, changes).await?;
                }
            }
            if self.transaction.as_ref().is_some_and(|transaction| transaction.has_begun) {
                return Ok(());
            }
        }
        self.commit();
        Ok(())
    }

    async fn follow_statement(
        &mut self,
        statement: &LoggedStatement,
        number: usize,
        changes: &mut ChangeBuffer,
    ) -> DriverResult<()> {
        let table = &mut self.tables[number];
        let read = Vec::from_iter(table.select.columns.iter().map(|mapped| &mapped.column));
        let earlier = table.definition.columns.clone();
        let mut stated = Vec::new();
        if let Err(what) = statement.apply(&table.name, &mut table.definition.columns, &read, &mut stated) {
            // A job that goes on regardless describes the table again.
            if statement.loses_columns(&table.name, &what) {
                table.definition.columns.clear();
            }
            changes.losses.push((number, what));
        }
        let has_other_columns = table.definition.columns != earlier;
        if statement.alters(&table.name) {
            changes.altered.push(number);
            let checked = async {
                table.describe_altered(&mut self.client, &self.url).await?;
                self.server.unlogged_changes(&mut self.client, &table.name).await
            };
            match checked.await {
                Ok(unlogged) => changes.losses.extend(unlogged.map(|what| (number, what))),
                // A later statement of the log says what has become of the table.
                Err(error) if error.kind == ErrorKind::NoTable => {}
                Err(error) => return Err(error),
            }
            table.set_stated_types(stated);
            changes.losses.extend(table.converted_column(&earlier).map(|name| (number, converted(name))));
        }
        if has_other_columns {
            table.layout = None;
            self.store_definitions();
        }
        Ok(())
    }

    async fn table_map(&mut self, map: &TableMapEvent<'_>, body: &[u8]) -> DriverResult<()> {
        let is_same = |logged: &[u8], name: &str| match self.server.ignores_case() {
            true => logged.eq_ignore_ascii_case(name.as_bytes()),
            false => logged == name.as_bytes(),
        };
        let transaction = self.transaction.get_or_insert_default();
        let mut has_described = false;
        for (number, table) in self.tables.iter_mut().enumerate() {
            let database = table.name.schema.as_deref().unwrap_or_default();
            if !is_same(map.table_name_raw(), &table.name.name) || !is_same(map.database_name_raw(), database)
            {
                continue;
            }
            if !transaction.tables.contains(&(map.table_id(), number)) {
                transaction.tables.push((map.table_id(), number));
            }
            if let Some(has_rows) = &mut self.has_rows_ahead {
                has_rows[number] = true;
            } else if !self.added.contains(&number) {
                has_described |= table.set_layout(&mut self.client, &self.url, map, body).await?;
            }
        }
        if has_described {
            self.store_definitions();
        }
        Ok(())
    }

    fn rows(
        &mut self,
        event: &RowsEventData<'_>,
        time_ms: i64,
        changes: &mut ChangeBuffer,
    ) -> DriverResult<()> {
        let images = [event.columns_before_image(), event.columns_after_image()];
        let kinds: &[RowKind] = match images {
            [Some(_), Some(_)] => &[RowKind::UpdateBefore, RowKind::UpdateAfter],
            [Some(_), None] => &[RowKind::Delete],
            _ => &[RowKind::Insert],
        };
        let is_whole =
            images.iter().flatten().all(|columns| columns.count_ones() as u64 == event.num_columns())
                && !matches!(event, RowsEventData::PartialUpdateRowsEvent(_));
        let tables = self.transaction.iter().flat_map(|transaction| &transaction.tables);
        for (_, number) in
            tables.filter(|(id, number)| *id == event.table_id() && !self.added.contains(number))
        {
            if !is_whole {
                let what = "was changed by a session that logs only parts of rows: ask the administrator for \
                            `binlog_row_image` = FULL and no `binlog_row_value_options`, and start the job without state";
                changes.losses.push((*number, what.to_owned()));
                continue;
            }
            let mut data = event.rows_data();
            for kind in kinds.iter().copied().cycle() {
                let bytes = data.len();
                if bytes == 0 {
                    break;
                }
                self.tables[*number].push(&mut data)?;
                changes.record(*number, RowChange { kind, time_ms, transaction: 0 }, bytes - data.len());
            }
        }
        Ok(())
    }

    fn lose_transaction(&self, what: &str, changes: &mut ChangeBuffer) {
        let tables = self.transaction.iter().flat_map(|transaction| &transaction.tables);
        changes
            .losses
            .extend(tables.map(|(_, number)| (*number, format!("{what}: start the job without state"))));
    }

    fn commit(&mut self) {
        let Some(transaction) = self.transaction.take() else { return };
        if let (Some(gtids), Some(gtid)) = (&mut self.gtids, transaction.gtid) {
            gtids.insert(gtid);
        }
        if !transaction.tables.is_empty() {
            self.last_change.file.clone_from(&self.offset.file);
            self.last_change.offset = self.read_bytes;
        }
    }
}

fn is_strict(session: &StatusVars<'_>) -> bool {
    let strict = SqlMode::MODE_STRICT_TRANS_TABLES | SqlMode::MODE_STRICT_ALL_TABLES;
    session.get_status_var(StatusVarKey::SqlMode).is_some_and(
        |variable| matches!(variable.get_value(), Ok(StatusVarVal::SqlMode(mode)) if mode.get().intersects(strict)),
    )
}

#[async_trait]
impl ChangeLog for MySqlLog {
    async fn read(&mut self, may_wait: bool, changes: &mut ChangeBuffer) -> DriverResult<LogEvent> {
        let event = match self.stream.next().now_or_never() {
            Some(event) => event,
            None if !may_wait => return Ok(LogEvent::CaughtUp),
            None => timeout(SILENCE_MAX, self.stream.next()).await.map_err(|_| {
                DriverError::new(
                    ErrorKind::Transient,
                    format!("no answer within {} s", SILENCE_MAX.as_secs()),
                )
            })?,
        };
        let event = event.ok_or_else(closed)?.map_err(|error| with_advice(error.into()))?;
        self.apply(&event, changes).await?;
        if self.transaction.is_some() {
            return Ok(LogEvent::WithinTransaction);
        }
        self.offset.offset = self.read_bytes;
        if !self.added.is_empty() && self.offset.has_reached(&self.described_at) {
            self.added.clear();
            self.store_definitions();
        }
        Ok(LogEvent::BetweenTransactions)
    }

    fn take_rows(&mut self, table: usize) -> DriverResult<Option<RecordBatch>> {
        self.tables[table].take_rows().map_err(|error| permanent(error.to_string()))
    }

    fn position(&self) -> LogPosition {
        LogPosition {
            name: self.offset.file.clone(),
            offset: self.offset.offset,
            gtids: self.gtids.as_ref().map(GtidSet::to_string),
            ..self.position.clone()
        }
    }

    async fn mark_end(&mut self) -> DriverResult<()> {
        self.mark = self.server.end(&mut self.client).await?;
        Ok(())
    }

    fn has_reached_mark(&self) -> bool {
        self.offset.has_reached(&self.mark)
    }

    async fn await_visible(&mut self, withheld: WithheldChanges) -> DriverResult<()> {
        let waiting =
            self.server.await_visible(&mut self.client, &self.last_change, self.gtids.as_ref(), self.timeout);
        if !waiting.await?
            && let Some((number, key)) = withheld.last_key
        {
            // Transactions commit in the order of the log, and each keeps its rows locked until queries see them.
            let table = &self.tables[number];
            let is_key =
                table.key_operands(&key).into_iter().map(|(column, value)| format!("{column} = {value}"));
            let is_key = Vec::from_iter(is_key).join(" AND ");
            self.client
                .query(&format!("SELECT 1 FROM {} WHERE {is_key} LOCK IN SHARE MODE", table.select.table.sql))
                .await?;
        }
        Ok(())
    }

    async fn read_chunk(&mut self, select: &Select) -> DriverResult<(Option<RecordBatch>, bool)> {
        read::first_batch(&mut self.client, select, self.url.zero_dates).await
    }

    fn key_operands(&self, table: usize, key: &KeyText) -> Vec<(String, String)> {
        self.tables[table].key_operands(key)
    }

    async fn query(&mut self, sql: &str) -> DriverResult<Vec<Vec<Option<String>>>> {
        self.client.query(sql).await
    }

    fn with_declared_types(&self, table: usize, rows: RecordBatch) -> DriverResult<RecordBatch> {
        self.tables[table].with_local_times(rows).map_err(|error| permanent(error.to_string()))
    }
}

/// By default, a server sends its binlog unchecked. Events without a time are not from the file, and the server
/// changes a file's first event as it sends it.
fn has_wrong_checksum(event: &Event) -> bool {
    let header = event.header();
    let is_stored =
        header.timestamp() != 0 && header.event_type_raw() != EventType::FORMAT_DESCRIPTION_EVENT as u8;
    // The events within a compressed transaction have no checksum of their own.
    let stated = event.checksum().filter(|_| is_stored && event.footer().get_checksum_enabled());
    stated.is_some_and(|stated| {
        u32::from_le_bytes(stated) != event.calc_checksum(BinlogChecksumAlg::BINLOG_CHECKSUM_ALG_CRC32)
    })
}
