//! Checks that a server's binlog has whole rows, finds positions in it, and opens it as a replica does.

use std::{collections::BTreeMap, time::Duration};

use mysql_async::{BinlogStream, BinlogStreamRequest, Sid};
use tokio::time::{Instant, sleep};

use super::{
    client::Client,
    error::permanent,
    gtids::GtidSet,
    literal::{quoted, string},
    logged_statement::VERSIONED,
};
use crate::{
    driver::{
        DriverError, DriverResult, ErrorKind,
        change_log::{CapturedTable, LogPosition, LogSettings, LogStart, POLL_INTERVAL},
    },
    schema::TableName,
};

/// A quiet server sends its position this often.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// The first event of a file follows its magic number.
pub const FIRST_OFFSET: u64 = 4;
pub const MARIADB_GTID_EVENT: u8 = 162;
/// How long a server may send not even a heartbeat.
pub const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The rows of one `SHOW BINLOG EVENTS`.
const EVENTS_LISTED: u32 = 1_000;

/// Each variable with the value that is needed. A server may lack the variable.
const REQUIRED: [(&str, &str); 5] = [
    ("log_bin", "ON"),
    ("binlog_format", "ROW"),
    ("binlog_row_image", "FULL"),
    ("binlog_row_value_options", ""),
    ("log_bin_compress", "OFF"),
];

/// A byte in one server's binlog.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BinlogOffset {
    pub file: String,
    pub offset: u64,
}

impl BinlogOffset {
    pub fn has_reached(&self, other: &Self) -> bool {
        // The numbers of files get a seventh digit after 999999.
        (self.file.len(), &self.file, self.offset) >= (other.file.len(), &other.file, other.offset)
    }
}

/// The settings of a server.
pub struct BinlogServer(BTreeMap<String, String>);

impl BinlogServer {
    pub async fn of(client: &mut Client) -> DriverResult<Self> {
        let names = "binlog_order_commits gtid_mode innodb_native_foreign_keys log_replica_updates log_slave_updates \
                     lower_case_table_names read_only rpl_semi_sync_master_enabled rpl_semi_sync_source_enabled \
                     server_id server_uuid version";
        let names = Vec::from_iter(names.split(' ').chain(REQUIRED.map(|(name, _)| name)).map(string));
        let rows = client
            .query(&format!("SHOW GLOBAL VARIABLES WHERE Variable_name IN ({})", names.join(", ")))
            .await?;
        let pair = |mut row: Vec<Option<String>>| row.pop().flatten().zip(row.pop().flatten());
        Ok(Self(rows.into_iter().filter_map(pair).map(|(value, name)| (name, value)).collect()))
    }

    fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub fn id(&self) -> String {
        self.0.get("server_uuid").map_or(self.get("server_id"), String::as_str).to_owned()
    }

    pub fn is_mariadb(&self) -> bool {
        self.get("version").contains("MariaDB")
    }

    pub fn ignores_case(&self) -> bool {
        self.get("lower_case_table_names") != "0"
    }

    /// Checks that the log has all changes of these tables.
    pub async fn check(&self, client: &mut Client, tables: &[CapturedTable]) -> DriverResult<()> {
        for (name, needed) in REQUIRED {
            if let Some(value) = self.0.get(name).filter(|value| *value != needed) {
                return Err(permanent(format!(
                    "the server's `{name}` is {value}: ask the administrator to set it to '{needed}'"
                )));
            }
        }
        if self.get("read_only") == "ON"
            && [self.get("log_replica_updates"), self.get("log_slave_updates")].contains(&"OFF")
        {
            return Err(permanent(
                "the server is read-only, and does not log what it replicates: ask the administrator to turn on \
                 `log_replica_updates`, or name the primary in `hostname`",
            ));
        }
        let status = self.status(client).await?;
        let lists =
            |position: usize, database: &str| status[position].split(',').any(|listed| listed == database);
        let is_semi_synchronous =
            [self.get("rpl_semi_sync_master_enabled"), self.get("rpl_semi_sync_source_enabled")]
                .contains(&"ON");
        let commits_late = is_semi_synchronous || self.get("binlog_order_commits") == "OFF";
        for table in tables {
            let database = table.name.schema.as_deref().unwrap_or_default();
            if (!status[2].is_empty() && !lists(2, database)) || lists(3, database) {
                return Err(permanent(format!(
                    "the binlog leaves out the database `{database}`: ask the administrator to change `binlog-do-db` \
                     or `binlog-ignore-db`"
                )));
            }
            let report = |what: &str| table.policy.found(what).map_err(|error| permanent(error.to_string()));
            if table.needs_snapshot && commits_late && !self.is_mariadb() && self.get("gtid_mode") != "ON" {
                report(
                    "the server may log a transaction long before queries see it, and the snapshot may then miss it: \
                     ask the administrator for `gtid_mode` = ON",
                )?;
            }
            if let Some(what) = self.unlogged_changes(client, &table.name).await? {
                report(&format!("{} {what}", table.select.table.sql))?;
            }
        }
        Ok(())
    }

    /// Says why the log does not have the table's changes as queries see them. InnoDB cascades a foreign key without
    /// logging it, unless the server takes that over, as MySQL 9.6 does.
    pub async fn unlogged_changes(
        &self,
        client: &mut Client,
        table: &TableName,
    ) -> DriverResult<Option<String>> {
        if self.get("innodb_native_foreign_keys") == "OFF" {
            return Ok(None);
        }
        // `information_schema` hides a constraint from a user who may only read its table.
        let name = format!("{}.{}", quoted(table.schema.as_deref().unwrap_or_default()), quoted(&table.name));
        let definition = client.query(&format!("SHOW CREATE TABLE {name}")).await?.concat().pop().flatten();
        let definition = definition.unwrap_or_default();
        if definition.lines().any(|line| line.starts_with(')') && line.contains(" WITH SYSTEM VERSIONING")) {
            return Ok(Some(VERSIONED.to_owned()));
        }
        let mut constraints =
            definition.lines().filter_map(|line| line.trim_start().strip_prefix("CONSTRAINT "));
        let name = constraints.find_map(|line| {
            let (name, rest) = line.split_once(" FOREIGN KEY ")?;
            let actions = rest.rsplit(')').next()?;
            (actions.contains("CASCADE") || actions.contains("SET NULL")).then_some(name)
        });
        Ok(name.map(|name| {
            format!(
                "has the foreign key {name}, and the binlog lacks the rows that it deletes or updates: ask the \
                 administrator for MySQL 9.6 or later, or make sure that the application changes those rows itself"
            )
        }))
    }

    /// Returns the file, the offset, and the two lists of databases. MySQL 8.4 has renamed the statement.
    async fn status(&self, client: &mut Client) -> DriverResult<Vec<String>> {
        let version = Vec::from_iter(
            self.get("version").split('.').take(2).filter_map(|part| part.parse::<u32>().ok()),
        );
        let is_renamed = !self.is_mariadb() && version[..] >= [8, 2][..];
        let rows =
            client.query(if is_renamed { "SHOW BINARY LOG STATUS" } else { "SHOW MASTER STATUS" }).await;
        let mut row =
            Vec::from_iter(rows.map_err(with_advice)?.concat().into_iter().map(Option::unwrap_or_default));
        row.resize(4, String::new());
        Ok(row)
    }

    pub async fn end(&self, client: &mut Client) -> DriverResult<BinlogOffset> {
        let status = self.status(client).await?;
        Ok(BinlogOffset { file: status[0].clone(), offset: status[1].parse().unwrap_or(0) })
    }

    /// Returns where to read from. The offset is unknown if the ids of transactions decide.
    pub async fn start(
        &self,
        client: &mut Client,
        settings: &LogSettings,
        restored: Option<&LogPosition>,
    ) -> DriverResult<(BinlogOffset, Option<GtidSet>)> {
        let parse = |text: &str| {
            let parsed = GtidSet::parse(text, self.is_mariadb());
            parsed.ok_or_else(|| permanent(format!("`{text}` is no set of GTIDs for this server")))
        };
        let (offset, gtids) = match (restored, &settings.start) {
            (Some(LogPosition { gtids: Some(gtids), .. }), _) | (None, LogStart::AfterGtids(gtids)) => {
                return Ok((BinlogOffset::default(), Some(parse(gtids)?)));
            }
            (Some(at), _) if at.server != self.id() => {
                return Err(permanent(
                    "the restored position is in the binlog of another server, and has no GTIDs: check `hostname`, or \
                     start the job without state",
                ));
            }
            (Some(at), _) => (BinlogOffset { file: at.name.clone(), offset: at.offset }, None),
            (None, LogStart::Offset { file, offset }) => {
                (BinlogOffset { file: file.clone(), offset: *offset }, None)
            }
            (None, LogStart::Earliest) => {
                let file = first(client, "SHOW BINARY LOGS").await.map_err(with_advice)?;
                (BinlogOffset { file: file.unwrap_or_default(), offset: FIRST_OFFSET }, None)
            }
            _ if self.is_mariadb() => {
                let at = visible_end(client).await?;
                let gtids =
                    first(client, &format!("SELECT BINLOG_GTID_POS({}, {})", string(&at.file), at.offset))
                        .await?;
                (at, gtids.filter(|gtids| !gtids.is_empty()))
            }
            _ if self.get("gtid_mode") == "ON" => {
                (BinlogOffset::default(), first(client, "SELECT @@GLOBAL.gtid_executed").await?)
            }
            _ => (self.end(client).await?, None),
        };
        let offset = if gtids.is_some() { BinlogOffset::default() } else { offset };
        Ok((offset, gtids.as_deref().map(parse).transpose()?))
    }

    /// Waits until queries see the transactions up to a position. Returns `false` if the server cannot tell.
    pub async fn await_visible(
        &self,
        client: &mut Client,
        at: &BinlogOffset,
        gtids: Option<&GtidSet>,
        limit: Duration,
    ) -> DriverResult<bool> {
        let deadline = Instant::now() + limit;
        loop {
            let is_visible = match gtids {
                _ if self.is_mariadb() => visible_end(client).await?.has_reached(at),
                Some(gtids) => {
                    let sql =
                        format!("SELECT GTID_SUBSET({}, @@GLOBAL.gtid_executed)", string(&gtids.to_string()));
                    first(client, &sql).await?.as_deref() == Some("1")
                }
                None if self.get("gtid_mode").starts_with("ON") => return Ok(false),
                None => self.has_committed_anonymous(client, at).await?,
            };
            if is_visible {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                let message = "the server has not committed all transactions that the job has read; after a failover, \
                               ask the administrator whether the new primary lacks some";
                return Err(DriverError::new(ErrorKind::Transient, message));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether all transactions without GTIDs before `at` have committed. The server counts those that it
    /// has logged and not committed, and it commits in the order of the log.
    async fn has_committed_anonymous(&self, client: &mut Client, at: &BinlogOffset) -> DriverResult<bool> {
        let end = self.end(client).await?;
        // A file ends only when all its transactions have committed.
        if end.file != at.file {
            return Ok(true);
        }
        let status = client.query("SHOW GLOBAL STATUS LIKE 'Ongoing_anonymous_transaction_count'").await?;
        let mut unexplained = number(&status.concat(), 1);
        let mut offset = at.offset;
        // A busy server never counts zero. Those that were logged between `at` and the count are the last to commit.
        while unexplained > 0 && offset < end.offset {
            let sql =
                format!("SHOW BINLOG EVENTS IN {} FROM {offset} LIMIT {EVENTS_LISTED}", string(&at.file));
            let events = client.query(&sql).await.map_err(with_advice)?;
            let begins_transaction = |event: &&Vec<Option<String>>| {
                number(event, 1) < end.offset
                    && event.get(2).and_then(Option::as_deref) == Some("Anonymous_Gtid")
            };
            unexplained = unexplained.saturating_sub(events.iter().filter(begins_transaction).count() as u64);
            let next = events.iter().map(|event| number(event, 4)).max();
            offset = next.filter(|next| *next > offset).unwrap_or(end.offset);
        }
        Ok(unexplained == 0)
    }

    /// Turns a connection into the stream of the events from a position.
    pub async fn stream(
        &self,
        mut client: Client,
        at: &BinlogOffset,
        gtids: Option<&GtidSet>,
        server_id: Option<u32>,
    ) -> DriverResult<BinlogStream> {
        if Self::of(&mut client).await?.id() != self.id() {
            let message = "two connections have reached different servers: name one server in `hostname`";
            return Err(DriverError::new(ErrorKind::Transient, message));
        }
        let period = HEARTBEAT_INTERVAL.as_nanos();
        let mut settings = format!(
            "SET @master_heartbeat_period = {period}, @source_heartbeat_period = {period}, @mariadb_slave_capability = 4"
        );
        // A second replica with the same id would end the connection of the first.
        let random = uuid::Uuid::new_v4().as_u128() as u32 | 1 << 30;
        let request = BinlogStreamRequest::new(server_id.unwrap_or(random));
        let request = match gtids {
            Some(set @ GtidSet::MariaDb(_)) => {
                settings += &format!(", @slave_connect_state = '{set}', @slave_gtid_strict_mode = 1");
                request.with_pos(FIRST_OFFSET)
            }
            Some(set) => {
                let sources =
                    set.entries().iter().map(|entry| entry.parse()).collect::<Result<Vec<Sid<'_>>, _>>()?;
                request.with_gtid().with_gtid_set(sources).with_pos(FIRST_OFFSET)
            }
            None => request.with_filename(at.file.as_bytes()).with_pos(at.offset),
        };
        client.execute(settings.as_bytes()).await?;
        client.into_connection()?.get_binlog_stream(request).await.map_err(|error| with_advice(error.into()))
    }
}

/// Returns the end of the last transaction that queries see, which only MariaDB tells.
async fn visible_end(client: &mut Client) -> DriverResult<BinlogOffset> {
    let rows = client.query("SHOW STATUS LIKE 'binlog\\_snapshot\\_%'").await?;
    let value = |row: usize| rows.get(row).and_then(|row| row.get(1).cloned().flatten()).unwrap_or_default();
    Ok(BinlogOffset { file: value(0), offset: value(1).parse().unwrap_or(0) })
}

fn number(row: &[Option<String>], position: usize) -> u64 {
    row.get(position).and_then(|text| text.as_ref()?.parse().ok()).unwrap_or(0)
}

async fn first(client: &mut Client, sql: &str) -> DriverResult<Option<String>> {
    Ok(client.query(sql).await?.into_iter().flatten().next().flatten())
}

/// Adds what to ask for to an error about the log.
pub fn with_advice(error: DriverError) -> DriverError {
    match error.kind {
        ErrorKind::Denied | ErrorKind::Login => permanent(format!(
            "{error}: ask the administrator for `GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.*` to the user"
        )),
        _ if error.message.contains("same server_") => {
            permanent(format!("{error}: give each job its own `server-id`, or none"))
        }
        _ if error.message.contains("(error 1236)") => permanent(format!(
            "{error}. If the binlog has expired, its changes are gone: ask the administrator to raise \
             `binlog_expire_logs_seconds`, and start the job without state"
        )),
        _ => error,
    }
}
