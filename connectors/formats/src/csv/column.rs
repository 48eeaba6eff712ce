//! Builds one column from CSV fields, and decides which of them are NULL or bad.

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, FieldRef},
};

use super::{advice, fields::Splitter, index::Index, notation::Notation, options::CsvOptions};
use crate::{
    bad_values::{BadValues, no_value},
    inferred,
    scalar::{self, Cell, ScalarBuilder, Spelling},
};

/// A column of the batch being built.
pub struct Column {
    field: FieldRef,
    /// The position of the column's field in a record.
    pub position: Option<usize>,
    is_string: bool,
    may_be_hex: bool,
    null: Option<String>,
    empty_is_null: bool,
    /// Set if values of the column's type have a local notation.
    notation: Option<Notation>,
    values: Box<dyn ScalarBuilder>,
}

impl Column {
    pub fn new(field: FieldRef, position: Option<usize>, options: &CsvOptions, spelling: Spelling) -> Self {
        let (is_string, is_binary) = (field.data_type().is_string(), *field.data_type() == DataType::Binary);
        let is_local = match field.data_type() {
            DataType::Date32 | DataType::Timestamp(..) => options.notation.has_local_dates(),
            other => other.is_numeric() && options.notation.has_local_numbers(),
        };
        Self {
            notation: is_local.then(|| options.notation.clone()),
            position,
            is_string,
            may_be_hex: spelling.may_be_hex && is_binary,
            // Other fields are trimmed before they are compared.
            null: options.null_literal.clone().filter(|null| is_string || null.trim() == null),
            empty_is_null: !is_string && (options.null_literal.is_none() || !is_binary),
            values: scalar::builder(field.data_type(), spelling),
            field,
        }
    }

    /// Appends this column's field of each record in the index. `cells` is room to work in.
    pub fn extend(
        &mut self,
        text: &str,
        index: &Index,
        cells: &mut Vec<Cell>,
        splitter: &mut Splitter,
        bad_values: &mut BadValues,
    ) -> Result<(), String> {
        let Some(position) = self.position else {
            return (0..index.records()).try_for_each(|_| self.push_null());
        };
        index.find_cells(text.as_bytes(), position, cells);
        // The fast path would take the point of `1.250` for a decimal point.
        if self.notation.is_some() {
            cells.fill(Cell::Other);
        }
        // The literal may well be a usual spelling too.
        if let Some(literal) = &self.null {
            self.mark_nulls(text, cells, literal);
        }
        if bad_values.are_inferred {
            inferred::mark_losses(self.field.data_type(), text, cells);
        }
        let mut record = self.values.extend(text, cells);
        // Only a column that has stopped early pays for the search for empty fields.
        if self.empty_is_null {
            self.mark_nulls(text, &mut cells[record..], "");
            record += self.values.extend(text, &cells[record..]);
        }
        while let Some(cell) = cells.get(record) {
            if let Cell::Text { start, end } = *cell {
                self.push(&text[start..end], bad_values)?;
            } else {
                let (mut written, mut pushed) = (&text[index.written(record, position)], Ok(()));
                splitter.split(&mut written, |_, text| pushed = self.push(text, bad_values))?;
                pushed?;
            }
            record += 1 + self.values.extend(text, &cells[record + 1..]);
        }
        Ok(())
    }

    fn mark_nulls(&self, text: &str, cells: &mut [Cell], literal: &str) {
        let null = if self.field.is_nullable() { Cell::Null } else { Cell::Other };
        for cell in cells {
            if matches!(*cell, Cell::Text { start, end } if text.as_bytes()[start..end] == *literal.as_bytes())
            {
                *cell = null;
            }
        }
    }

    /// Appends a field whose quotes and escapes are resolved.
    pub fn push(&mut self, text: &str, bad_values: &mut BadValues) -> Result<(), String> {
        let text = if self.is_string { text } else { trimmed(text) };
        if Some(text) == self.null.as_deref() || text.is_empty() && self.empty_is_null {
            return self.push_null();
        }
        let is_pushed = match &self.notation {
            None => self.push_value(text, bad_values),
            Some(notation) if self.field.data_type().is_numeric() => {
                let number = notation.number(text);
                number.is_some_and(|number| self.push_value(&number, bad_values))
            }
            Some(notation) => {
                let converted = notation.date_time(text);
                self.push_value(converted.as_deref().unwrap_or(text), bad_values)
            }
        };
        if is_pushed {
            return Ok(());
        }
        let tolerated = bad_values.tolerate(self.field.name(), self.field.data_type(), text);
        tolerated.map_err(|reason| self.with_hint(reason, text))?;
        self.push_null()
    }

    #[inline]
    fn push_value(&mut self, text: &str, bad_values: &mut BadValues) -> bool {
        let is_bad = self.may_be_hex && bad_values.is_hex(self.field.name(), text)
            || bad_values.would_lose(self.field.data_type(), text);
        !is_bad && self.values.push(text)
    }

    #[cold]
    fn with_hint(&self, reason: String, text: &str) -> String {
        if text.eq_ignore_ascii_case(self.field.name()) {
            return reason + " (a header needs `csv.header`, and lines above it `csv.skip-rows`)";
        }
        match self.notation.is_none().then(|| advice::for_notation(&[text])).flatten() {
            Some(advice) => format!("{reason} (it may have {advice})"),
            None => reason,
        }
    }

    pub fn push_null(&mut self) -> Result<(), String> {
        self.values.push_null();
        if self.field.is_nullable() { Ok(()) } else { Err(no_value(self.field.name())) }
    }

    pub fn finish(self) -> Result<ArrayRef, String> {
        self.values.finish().map_err(|error| format!("column `{}`: {error}", self.field.name()))
    }
}

/// Like `str::trim`, without decoding characters where there is plainly nothing to trim.
fn trimmed(text: &str) -> &str {
    match text.as_bytes() {
        [b'!'..=b'~'] | [b'!'..=b'~', .., b'!'..=b'~'] => text,
        _ => text.trim(),
    }
}
