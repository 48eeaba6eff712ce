//! Writes rows as Hive's text. Hive writes some values so that it reads others back; those are refused.

use std::sync::Arc;

use arrow::{
    array::{Array, ArrayRef, AsArray as _, RecordBatch},
    buffer::NullBuffer,
    datatypes::{DataType, Schema, SchemaRef},
    error::ArrowError,
    util::display::{ArrayFormatter, FormatOptions},
};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use super::syntax::Syntax;
use crate::{
    epoch_time, schema,
    spelling::{Numbers, Strings},
};

const TIMES: FormatOptions<'static> =
    FormatOptions::new().with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"));

/// Writes batches as lines of the `hive-text` format.
pub struct HiveTextWriter {
    syntax: Syntax,
    /// The columns with local times in place of instants.
    local: SchemaRef,
}

impl HiveTextWriter {
    /// Fails if the table's `hive-text.*` options or its columns cannot be written.
    pub fn new(options: TableOptions<'_>, columns: &Schema) -> Result<Self> {
        let syntax = Syntax::of(options, columns)?;
        if syntax.skips_lines() {
            return Err(Error::Unsupported(
                "a table with header or footer lines cannot be written, because it would skip rows of its \
                 own files; write to a table without them"
                    .to_owned(),
            ));
        }
        let local = |leaf: &DataType| match leaf {
            DataType::Timestamp(unit, _) => DataType::Timestamp(*unit, None),
            other => other.clone(),
        };
        let local: Vec<_> = columns.fields().iter().map(|field| schema::map_leaves(field, &local)).collect();
        Ok(Self { syntax, local: Arc::new(Schema::new(local)) })
    }

    fn local_times(&self, array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        let DataType::Timestamp(unit, Some(_)) = array.data_type() else { return schema::cast(array, to) };
        let times = epoch_time::all(array, *unit);
        epoch_time::timestamps(times.map(|time| Some(time?.shifted(|at| self.syntax.zone.local(at)))), to)
    }

    /// Appends a line for each row.
    pub fn write(&self, batch: &RecordBatch, out: &mut Vec<u8>) -> Result<()> {
        let unwritable = |error: ArrowError| Error::Rows(error.into());
        let batch = schema::convert_batch(batch, &self.local, &|array, to| self.local_times(array, to));
        let (batch, syntax) = (batch.map_err(unwritable)?, &self.syntax);
        let outer: Vec<u8> = [b'\n', b'\r', syntax.delimiters[0]].into();
        let columns = batch.columns().iter().map(|array| ColumnWriter::of(syntax, array, 1, &outer));
        let columns = columns.collect::<Result<Vec<_>, _>>().map_err(unwritable)?;
        for row in 0..batch.num_rows() {
            for (position, column) in columns.iter().enumerate() {
                column.write(row, out).map_err(|reason| {
                    let name = self.local.field(position).name();
                    Error::Invalid(format!(
                        "format `hive-text` cannot hold a value of column `{name}`: {reason}"
                    ))
                })?;
                out.push(if position + 1 < columns.len() { syntax.delimiters[0] } else { b'\n' });
            }
        }
        Ok(())
    }
}

/// Writes the values of a column or a nested field of one batch.
struct ColumnWriter<'a> {
    syntax: &'a Syntax,
    nulls: Option<NullBuffer>,
    values: ColumnValues<'a>,
    /// The level of the delimiter between its parts.
    level: usize,
    /// Whether each byte would end the value, or escape the next byte.
    is_special: [bool; 256],
}

enum ColumnValues<'a> {
    Row(Vec<ColumnWriter<'a>>),
    /// The offsets, and the element or else the key and the value.
    Items(&'a [i32], Vec<ColumnWriter<'a>>),
    Strings(Strings<'a>),
    Other(&'a dyn Array, Option<Numbers<'a>>, ArrayFormatter<'a>),
}

impl<'a> ColumnWriter<'a> {
    /// `outer` are the delimiters that end the value.
    fn of(syntax: &'a Syntax, array: &'a ArrayRef, level: usize, outer: &[u8]) -> Result<Self, ArrowError> {
        let part = |part: &'a ArrayRef, levels: usize, own_delimiters: usize| {
            let outer = [outer, &syntax.delimiters[level..level + own_delimiters]].concat();
            Self::of(syntax, part, level + levels, &outer)
        };
        let values = match array.data_type() {
            DataType::Struct(_) => {
                let fields = array.as_struct().columns().iter().map(|field| part(field, 1, 1));
                ColumnValues::Row(fields.collect::<Result<_, _>>()?)
            }
            DataType::List(_) => {
                let list = array.as_list::<i32>();
                ColumnValues::Items(list.value_offsets(), vec![part(list.values(), 1, 1)?])
            }
            // Only the first delimiter within an entry ends its key.
            DataType::Map(..) => {
                let map = array.as_map();
                ColumnValues::Items(
                    map.value_offsets(),
                    vec![part(map.keys(), 2, 2)?, part(map.values(), 2, 1)?],
                )
            }
            _ => match Strings::of(array) {
                Some(strings) => ColumnValues::Strings(strings),
                None => {
                    let formatter = ArrayFormatter::try_new(array, &TIMES)?;
                    ColumnValues::Other(array.as_ref(), Numbers::of(array, Some(b' ')), formatter)
                }
            },
        };
        let mut is_special = [false; 256];
        outer.iter().chain(&syntax.escape).for_each(|byte| is_special[usize::from(*byte)] = true);
        Ok(Self { syntax, nulls: array.logical_nulls(), values, level, is_special })
    }

    /// Appends a value, or returns why it cannot be written.
    fn write(&self, row: usize, out: &mut Vec<u8>) -> Result<(), &'static str> {
        let (start, Syntax { null_literal, delimiters, .. }) = (out.len(), self.syntax);
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            out.extend_from_slice(null_literal);
            return Ok(());
        }
        match &self.values {
            ColumnValues::Row(fields) => write_parts(fields, row, &delimiters[self.level..], out)?,
            ColumnValues::Items(offsets, parts) => {
                let items = offsets[row] as usize..offsets[row + 1] as usize;
                for item in items.clone() {
                    out.extend((item > items.start).then_some(delimiters[self.level]));
                    write_parts(parts, item, &delimiters[self.level + 1..], out)?;
                }
                if !items.is_empty() && out.len() == start {
                    return Err(
                        "an array of one empty value would be read as an empty array; use another format",
                    );
                }
            }
            ColumnValues::Strings(strings) => self.write_string(strings.value(row).as_bytes(), out)?,
            ColumnValues::Other(array, numbers, formatter) => {
                if !numbers.as_ref().is_some_and(|numbers| numbers.write(row, out)) {
                    out.extend_from_slice(format_value(*array, row, formatter)?.as_bytes());
                }
                if self.has_special(&out[start..]) {
                    return Err("it contains a delimiter; choose another delimiter");
                }
            }
        }
        // An empty literal says that the table does not tell empty values from NULL.
        match out[start..] == **null_literal && !null_literal.is_empty() {
            true => Err("it would be read as NULL; choose another null literal, or another format"),
            false => Ok(()),
        }
    }

    fn has_special(&self, text: &[u8]) -> bool {
        text.iter().fold(false, |found, byte| found | self.is_special[usize::from(*byte)])
    }

    fn write_string(&self, text: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        if !self.has_special(text) {
            out.extend_from_slice(text);
            return Ok(());
        }
        for &byte in text {
            match (byte, self.syntax.escape) {
                (b'\n', Some(escape)) if self.syntax.escapes_line_ends => out.extend([escape, b'n']),
                (b'\r', Some(escape)) if self.syntax.escapes_line_ends => out.extend([escape, b'r']),
                (b'\n' | b'\r', _) => {
                    return Err("it contains a line end; replace that, or let the table escape line ends");
                }
                _ if !self.is_special[usize::from(byte)] => out.push(byte),
                (_, Some(escape)) => out.extend([escape, byte]),
                (_, None) => {
                    return Err(
                        "it contains a delimiter; replace that, or give the table an escape character",
                    );
                }
            }
        }
        Ok(())
    }
}

/// Appends the parts with the first of `delimiters` between them.
fn write_parts(
    parts: &[ColumnWriter<'_>],
    row: usize,
    delimiters: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), &'static str> {
    for (position, part) in parts.iter().enumerate() {
        out.extend(delimiters.first().filter(|_| position > 0));
        part.write(row, out)?;
    }
    Ok(())
}

fn format_value(
    array: &dyn Array,
    row: usize,
    formatter: &ArrayFormatter<'_>,
) -> Result<String, &'static str> {
    if let Some(bytes) = array.as_binary_opt::<i32>() {
        return Ok(BASE64.encode(bytes.value(row)));
    }
    let text = formatter.value(row).try_to_string().map_err(|_| "it is out of range")?;
    Ok(if array.data_type().is_floating() { text.replace("inf", "Infinity") } else { text })
}
