//! Turns cell blocks into record batches.

use std::sync::Arc;

use arrow::{
    array::{ArrayData, ArrayRef, RecordBatch, RecordBatchOptions, StructArray, make_array},
    datatypes::{DataType, FieldRef, Fields, SchemaRef},
    error::ArrowError,
};
use bytes::Bytes;
use thalweg_connector_core::error::{Error, Result};
use thalweg_hbase_client::{
    Family, Selection,
    cell::{Cell, Cells},
};

use crate::{
    copy_check::CopyCheck,
    decoder::Decoder,
    shape::{Shape, type_name},
    table::{Table, shown},
};

/// Decodes the rows of one projection.
pub struct RowDecoder {
    table: Table,
    schema: SchemaRef,
    key: FieldRef,
    /// `None` if the key is not read.
    keys: Option<Decoder>,
    /// Sorted by family and qualifier, as a row's cells are.
    columns: Vec<Column>,
    /// The indices of the columns that are NOT NULL.
    required: Vec<usize>,
    pub copy_check: Option<CopyCheck>,
    /// If set, collects the key of each decoded row.
    pub row_keys: Option<Vec<Bytes>>,
}

struct Column {
    family: String,
    field: FieldRef,
    /// The value that stands for NULL. A column that is NOT NULL has none, and neither has a copy of cells.
    null: Option<Vec<u8>>,
    decoder: Decoder,
    /// The rows in the decoder. The NULLs of missing cells are added only before the next value.
    rows: usize,
}

impl Column {
    fn name(&self) -> (&[u8], &[u8]) {
        (self.family.as_bytes(), self.field.name().as_bytes())
    }
}

impl RowDecoder {
    /// `read_fields` is as in `ConnectorScan`. Also returns what to ask the server for.
    pub fn new(
        table: &Table,
        shape: &Shape,
        schema: SchemaRef,
        read_fields: &[Option<Vec<String>>],
    ) -> (Self, Selection) {
        let decoder =
            |field: &FieldRef| Decoder::new(field.data_type()).expect("the shape has checked the type");
        let bytes = |name: &String| Bytes::copy_from_slice(name.as_bytes());
        let (mut columns, mut families) = (Vec::new(), Vec::new());
        for (family, fields) in &shape.families {
            let is_read = |field: &&FieldRef| {
                schema.index_of(family).is_ok_and(|index| {
                    read_fields
                        .get(index)
                        .and_then(Option::as_ref)
                        .is_none_or(|names| names.contains(field.name()))
                })
            };
            let read: Vec<_> = fields.iter().filter(is_read).collect();
            families.push(Family {
                name: bytes(family),
                qualifiers: fields.iter().map(|field| bytes(field.name())).collect(),
                read: read.iter().map(|field| bytes(field.name())).collect(),
            });
            columns.extend(read.into_iter().map(|field| Column {
                family: family.clone(),
                field: Arc::clone(field),
                null: (field.is_nullable() && !table.copies_cells).then(|| null_value(table, field).to_vec()),
                decoder: decoder(field),
                rows: 0,
            }));
        }
        columns.sort_by(|a, b| a.name().cmp(&b.name()));
        let required = (0..columns.len()).filter(|index| !columns[*index].field.is_nullable()).collect();
        let keys = schema.index_of(shape.key.name()).ok().map(|_| decoder(&shape.key));
        let key = Arc::clone(&shape.key);
        (
            Self {
                table: table.clone(),
                schema,
                key,
                keys,
                columns,
                required,
                copy_check: None,
                row_keys: None,
            },
            Selection::new(&families),
        )
    }

    /// Decodes blocks that together hold whole rows. The decoder is of no use after an error.
    pub fn decode(&mut self, blocks: &[Bytes]) -> Result<RecordBatch> {
        let (mut row, mut rows, mut next_column) = (None, 0, 0);
        for block in blocks {
            for cell in Cells(block) {
                let cell = cell.map_err(|error| self.table.failed("read", &error))?;
                if let Some(check) = &mut self.copy_check
                    && !check.has_column(&cell, &self.schema)?
                {
                    continue;
                }
                if row != Some(cell.row) {
                    self.end_row(row, rows)?;
                    (row, rows, next_column) = (Some(cell.row), rows + 1, 0);
                    if let Some(keys) = &mut self.row_keys {
                        keys.push(block.slice_ref(cell.row));
                    }
                }
                let name = (cell.family, cell.qualifier);
                let found = match self.columns.get(next_column) {
                    Some(column) if column.name() == name => Ok(next_column),
                    _ => self.columns.binary_search_by(|column| column.name().cmp(&name)),
                };
                if let Ok(index) = found {
                    self.append(index, &cell, rows)?;
                    next_column = index + 1;
                }
            }
        }
        self.end_row(row, rows)?;
        self.finish(rows).map_err(|error| Error::Rows(error.into()))
    }

    /// Appends the cell as the value of the last of `rows`.
    #[inline]
    fn append(&mut self, index: usize, cell: &Cell<'_>, rows: usize) -> Result<()> {
        let column = &mut self.columns[index];
        if column.rows == rows || column.null.as_deref() == Some(cell.value) {
            return Ok(());
        }
        if column.rows + 1 < rows {
            column.decoder.append_nulls(rows - 1 - column.rows);
        }
        column.rows = rows;
        if column.decoder.append(cell.value).is_some() {
            return Ok(());
        }
        let name = format!("{}.{}", column.family, column.field.name());
        let problem = mismatch(&name, &column.field, cell.value);
        Err(self.table.bad_row("read", &self.key, cell.row, problem))
    }

    /// Ends the last of `rows`, if there is one.
    fn end_row(&mut self, row: Option<&[u8]>, rows: usize) -> Result<()> {
        let Some(row) = row else { return Ok(()) };
        if let Some(check) = &mut self.copy_check
            && !self.table.copies_cells
            && self.columns.iter().any(|column| column.rows < rows)
        {
            check.warn_of_nulls();
        }
        let is_bad_key = self.keys.as_mut().is_some_and(|keys| keys.append(row).is_none());
        let missing =
            self.required.iter().map(|index| &self.columns[*index]).find(|column| column.rows < rows);
        let problem = match missing {
            _ if is_bad_key => mismatch(self.key.name(), &self.key, row),
            Some(Column { family, field, .. }) => {
                format!("column `{family}.{}` has no cell; declare it without NOT NULL", field.name())
            }
            None => return Ok(()),
        };
        Err(self.table.bad_row("read", &self.key, row, problem))
    }

    fn finish(&mut self, rows: usize) -> Result<RecordBatch, ArrowError> {
        let schema = Arc::clone(&self.schema);
        let arrays = schema.fields().iter().map(|column| match (column.data_type(), &mut self.keys) {
            (DataType::Struct(fields), _) => finish_family(&mut self.columns, column.name(), fields, rows),
            (_, keys) => keys.as_mut().expect("a key in the schema has a decoder").finish(),
        });
        let arrays = arrays.collect::<Result<_, _>>()?;
        RecordBatch::try_new_with_options(
            schema,
            arrays,
            &RecordBatchOptions::new().with_row_count(Some(rows)),
        )
    }
}

/// As in Flink, a family is never NULL. A field that is not read is filled with zeros.
fn finish_family(
    columns: &mut [Column],
    family: &str,
    fields: &Fields,
    rows: usize,
) -> Result<ArrayRef, ArrowError> {
    let arrays = fields.iter().map(|field| {
        let name = (family.as_bytes(), field.name().as_bytes());
        let Ok(index) = columns.binary_search_by(|column| column.name().cmp(&name)) else {
            return ArrayData::new_null(field.data_type(), rows)
                .into_builder()
                .nulls(None)
                .build()
                .map(make_array);
        };
        let column = &mut columns[index];
        column.decoder.append_nulls(rows - std::mem::take(&mut column.rows));
        column.decoder.finish()
    });
    Ok(Arc::new(StructArray::try_new(fields.clone(), arrays.collect::<Result<_, _>>()?, None)?))
}

/// Returns the bytes that stand for NULL. Only a string cannot use empty bytes.
pub fn null_value<'a>(table: &'a Table, field: &FieldRef) -> &'a [u8] {
    if *field.data_type() == DataType::Utf8View { table.null_string.as_bytes() } else { &[] }
}

fn mismatch(name: &str, field: &FieldRef, value: &[u8]) -> String {
    format!(
        "column `{name}` has the {} bytes `{}`, which are no {}; declare the type that was written, or BYTES",
        value.len(),
        shown(value),
        type_name(field)
    )
}
