//! Describes the tables of `sync_database`, and notices when the database no longer has those.

use std::io;

use arrow::datatypes::{Field, Schema};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
};
use thalweg_graph::{
    FailureKind,
    change_log::SCHEMA_CHANGED,
    table::{Column, TableDescriptor, TablePath},
};
use thalweg_plan::sql_type;

use super::{
    options::CdcOptions,
    tables::{self, DeclaredTable},
};
use crate::{
    driver::{Connection, ErrorKind},
    options::{SYNCED_SCHEMA, SYNCED_TABLE},
    relation::Relation,
    schema::TableName,
};

/// Returns a table for each one that `source` matches, under its name in the database.
pub async fn list(env: &Environment, source: &TableDescriptor) -> Result<Vec<TableDescriptor>> {
    let options = CdcOptions::revealed(env, source)?;
    if options.is_upsert || !options.has_snapshot {
        return Err(Error::InvalidOption(format!(
            "`sync_database` needs a snapshot and the old rows: declare `{}` without `scan.startup.mode` and \
             `changelog-mode`",
            source.path
        )));
    }
    let connection = options.database.connect().await?;
    let mut all = Vec::new();
    for name in tables::matching(&options, connection.as_ref()).await? {
        let relation = tables::describe(&options, connection.as_ref(), &name).await?;
        if relation.table.primary_key.is_empty() {
            return Err(Error::Invalid(format!(
                "{} has no primary key to update its copy by: add one, or leave the table out of `table-name`, as \
                 in '(?!log$).*'",
                relation.described()
            )));
        }
        let mut table = TableDescriptor {
            path: TablePath { table: name.name.clone(), ..source.path.clone() },
            columns: columns(&relation)?,
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: relation.table.primary_key.clone(),
            options: source.options.clone(),
        };
        table.options.insert(SYNCED_SCHEMA.to_owned(), name.schema.unwrap_or_default());
        table.options.insert(SYNCED_TABLE.to_owned(), name.name);
        all.push(table);
    }
    Ok(all)
}

/// Only the key is required, because rows from before a column was added lack it.
fn columns(relation: &Relation) -> Result<Vec<Column>> {
    let is_key = |field: &Field| relation.table.primary_key.contains(field.name());
    let inferred = relation.inferred().map_err(with_advice)?;
    let fields = inferred.fields().iter().map(|field| Field::clone(field).with_nullable(!is_key(field)));
    sql_type::columns(&Schema::new(Vec::from_iter(fields))).map_err(|error| Error::Invalid(error.message))
}

/// Fails with a schema change if a synced table has other columns or another key than the job's plan.
pub async fn check(declared: &DeclaredTable, connection: &dyn Connection) -> Result<()> {
    let Some(name) = &declared.options.synced else { return Ok(()) };
    let database = &declared.options.database;
    let relation = match connection.describe(name).await {
        Ok(table) => Relation { table: table.into(), dialect: database.dialect, written: name.name.clone() },
        // The log reports a table that was dropped.
        Err(error) if error.kind == ErrorKind::NoTable => return Ok(()),
        Err(error) => return Err(database.failed(tables::ACTION, &name.name, error)),
    };
    let is_same = columns(&relation).is_ok_and(|columns| columns == declared.columns)
        && relation.table.primary_key == declared.primary_key;
    if is_same { Ok(()) } else { Err(changed(name, "was altered")) }
}

/// Returns the error after which the job is planned again.
pub fn changed(table: &TableName, what: &str) -> Error {
    Error::external(
        FailureKind::Io,
        io::Error::other(format!("table `{}` {what}, so {SCHEMA_CHANGED}", table.name)),
    )
}

/// Completes advice that is meant for a declared table, whose sinks the user knows.
pub fn with_advice(mut error: Error) -> Error {
    if let Error::Invalid(message) | Error::Unsupported(message) = &mut error {
        if message.contains("without state") {
            message.push_str(
                ". Drop the copies before `sync_database` starts without state, or they keep deleted rows; if a \
                 table was dropped and not created again, it is enough to restore the job",
            );
        } else if message.contains(" declare ") {
            message.push_str(
                ". `sync_database` takes no declared columns: leave the table out of `table-name`, and copy it with \
                 an INSERT",
            );
        }
    }
    error
}
