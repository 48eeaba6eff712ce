//! Decodes the changed rows of one table.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::{DataType, Field};

use super::{
    client::Session,
    condition::string,
    decode::Decoder,
    dialect::Postgres,
    pgoutput::{ColumnValue, OldRow},
    slot::{self, refusal},
    text_values,
    types::qualified_type,
};
use crate::{
    dialect::Dialect as _,
    driver::{
        DriverResult, Select,
        change_log::{CapturedTable, KeyText},
    },
    schema::{Column, Mapped, sql_name},
};

/// Each column with its collation, and whether the server computes it. Versions before 12 compute none.
const ATTRIBUTES: &str = "
    SELECT attname, quote_ident(nspname) || '.' || quote_ident(collname), to_json(a) ->> 'attgenerated'
    FROM pg_catalog.pg_attribute AS a LEFT JOIN pg_catalog.pg_collation AS c ON c.oid = attcollation
      LEFT JOIN pg_catalog.pg_namespace AS n ON n.oid = collnamespace
    WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped";

/// A captured table, with the rows that were decoded and not taken yet.
pub struct PublishedTable {
    pub id: String,
    pub oid: u32,
    pub select: Select,
    pub is_upsert: bool,
    is_synced: bool,
    pub decoder: Decoder,
    /// The columns of the primary key, with their collations.
    key: Vec<Column>,
    /// The columns of the log's rows.
    logged: Vec<String>,
    /// For each column of `select`, its position in those. A column that was added later has none.
    positions: Vec<Option<usize>>,
    /// Whether each partition that has had changes logs whole old rows, by its id.
    partitions: BTreeMap<u32, bool>,
    /// A row in the format of `COPY`.
    row: Vec<u8>,
}

impl PublishedTable {
    pub async fn open(session: &Session, table: &mut CapturedTable, oid: u32) -> DriverResult<Self> {
        let stored = Arc::clone(&table.select.table);
        let name = string(&stored.sql);
        let mut key = Vec::from_iter(stored.key_columns().cloned());
        for row in session.rows(&ATTRIBUTES.replace("$1", &name)).await? {
            let [Some(name), collation, generated] = &row[..] else { continue };
            key.iter_mut()
                .filter(|column| column.name == *name)
                .for_each(|column| column.collation = collation.clone());
            let is_read = table
                .select
                .columns
                .iter()
                .map(|mapped| &mapped.column)
                .chain(&key)
                .any(|it| it.name == *name);
            if is_read && generated.as_deref().is_some_and(|kind| !kind.is_empty()) {
                return Err(refusal(format!(
                    "the log lacks the generated column `{name}` of {}: declare it as a computed column",
                    stored.sql
                )));
            }
        }
        if table.needs_snapshot && !slot::has_deferrable_key(session, &stored.sql).await? {
            table.add_key(key.iter().map(key_copy).collect());
        }
        Ok(Self {
            id: table.id.clone(),
            oid,
            select: table.select.clone(),
            is_upsert: table.is_upsert,
            is_synced: table.is_synced,
            decoder: Decoder::new(&table.select.schema, table.select.is_copy)?,
            key,
            logged: Vec::new(),
            positions: Vec::new(),
            partitions: BTreeMap::new(),
            row: Vec::new(),
        })
    }

    /// Takes the columns that the next rows have.
    pub async fn set_columns(&mut self, session: &Session, logged: &[String]) -> DriverResult<()> {
        self.logged = logged.to_vec();
        self.positions = self.select.columns.iter().map(|mapped| self.position(&mapped.column)).collect();
        // The job is planned again without a dropped column, and reads a new one from the table.
        if self.is_synced {
            return Ok(());
        }
        for (mapped, _) in self.select.columns.iter().zip(&self.positions).filter(|(_, at)| at.is_none()) {
            let table = &self.select.table.sql;
            let name = &mapped.column.name;
            // Only a column that was added after these rows has a higher number than all of theirs.
            let sql = format!(
                "SELECT max(attnum) FILTER (WHERE attname = {}) > max(attnum) FILTER (WHERE attname IN ({})) \
                 FROM pg_catalog.pg_attribute WHERE attrelid = {}::regclass AND NOT attisdropped",
                string(name),
                Vec::from_iter(logged.iter().map(|name| string(name))).join(", "),
                string(table)
            );
            if session.text(&sql).await?.as_deref() != Some("t") {
                return Err(refusal(format!(
                    "column `{name}` of {table} was dropped or renamed, or is not published: declare the table \
                     without it, and restore the job"
                )));
            }
        }
        Ok(())
    }

    fn position(&self, column: &Column) -> Option<usize> {
        self.logged.iter().position(|name| *name == column.name)
    }

    pub fn set_partition(&mut self, oid: u32, has_full_identity: bool) {
        self.partitions.insert(oid, has_full_identity);
    }

    /// Returns whether an old row has all its values. A partition's row is marked by the replica identity of its
    /// table, and filled by its own.
    pub fn is_whole(&self, old: &OldRow) -> bool {
        if self.partitions.is_empty() {
            return old.is_whole;
        }
        let is_key = |name: &String| self.key.iter().any(|column| column.name == *name);
        self.partitions.values().all(|is_full| *is_full)
            || self
                .logged
                .iter()
                .zip(&old.cells)
                .any(|(name, cell)| *cell != ColumnValue::Null && !is_key(name))
    }

    pub fn has_same_key(&self, old: &[ColumnValue], new: &[ColumnValue]) -> bool {
        self.key.iter().filter_map(|column| self.position(column)).all(|at| old.get(at) == new.get(at))
    }

    /// Fetches the large values that an update has left out, as they are now. If they or the row have changed
    /// since, a later change of the log says so.
    pub async fn fetch_unchanged(&self, session: &Session, row: &mut [ColumnValue]) -> DriverResult<()> {
        let missing =
            self.positions.iter().flatten().filter(|at| row.get(**at) == Some(&ColumnValue::Unchanged));
        let missing = Vec::from_iter(missing.copied());
        if missing.is_empty() {
            return Ok(());
        }
        let key = self.key.iter().map(|column| match self.position(column).and_then(|at| row.get(at)) {
            Some(ColumnValue::Text(text)) => String::from_utf8_lossy(text).into_owned(),
            _ => String::new(),
        });
        let operands = self.key_operands(&key.collect());
        let sql = format!(
            "SELECT {} FROM {} WHERE {}",
            Vec::from_iter(missing.iter().map(|at| Postgres.quote(&self.logged[*at]))).join(", "),
            self.select.table.sql,
            Vec::from_iter(operands.iter().map(|(column, value)| format!("{column} = {value}")))
                .join(" AND ")
        );
        let mut values = session.rows(&sql).await?.concat().into_iter();
        for at in missing {
            row[at] =
                values.next().flatten().map_or(ColumnValue::Null, |text| ColumnValue::Text(text.into()));
        }
        Ok(())
    }

    /// Decodes a row, and returns its size.
    pub fn push(&mut self, cells: &[ColumnValue]) -> DriverResult<usize> {
        self.row.clear();
        self.row.extend((self.positions.len() as u16).to_be_bytes());
        for (Mapped { field, column, .. }, position) in self.select.columns.iter().zip(&self.positions) {
            let text = match position.and_then(|at| cells.get(at)) {
                Some(ColumnValue::Text(bytes)) => simdutf8::basic::from_utf8(bytes).ok().map(Some),
                Some(ColumnValue::Unchanged) => None,
                Some(ColumnValue::Null) | None => Some(None),
            };
            text.and_then(|text| text_values::push(&mut self.row, text, &column.type_name, field.data_type()))
                .ok_or_else(|| {
                    refusal(format!(
                        "column `{}` of {} has a value that is no {}: if its type was altered, declare the new one \
                         and restore the job",
                        column.name,
                        self.select.table.sql,
                        sql_name(field.data_type())
                    ))
                })?;
        }
        self.decoder.push_copied(&self.row).map(|()| self.row.len())
    }

    pub fn key_operands(&self, key: &KeyText) -> Vec<(String, String)> {
        let operands = |(column, text): (&Column, &String)| {
            let collation =
                column.collation.as_ref().map(|name| format!(" COLLATE {name}")).unwrap_or_default();
            (Postgres.quote(&column.name), format!("{}::{}{collation}", string(text), qualified_type(column)))
        };
        self.key.iter().zip(key).map(operands).collect()
    }
}

/// Reads a key column as a number, or else as the text that the log has.
fn key_copy(column: &Column) -> Mapped {
    let name = Postgres.quote(&column.name);
    if let Some(integer) = column.inferred.clone().filter(DataType::is_integer) {
        return Mapped { field: Field::new(&name, integer, false).into(), column: column.clone(), sql: name };
    }
    Mapped {
        field: Field::new(&name, DataType::Utf8View, false).into(),
        column: Column { type_name: "text".to_owned(), ..column.clone() },
        sql: format!("format('%s', {name})"),
    }
}
