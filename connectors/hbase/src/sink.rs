//! The at-least-once sink. Each flush has at most one put or delete for a cell, and ends before the next begins.
//!
//! The region servers set the timestamps, so the clocks of the workers do not matter.

use std::{ops::Range, time::Duration};

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch},
    buffer::NullBuffer,
    compute::cast,
    datatypes::{FieldRef, Schema},
};
use async_trait::async_trait;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::TableOptions,
    writer::{OpenWriter, SinkWriter},
};
use thalweg_database::{
    buffer::{BufferedWriter, FlushTarget, written_columns},
    changes::Changes,
};
use thalweg_graph::table::SinkDescriptor;
use thalweg_hbase_client::{
    self as client, Action,
    cell::{Cell, Kind, ROW_BYTES_MAX},
};
use thalweg_plan::{inferred_columns::is_listed, stream::changelog::is_updating};
use tokio::time::{Instant, sleep_until};

use crate::{encoder::Encoder, options, rows::null_value, shape::Shape, table::Table};

/// A delete also hides a later put that has the same timestamp. After this time, the server's clock has moved on
/// to another millisecond.
const AFTER_DELETE: Duration = Duration::from_millis(2);

pub fn validate(sink: &SinkDescriptor) -> Result<()> {
    let path = &sink.table.path;
    if sink.overwrite {
        return Err(Error::Unsupported(format!(
            "HBase cannot overwrite {path} in one step; use INSERT INTO, after `truncate` in HBase's shell"
        )));
    }
    if Shape::of(&sink.table)?.families.is_empty() {
        return Err(Error::Invalid(format!(
            "HBase stores no row without a cell; declare a column family of {path} as a ROW column"
        )));
    }
    Ok(())
}

/// Connects at once, so that a missing table is reported even if no row arrives.
pub async fn open(env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
    let descriptor = &request.sink.table;
    let table = Table::open(env, descriptor)?;
    let mut shape = Shape::of(descriptor)?;
    table.client.check().await.map_err(|error| table.failed("write", &error))?;
    let (columns, _) = written_columns(descriptor, &request.schema)?;
    let is_written = |family: &str| columns.index_of(family).is_ok_and(|at| is_listed(descriptor, at));
    // HBase stores no row without a cell, so a key alone is written with NULLs.
    if shape.families.iter().any(|(family, _)| is_written(family)) {
        shape.families.retain(|(family, _)| is_written(family));
    }
    // `encode_puts` merges the inserts of a key itself, because it may have to do so cell by cell.
    let key =
        if is_updating(&request.schema) { vec![index_of(&columns, shape.key.name())?] } else { Vec::new() };
    let ignores_nulls = TableOptions(&descriptor.options).is_set("sink.ignore-null-value");
    let target = Target { table, shape, ignores_nulls, next_write: None };
    Ok(BufferedWriter::start(descriptor, (columns, key), options::flush(descriptor), target))
}

struct Target {
    table: Table,
    shape: Shape,
    ignores_nulls: bool,
    /// Set by a flush with deletes.
    next_write: Option<Instant>,
}

/// The encoded puts and deletes of one flush.
#[derive(Default)]
struct Mutations {
    /// The key of each row, followed by its cells.
    bytes: Vec<u8>,
    rows: Vec<Mutation>,
}

struct Mutation {
    kind: Kind,
    key: Range<usize>,
    cells_end: usize,
    cell_count: u32,
}

/// The values of one qualifier.
struct Column<'a> {
    family: &'a str,
    field: &'a FieldRef,
    values: ArrayRef,
    /// A value is also NULL if its family is.
    nulls: Option<NullBuffer>,
}

#[async_trait]
impl FlushTarget for Target {
    async fn write(&mut self, changes: &Changes) -> Result<u64> {
        let mut mutations = Mutations::default();
        self.encode_puts(&changes.upserts, &mut mutations)?;
        self.encode_deletes(&changes.deletes, &mut mutations)?;
        let bytes = &mutations.bytes;
        let action = |row: &Mutation| Action {
            key: &bytes[row.key.clone()],
            kind: row.kind,
            cells: &bytes[row.key.end..row.cells_end],
            cell_count: row.cell_count,
        };
        let mut actions: Vec<_> = mutations.rows.iter().map(action).collect();
        actions.sort_by_key(|action| action.key);
        if let Some(time) = self.next_write.take() {
            sleep_until(time).await;
        }
        self.table.client.mutate(&actions).await.map_err(|error| match &error {
            client::Error::Remote(client::Exception { row: Some(row), .. }) => self.bad_row(row, &error),
            _ => self.table.failed("write", &error),
        })?;
        let has_deletes = mutations.rows.iter().any(|row| matches!(row.kind, Kind::DeleteColumn));
        self.next_write = has_deletes.then(|| Instant::now() + AFTER_DELETE);
        Ok(bytes.len() as u64)
    }
}

impl Target {
    /// Of several rows with one key, the last gives the cells, or the last that is not NULL gives each cell.
    fn encode_puts(&self, rows: &RecordBatch, out: &mut Mutations) -> Result<()> {
        let columns = self.columns(rows)?;
        let encoders: Vec<_> = columns.iter().map(|column| encoder(&column.values)).collect();
        let (mut key_bytes, mut scratch) = (Vec::new(), Vec::new());
        let keys = self.keys(rows, &mut key_bytes)?;
        let mut order = Vec::from_iter(0..keys.len());
        order.sort_by_key(|row| keys[*row]);
        for same_key in order.chunk_by(|a, b| keys[*a] == keys[*b]) {
            let key = keys[same_key[0]];
            let candidates = if self.ignores_nulls { same_key } else { &same_key[same_key.len() - 1..] };
            let is_null =
                |column: &Column<'_>| column.nulls.as_ref().is_some_and(|it| it.is_null(candidates[0]));
            // HBase stores no row without a cell.
            let deletes_nulls = self.table.copies_cells && !columns.iter().all(is_null);
            out.begin(Kind::Put, key);
            for (Column { family, field, nulls, .. }, encoder) in columns.iter().zip(&encoders) {
                let bad = |problem: &str| {
                    self.bad_row(key, &format!("column `{family}.{}` {problem}", field.name()))
                };
                let is_valid = |row: &&usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(**row));
                let value = match candidates.iter().rfind(is_valid) {
                    Some(row) => encoder.encode(*row, &mut scratch),
                    None if self.ignores_nulls || deletes_nulls => continue,
                    None if field.is_nullable() => null_value(&self.table, field),
                    None => return Err(bad("is NOT NULL, and the query gives NULL for it")),
                };
                if value.len() > self.table.cell_bytes_max {
                    let length = value.len();
                    return Err(bad(&format!(
                        "has {length} bytes; shorten it, or raise `hbase.client.keyvalue.maxsize` and the servers' \
                         `hbase.server.keyvalue.maxsize`"
                    )));
                }
                out.add(Cell {
                    row: key,
                    family: family.as_bytes(),
                    qualifier: field.name().as_bytes(),
                    value,
                });
            }
            out.rows.pop_if(|row| row.cell_count == 0);
            if deletes_nulls && columns.iter().any(is_null) {
                out.begin(Kind::DeleteColumn, key);
                for Column { family, field, .. } in columns.iter().filter(|column| is_null(column)) {
                    let qualifier = field.name().as_bytes();
                    out.add(Cell { row: key, family: family.as_bytes(), qualifier, value: &[] });
                }
            }
        }
        Ok(())
    }

    /// Deletes all versions of the declared columns. Other columns of the row stay.
    fn encode_deletes(&self, keys: &RecordBatch, out: &mut Mutations) -> Result<()> {
        if keys.num_rows() == 0 {
            return Ok(());
        }
        for key in self.keys(keys, &mut Vec::new())? {
            out.begin(Kind::DeleteColumn, key);
            for (family, fields) in &self.shape.families {
                for field in fields {
                    out.add(Cell {
                        row: key,
                        family: family.as_bytes(),
                        qualifier: field.name().as_bytes(),
                        value: &[],
                    });
                }
            }
        }
        Ok(())
    }

    /// Encodes each row's key into `bytes`.
    fn keys<'a>(&self, rows: &RecordBatch, bytes: &'a mut Vec<u8>) -> Result<Vec<&'a [u8]>> {
        let name = self.shape.key.name();
        let keys = with_type(rows.column(index_of(rows.schema_ref(), name)?), &self.shape.key)?;
        let (encoder, mut scratch, mut ends) = (encoder(&keys), Vec::new(), vec![0]);
        for row in 0..keys.len() {
            let key = keys.is_valid(row).then(|| encoder.encode(row, &mut scratch));
            let found = match key {
                Some(key) if (1..=ROW_BYTES_MAX).contains(&key.len()) => {
                    bytes.extend_from_slice(key);
                    ends.push(bytes.len());
                    continue;
                }
                Some(key) => format!("has {} bytes", key.len()),
                None => "is NULL".to_owned(),
            };
            return Err(Error::Invalid(format!(
                "cannot write HBase table `{}`: the row key `{name}` {found}, and needs 1 to {ROW_BYTES_MAX} bytes; \
                 filter such rows out",
                self.table.name
            )));
        }
        Ok(ends.windows(2).map(|ends| &bytes[ends[0]..ends[1]]).collect())
    }

    fn columns(&self, rows: &RecordBatch) -> Result<Vec<Column<'_>>> {
        let mut columns = Vec::new();
        for (family, fields) in &self.shape.families {
            let row = rows.column(index_of(rows.schema_ref(), family)?).as_struct_opt();
            let row = row.ok_or_else(|| Error::Internal(format!("column `{family}` is no ROW")))?;
            for (field, values) in fields.iter().zip(row.columns()) {
                let values = with_type(values, field)?;
                let nulls = NullBuffer::union(arrow::array::Array::nulls(row), values.nulls());
                columns.push(Column { family, field, values, nulls });
            }
        }
        Ok(columns)
    }

    fn bad_row(&self, key: &[u8], problem: &dyn std::fmt::Display) -> Error {
        self.table.bad_row("write", &self.shape.key, key, problem)
    }
}

impl Mutations {
    fn begin(&mut self, kind: Kind, key: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(key);
        self.rows.push(Mutation {
            kind,
            key: start..self.bytes.len(),
            cells_end: self.bytes.len(),
            cell_count: 0,
        });
    }

    /// Adds a cell to the row that was begun last.
    fn add(&mut self, cell: Cell<'_>) {
        let row = self.rows.last_mut().expect("a row was begun");
        cell.write(row.kind, &mut self.bytes);
        (row.cells_end, row.cell_count) = (self.bytes.len(), row.cell_count + 1);
    }
}

fn encoder(values: &ArrayRef) -> Encoder<'_> {
    Encoder::new(values).expect("the shape has checked the type")
}

fn with_type(values: &ArrayRef, field: &FieldRef) -> Result<ArrayRef> {
    cast(values, field.data_type()).map_err(|error| Error::Rows(error.into()))
}

fn index_of(schema: &Schema, name: &str) -> Result<usize> {
    schema.index_of(name).map_err(|error| Error::Rows(error.into()))
}
