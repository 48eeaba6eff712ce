//! Serializes SQL values of any type as JSON.

use std::{cell::OnceCell, slice::from_ref};

use arrow::{
    array::{Array, ArrayRef, AsArray, Int64Array},
    buffer::NullBuffer,
    compute::cast,
    datatypes::DataType,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use datafusion::common::Result;

use super::value::write_string;
use crate::functions::{
    argument::{Bytes, Text},
    conversion::Writer,
    numerals::push_integer,
    zone::Zone,
};

/// Writes the rows of a column as JSON.
#[derive(Debug)]
pub struct JsonWriter {
    column: ArrayRef,
    nulls: Option<NullBuffer>,
    /// The values, if they are signed integers.
    integers: Option<Int64Array>,
    /// The writers of the elements, the values of a map, or the fields of a row.
    children: Vec<JsonWriter>,
    /// Formats the values, or the keys of a map.
    texts: Texts,
}

/// A [`Writer`] that is made on first use, so that a type without a text fails only if it has a value.
#[derive(Debug)]
struct Texts {
    column: ArrayRef,
    zone: Zone,
    writer: OnceCell<Writer>,
}

impl Texts {
    fn write(&self, row: usize, out: &mut String) -> Result<()> {
        if let Some(writer) = self.writer.get() {
            return writer.write(row, out);
        }
        let writer = Writer::of(&self.column, self.zone)?;
        self.writer.get_or_init(|| writer).write(row, out)
    }
}

impl JsonWriter {
    /// Creates a writer for `column`. A TIMESTAMP_LTZ is written in UTC, but as a map key in `zone`.
    pub fn new(column: ArrayRef, zone: Zone) -> Self {
        let (children, texts, text_zone) = match column.data_type() {
            DataType::List(_) => (from_ref(column.as_list::<i32>().values()), &column, zone),
            DataType::Map(..) => (from_ref(column.as_map().values()), column.as_map().keys(), zone),
            DataType::Struct(_) => (column.as_struct().columns(), &column, zone),
            _ => (&[][..], &column, Zone::UTC),
        };
        let integers = column.data_type().is_signed_integer().then(|| cast(&column, &DataType::Int64).ok());
        Self {
            nulls: column.logical_nulls(),
            integers: integers.flatten().map(|integers| integers.as_primitive().clone()),
            children: children.iter().map(|child| Self::new(ArrayRef::clone(child), zone)).collect(),
            texts: Texts { column: ArrayRef::clone(texts), zone: text_zone, writer: OnceCell::new() },
            column,
        }
    }

    /// Returns whether the value at `row` is NULL.
    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    /// Appends the value at `row` as JSON. A NULL is written as `null`.
    #[inline]
    pub fn write(&self, row: usize, out: &mut String) -> Result<()> {
        match &self.integers {
            _ if self.is_null(row) => out.push_str("null"),
            Some(integers) => push_integer(integers.value(row), out),
            None => return self.write_by_type(row, out),
        }
        Ok(())
    }

    fn write_by_type(&self, row: usize, out: &mut String) -> Result<()> {
        match self.column.data_type() {
            DataType::Boolean => {
                out.push_str(if self.column.as_boolean().value(row) { "true" } else { "false" })
            }
            data_type if data_type.is_string() => {
                write_string(Text::of(&self.column)?.get(row).unwrap_or_default(), out)
            }
            DataType::Binary | DataType::LargeBinary | DataType::BinaryView => {
                out.push('"');
                STANDARD.encode_string(Bytes::of(&self.column)?.get(row).unwrap_or_default(), out);
                out.push('"');
            }
            DataType::List(_) => self.write_list(row, out)?,
            DataType::Map(..) => self.write_map(row, out)?,
            DataType::Struct(_) => self.write_row(row, out)?,
            data_type if data_type.is_numeric() => self.texts.write(row, out)?,
            _ => self.write_time(row, out)?,
        }
        Ok(())
    }

    /// Dates, times and intervals have no character that needs an escape.
    fn write_time(&self, row: usize, out: &mut String) -> Result<()> {
        out.push('"');
        let start = out.len();
        self.texts.write(row, out)?;
        if let DataType::Timestamp(_, zone) = self.column.data_type() {
            out.truncate(out.trim_end_matches('0').trim_end_matches('.').len());
            if let Some(space) = out[start..].find(' ') {
                out.replace_range(start + space..=start + space, "T");
            }
            out.extend(zone.is_some().then_some('Z'));
        }
        out.push('"');
        Ok(())
    }

    fn write_list(&self, row: usize, out: &mut String) -> Result<()> {
        let offsets = self.column.as_list::<i32>().value_offsets();
        let (items, writer) = (offsets[row] as usize..offsets[row + 1] as usize, &self.children[0]);
        out.push('[');
        if let (Some(integers), None) = (&writer.integers, &writer.nulls) {
            for value in &integers.values()[items] {
                push_integer(*value, out);
                out.push(',');
            }
        } else {
            for item in items {
                writer.write(item, out)?;
                out.push(',');
            }
        }
        if out.ends_with(',') {
            out.pop();
        }
        out.push(']');
        Ok(())
    }

    fn write_map(&self, row: usize, out: &mut String) -> Result<()> {
        let (offsets, mut key) = (self.column.as_map().value_offsets(), String::new());
        out.push('{');
        for item in offsets[row]..offsets[row + 1] {
            if item > offsets[row] {
                out.push(',');
            }
            key.clear();
            self.texts.write(item as usize, &mut key)?;
            write_string(&key, out);
            out.push(':');
            self.children[0].write(item as usize, out)?;
        }
        out.push('}');
        Ok(())
    }

    fn write_row(&self, row: usize, out: &mut String) -> Result<()> {
        out.push('{');
        for (index, (field, writer)) in
            self.column.as_struct().fields().iter().zip(&self.children).enumerate()
        {
            if index > 0 {
                out.push(',');
            }
            write_string(field.name(), out);
            out.push(':');
            writer.write(row, out)?;
        }
        out.push('}');
        Ok(())
    }
}
