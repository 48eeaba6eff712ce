//! The table `thalweg_commits`, which has the last committed marker of each staging table of a stream.
//!
//! A restored job commits its checkpoint again, perhaps long after the staging tables were dropped. The record
//! tells that case from a staging table that someone dropped before its commit.

use super::staging::{self, Staged};
use crate::{
    dialect::Dialect,
    driver::{Connection, DriverResult},
};

pub const TABLE: &str = "thalweg_commits";

/// More than the flushes of one staging table. Tables of the same name number theirs from random starts.
const PARTS_MAX: i64 = 1 << 40;

/// Creates the table unless it exists. It must be called outside of a transaction.
pub async fn create(connection: &dyn Connection, dialect: &dyn Dialect) -> DriverResult<()> {
    if exists(connection, dialect).await? {
        return Ok(());
    }
    let columns = format!("part {}, staging_table VARCHAR(100)", dialect.part_type().definition);
    connection.begin().await?;
    for statement in dialect.create_staging(TABLE, &columns) {
        if let Err(error) = connection.execute(&statement).await {
            connection.rollback().await?;
            // Another writer may have been faster.
            return if exists(connection, dialect).await? { Ok(()) } else { Err(error) };
        }
    }
    connection.commit().await
}

/// Returns statements that need the privileges of a commit, and change no row.
pub fn trial() -> [String; 2] {
    let no_rows = format!("FROM {TABLE} WHERE 1 = 0");
    [format!("DELETE {no_rows}"), format!("INSERT INTO {TABLE} (part) SELECT part {no_rows}")]
}

async fn exists(connection: &dyn Connection, dialect: &dyn Dialect) -> DriverResult<bool> {
    Ok(staging::find(connection, dialect, TABLE).await?.iter().any(|name| name == TABLE))
}

/// Returns the statements that record the commit of `staged`.
pub fn record(staged: &Staged) -> [String; 2] {
    let Staged { table, marker, .. } = staged;
    let earlier = marker.saturating_sub(PARTS_MAX);
    [
        format!(
            "DELETE FROM {TABLE} WHERE part BETWEEN {earlier} AND {marker} AND staging_table = '{table}'"
        ),
        insertion(*marker, table),
    ]
}

/// Returns the statement by which a user lets a job go on without the staging tables of a sink.
pub fn waiver(staged: &Staged) -> String {
    insertion(0, &staging::sink_prefix(&staged.table))
}

fn insertion(marker: i64, table: &str) -> String {
    format!("INSERT INTO {TABLE} (part, staging_table) VALUES ({marker}, '{table}')")
}

/// Returns whether `staged` was committed, or is waived.
pub async fn contains(
    connection: &dyn Connection,
    dialect: &dyn Dialect,
    staged: &Staged,
) -> DriverResult<bool> {
    if !exists(connection, dialect).await? {
        return Ok(false);
    }
    let Staged { table, marker, .. } = staged;
    let later = marker.saturating_add(PARTS_MAX);
    let query =
        format!("SELECT staging_table FROM {TABLE} WHERE part = 0 OR part BETWEEN {marker} AND {later}");
    let names = connection.query(&query).await?.concat();
    Ok(names.iter().flatten().any(|name| name == table || *name == staging::sink_prefix(table)))
}
