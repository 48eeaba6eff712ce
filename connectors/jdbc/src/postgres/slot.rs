//! Checks that a server and its tables allow logical replication, and sets up the publication and the slot.

use std::{pin::pin, time::Duration};

use tokio::time::{Instant, sleep, timeout};

use super::{client::Session, condition::string, dialect::Postgres, replication::ReplicationConnection};
use crate::{
    dialect::Dialect as _,
    driver::{
        DriverError, DriverResult, ErrorKind,
        change_log::{CapturedTable, LogPosition, LogSettings, LogStart, POLL_INTERVAL},
    },
};

/// The first version that can publish the changes of partitions as those of their table.
const PARTITION_ROOT_VERSION: u32 = 130_000;

/// How long the connection of a job that has ended may take to leave its slot.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// How often the user is told that a new slot still waits.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The table and its partitions that hold rows, each with its replica identity.
const IDENTITIES: &str = "
    WITH RECURSIVE tree (id) AS (
      SELECT $1::regclass::oid UNION ALL SELECT inhrelid FROM pg_catalog.pg_inherits JOIN tree ON inhparent = id)
    SELECT oid::regclass::text, relreplident, relpersistence FROM pg_catalog.pg_class JOIN tree ON oid = id
    WHERE relkind = 'r'";

/// Whether the publication `p` has all kinds of changes. Version 10 publishes no `TRUNCATE`.
pub const PUBLISHES_ALL: &str =
    "pubinsert AND pubupdate AND pubdelete AND to_json(p) ->> 'pubtruncate' IS DISTINCT FROM 'false'";

pub fn refusal(message: String) -> DriverError {
    DriverError::new(ErrorKind::Permanent, message)
}

/// Checks the server's settings, and returns its version.
pub async fn check_server(session: &Session) -> DriverResult<u32> {
    let sql =
        "SELECT current_setting('server_version_num'), current_setting('wal_level'), pg_is_in_recovery()";
    let found = Vec::from_iter(session.rows(sql).await?.into_iter().flatten().flatten());
    let version = found.first().and_then(|version| version.parse().ok()).unwrap_or(0);
    match &found[..] {
        _ if version < 100_000 => Err(refusal("logical replication needs PostgreSQL 10 or later".to_owned())),
        [_, level, _] if level != "logical" => Err(refusal(format!(
            "`wal_level` is `{level}`: ask the administrator to set it to `logical`, and to restart the server"
        ))),
        // During a failover, the address may lead to a standby for a while.
        [_, _, is_standby] if is_standby == "t" => Err(DriverError::new(
            ErrorKind::Transient,
            "the server is a standby: name the primary in `hostname`",
        )),
        _ => Ok(version),
    }
}

/// Logs in for replication.
pub async fn connect(session: &Session, limit: Duration) -> DriverResult<ReplicationConnection> {
    let url = &session.server.url;
    ReplicationConnection::open(url, limit).await.map_err(|error| match error.kind {
        ErrorKind::Denied | ErrorKind::Login => refusal(format!(
            "{error}: ask the administrator for `ALTER ROLE {} REPLICATION`",
            Postgres.quote(url.user.as_deref().unwrap_or_default())
        )),
        _ => error,
    })
}

/// Checks what a job needs to publish these tables and to create its slot, without doing either.
pub async fn check_rights(
    session: &Session,
    tables: &[CapturedTable],
    settings: &LogSettings,
) -> DriverResult<()> {
    let version = check_server(session).await?;
    connect(session, settings.timeout).await?;
    for table in tables {
        check_identity(session, table).await?;
    }
    session.run("BEGIN").await?;
    let published = publish(session, settings, tables, version).await;
    session.run("ROLLBACK").await?;
    published?;
    let sql = format!(
        "SELECT count(*) < current_setting('max_replication_slots')::int OR bool_or(slot_name = {}) \
         FROM pg_catalog.pg_replication_slots",
        string(settings.slot.as_deref().unwrap_or_default())
    );
    match session.text(&sql).await?.as_deref() {
        Some("t") => Ok(()),
        _ => Err(refusal(
            "all replication slots are taken: ask the administrator to raise `max_replication_slots`"
                .to_owned(),
        )),
    }
}

/// Checks that the log will have the old rows that the table needs. Publishing a table without them would also
/// make the server refuse its owner's updates.
pub async fn check_identity(session: &Session, table: &CapturedTable) -> DriverResult<()> {
    let sql = &table.select.table.sql;
    if table.is_upsert && has_deferrable_key(session, sql).await? {
        return Err(refusal(format!(
            "the primary key of {sql} is deferrable, so two rows may share it for a while: set `changelog-mode` to \
             `all`"
        )));
    }
    for row in session.rows(&IDENTITIES.replace("$1", &string(sql))).await? {
        let [Some(name), Some(identity), Some(persistence)] = &row[..] else { continue };
        if persistence != "p" {
            return Err(refusal(format!(
                "{name} is not logged: ask its owner for `ALTER TABLE {name} SET LOGGED`"
            )));
        }
        if identity != "f" && !(table.is_upsert && identity == "d") {
            let other =
                if table.is_upsert || table.is_synced { "" } else { ", or set `changelog-mode` to `upsert`" };
            return Err(refusal(format!(
                "the log lacks the old rows of {name}: ask its owner for `ALTER TABLE {name} REPLICA IDENTITY \
                 FULL`{other}"
            )));
        }
    }
    Ok(())
}

/// Returns whether two rows may have one key for a part of a transaction.
pub async fn has_deferrable_key(session: &Session, table: &str) -> DriverResult<bool> {
    let sql = format!(
        "SELECT 1 FROM pg_catalog.pg_constraint WHERE conrelid = {}::regclass AND contype = 'p' AND condeferrable",
        string(table)
    );
    Ok(session.text(&sql).await?.is_some())
}

/// Adds the tables that the publication lacks. Returns whether it had to be created.
pub async fn publish(
    session: &Session,
    settings: &LogSettings,
    tables: &[CapturedTable],
    version: u32,
) -> DriverResult<bool> {
    let name = &settings.publication;
    let quoted = Postgres.quote(name);
    let find = format!(
        "SELECT {PUBLISHES_ALL} FROM pg_catalog.pg_publication AS p WHERE pubname = {}",
        string(name)
    );
    let is_new = session.text(&find).await?.is_none();
    let with = if version >= PARTITION_ROOT_VERSION { " WITH (publish_via_partition_root)" } else { "" };
    ensure(session, &find, &format!("CREATE PUBLICATION {quoted}{with}"), settings.may_publish).await?;
    for table in tables {
        // Versions before 15 have no row filters.
        let find = format!(
            "SELECT to_json(t) ->> 'rowfilter' IS NULL FROM pg_catalog.pg_publication_tables AS t \
             WHERE pubname = {} AND schemaname = {} AND tablename = {}",
            string(name),
            string(table.name.schema.as_deref().unwrap_or_default()),
            string(&table.name.name)
        );
        let sql = &table.select.table.sql;
        ensure(session, &find, &format!("ALTER PUBLICATION {quoted} ADD TABLE {sql}"), settings.may_publish)
            .await?;
    }
    Ok(is_new)
}

/// Runs `statement` unless `find` has a row, which must then be true.
async fn ensure(session: &Session, find: &str, statement: &str, may_run: bool) -> DriverResult<()> {
    let outcome = match session.text(find).await? {
        Some(_) => Ok(()),
        None if may_run => session.run(statement).await.map(drop),
        None => {
            Err(DriverError::new(ErrorKind::Denied, "`debezium.publication.autocreate.mode` is `disabled`"))
        }
    };
    // Another job may have run the same statement. Within a transaction, no query follows an error.
    let found = match session.text(find).await {
        Err(_) if outcome.is_err() => None,
        found => found?,
    };
    match (found.as_deref(), outcome) {
        (Some("t"), _) => Ok(()),
        (None, Err(error)) if error.kind == ErrorKind::Denied => Err(refusal(format!(
            "{error}: ask the administrator to run `{statement}`, or name a publication in `debezium.publication.name`"
        ))),
        (None, Err(error)) => Err(error),
        _ => Err(refusal(format!(
            "the publication leaves out changes, unlike one after `{statement}`: name a new one in \
             `debezium.publication.name`"
        ))),
    }
}

struct SlotStatus {
    plugin: String,
    is_own_database: bool,
    is_lost: bool,
    confirmed: u64,
}

/// Finds or creates the slot, and returns its name and the LSN to start at.
pub async fn prepare(
    session: &Session,
    replication: &mut ReplicationConnection,
    settings: &LogSettings,
    restored: Option<&LogPosition>,
    has_new_publication: bool,
) -> DriverResult<(String, u64)> {
    let name =
        restored.map(|at| &at.name).or(settings.slot.as_ref()).unwrap_or(&settings.default_slot).clone();
    let quoted = Postgres.quote(&name);
    // The job's last attempt may still hold a slot that is its own.
    let kind = if restored.is_some() || settings.slot.is_none() {
        ErrorKind::Transient
    } else {
        ErrorKind::Permanent
    };
    let found = free_slot(session, &name, settings.timeout, kind).await?;
    if let Some(slot) = found.as_ref().filter(|slot| slot.plugin != "pgoutput" || !slot.is_own_database) {
        return Err(refusal(format!(
            "the replication slot `{name}` is for another database, or has the plugin `{}` and not `pgoutput`: give \
             `slot.name` a new name",
            slot.plugin
        )));
    }
    if let Some(restored) = restored {
        let what = match found {
            None => {
                "does not exist; a job without checkpoints has a temporary one, and a failover may lose any"
            }
            Some(slot) if slot.is_lost => {
                "was invalidated; ask the administrator to raise `max_slot_wal_keep_size`"
            }
            Some(slot) if slot.confirmed > restored.offset => {
                "has moved past the restored position; only the newest checkpoint or savepoint can be restored"
            }
            Some(_) if has_new_publication => "has lost its publication",
            Some(_) => return Ok((name, restored.offset)),
        };
        return Err(refusal(format!(
            "the replication slot `{name}` {what}. The changes since are gone: start the job without state"
        )));
    }
    match found {
        Some(slot) if !slot.is_lost && !has_new_publication => {
            if settings.start == LogStart::Committed || settings.slot.is_none() {
                return Ok((name, slot.confirmed));
            }
            let end = session.text("SELECT pg_current_wal_flush_lsn()").await?;
            return Ok((name, lsn(&end.unwrap_or_default()).max(slot.confirmed)));
        }
        Some(_) if settings.start == LogStart::Committed => {
            return Err(refusal(format!(
                "the replication slot `{name}` was invalidated, or is older than the publication: start with \
                 `scan.startup.mode` = `initial`"
            )));
        }
        Some(_) => drop(replication.command(&format!("DROP_REPLICATION_SLOT {quoted}")).await?),
        None => {}
    }
    // Nothing can resume a job without checkpoints, so its slot ends with its connection.
    let lifetime = if settings.takes_checkpoints { "" } else { " TEMPORARY" };
    let create = format!("CREATE_REPLICATION_SLOT {quoted}{lifetime} LOGICAL pgoutput NOEXPORT_SNAPSHOT");
    let mut creating = pin!(replication.command(&create));
    let outcome = loop {
        match timeout(WARNING_INTERVAL, &mut creating).await {
            Ok(outcome) => break outcome,
            Err(_) => tracing::warn!(
                "the new replication slot `{name}` waits for PostgreSQL's open transactions: see `pg_stat_activity`"
            ),
        }
    };
    outcome.map_err(|error| match error.message.contains("max_replication_slots") {
        true => refusal(format!("{error}; ask the administrator for a free one")),
        false => error,
    })?;
    let created = session.text(&find_slot("confirmed_flush_lsn", &name)).await?;
    Ok((name, lsn(&created.unwrap_or_default())))
}

/// Drops a slot of the session's database. With `server`, it does so only in that cluster. Returns whether it has.
pub async fn remove(session: &Session, name: &str, server: Option<&str>) -> DriverResult<bool> {
    let mut replication = connect(session, RELEASE_TIMEOUT).await?;
    let own = replication.command("IDENTIFY_SYSTEM").await?;
    if server.is_some_and(|server| server != own) {
        return Ok(false);
    }
    let found = free_slot(session, name, RELEASE_TIMEOUT, ErrorKind::Permanent).await?;
    if !found.is_some_and(|slot| slot.is_own_database) {
        return Ok(false);
    }
    replication.command(&format!("DROP_REPLICATION_SLOT {}", Postgres.quote(name))).await.map(|_| true)
}

/// Returns the size of the log that the server keeps for a slot.
pub async fn held_bytes(session: &Session, name: &str) -> DriverResult<Option<u64>> {
    let bytes = session.text(&find_slot("pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn)", name)).await?;
    Ok(bytes.and_then(|bytes| bytes.parse().ok()))
}

/// Waits until no connection uses the slot, or fails with `kind`.
async fn free_slot(
    session: &Session,
    name: &str,
    limit: Duration,
    kind: ErrorKind,
) -> DriverResult<Option<SlotStatus>> {
    // Versions before 13 have no `wal_status`.
    let columns =
        "active_pid, plugin, database = current_database(), to_json(s) ->> 'wal_status', confirmed_flush_lsn";
    let deadline = Instant::now() + limit;
    loop {
        let row = session.rows(&find_slot(columns, name)).await?.concat();
        let cell = |position: usize| row.get(position).and_then(Option::as_deref).unwrap_or_default();
        if cell(0).is_empty() {
            return Ok((!row.is_empty()).then(|| SlotStatus {
                plugin: cell(1).to_owned(),
                is_own_database: cell(2) == "t",
                is_lost: cell(3) == "lost",
                confirmed: lsn(cell(4)),
            }));
        }
        if Instant::now() >= deadline {
            let message = format!(
                "the replication slot `{name}` is in use by the server's process {}: give each job its own \
                 `slot.name`, or ask the administrator to end that process",
                cell(0)
            );
            return Err(DriverError::new(kind, message));
        }
        sleep(POLL_INTERVAL * 10).await;
    }
}

fn find_slot(columns: &str, name: &str) -> String {
    format!("SELECT {columns} FROM pg_catalog.pg_replication_slots AS s WHERE slot_name = {}", string(name))
}

/// Parses an LSN such as `16/B374D848`.
pub fn lsn(text: &str) -> u64 {
    text.split('/').fold(0, |high, part| (high << 32) | u64::from_str_radix(part, 16).unwrap_or(0))
}
