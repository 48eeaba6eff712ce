//! Finds the position for `scan.startup.mode` = `timestamp`. Only the events themselves have their times.

use futures::StreamExt as _;
use mysql_async::{
    BinlogStream,
    binlog::{EventType, events::BinlogEventHeader},
};
use tokio::time::timeout;

use super::{
    binlog::{BinlogOffset, BinlogServer, FIRST_OFFSET, MARIADB_GTID_EVENT, SILENCE_MAX, with_advice},
    client::Client,
    error::{closed, permanent},
};
use crate::driver::{DriverResult, change_log::CapturedTable};

/// The events with which a transaction begins.
const TRANSACTION_STARTS: [u8; 4] = [
    EventType::GTID_EVENT as u8,
    EventType::GTID_TAGGED_LOG_EVENT as u8,
    EventType::ANONYMOUS_GTID_EVENT as u8,
    MARIADB_GTID_EVENT,
];

/// Returns the start of the first transaction in the second of `time_ms` or later.
pub async fn offset_at<F: Future<Output = DriverResult<Client>>>(
    client: &mut Client,
    connect: impl Fn() -> F,
    tables: &[CapturedTable],
    time_ms: u64,
) -> DriverResult<BinlogOffset> {
    let server = BinlogServer::of(client).await?;
    server.check(client, tables).await?;
    let is_earlier = |event: &BinlogEventHeader| u64::from(event.timestamp()) < time_ms / 1_000;
    let is_future =
        client.query(&format!("SELECT 1 FROM DUAL WHERE UNIX_TIMESTAMP() < {}", time_ms / 1_000)).await?;
    if !is_future.is_empty() {
        return Err(permanent(
            "`scan.startup.timestamp-millis` is after the server's time: give a past time in epoch milliseconds",
        ));
    }
    let mut at = BinlogOffset::default();
    for row in client.query("SHOW BINARY LOGS").await.map_err(with_advice)?.into_iter().rev() {
        let mut values = row.into_iter().flatten();
        at = BinlogOffset { file: values.next().unwrap_or_default(), offset: FIRST_OFFSET };
        let size = values.next().and_then(|size| size.parse::<u64>().ok()).unwrap_or(0);
        let mut stream = server.stream(connect().await?, &at, None, None).await?;
        // The first event has the time of the file's creation.
        let mut event = next_stored(&mut stream).await?;
        if !is_earlier(&event) {
            continue;
        }
        while is_earlier(&event) || !TRANSACTION_STARTS.contains(&event.event_type_raw()) {
            let end = u64::from(event.log_pos());
            // A lower position is in the next file.
            if end >= size || end < at.offset {
                return Ok(BinlogOffset { offset: size, ..at });
            }
            at.offset = end;
            event = next_stored(&mut stream).await?;
        }
        return Ok(at);
    }
    for table in tables.iter().filter(|_| !at.file.ends_with(".000001")) {
        let what = "the binlog has expired up to a later time than `scan.startup.timestamp-millis`: start with a \
                    snapshot, and ask the administrator to raise `binlog_expire_logs_seconds`";
        table.policy.found(what).map_err(|error| permanent(error.to_string()))?;
    }
    Ok(at)
}

/// Skips the events that have no position in the file.
async fn next_stored(stream: &mut BinlogStream) -> DriverResult<BinlogEventHeader> {
    loop {
        let event = timeout(SILENCE_MAX, stream.next()).await.ok().flatten().ok_or_else(closed)?;
        let header = event.map_err(|error| with_advice(error.into()))?.header();
        if header.log_pos() > 0 {
            return Ok(header);
        }
    }
}
