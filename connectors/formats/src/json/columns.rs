//! Builds Arrow columns of any nesting from JSON values, with Flink's conversions.
//!
//! After an error the columns have different lengths, and must be dropped.

use std::{collections::HashMap, mem::replace, sync::Arc};

use arrow::{
    array::{ArrayRef, BooleanBufferBuilder, ListArray, MapArray, OffsetBufferBuilder, StructArray},
    buffer::NullBuffer,
    datatypes::{DataType, FieldRef, Fields},
    error::ArrowError,
};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    keys::{Keys, Named},
    null_padding::with_null_rows,
    objects::FieldSlot,
    tape::Tape,
    value::{Kind, Token, Value},
};
use crate::{
    bad_values::{BadValues, no_value},
    inferred,
    scalar::{self, Cell, ScalarBuilder, Spelling},
};

/// A shorter column grows in so few steps that reserving room saves nothing.
const RESERVED_ROWS_MIN: usize = 256;

/// The table's rules for values.
#[derive(Debug)]
pub struct Rules {
    pub spelling: Spelling,
    pub bad_values: BadValues,
    pub fail_on_missing_field: bool,
}

/// The object's index, and the reason.
type MalformedObject = (usize, String);

/// Builds the columns of a table, or the fields of a `ROW`.
pub struct Row {
    columns: Vec<Column>,
    keys: Keys,
    /// For each column, the place of its value in the current object.
    places: Vec<Option<usize>>,
}

impl Row {
    /// Creates builders for `fields`. Messages put `prefix` before each name.
    pub fn new(fields: &Fields, prefix: &str, spelling: Spelling) -> Self {
        let column = |field: &FieldRef| Column::new(field, &format!("{prefix}{}", field.name()), spelling);
        Self {
            columns: fields.iter().map(column).collect(),
            keys: Keys::new(fields, fields),
            places: vec![None; fields.len()],
        }
    }

    /// Appends objects column by column. `objects` has the first slot of each, and `cells` is room to work
    /// in.
    pub fn extend(
        &mut self,
        tape: &Tape<'_>,
        slots: &[FieldSlot],
        objects: &[usize],
        cells: &mut Vec<Cell>,
        rules: &mut Rules,
    ) -> Result<(), MalformedObject> {
        let mut count = objects.len();
        let mut outcome = Ok(());
        for (index, column) in self.columns.iter_mut().enumerate() {
            if count > 0
                && let Err(fault) = column.extend(tape, &slots[index..], &objects[..count], cells, rules)
            {
                // The fault of the first object is reported, so the other columns stop before this one.
                count = fault.0;
                outcome = Err(fault);
            }
        }
        outcome
    }

    /// Appends an object within an array or a map. Of repeated keys, the last one counts.
    fn push(&mut self, object: Value<'_>, rules: &mut Rules) -> Result<(), String> {
        for (position, (key, value)) in object.entries().enumerate() {
            match self.keys.find(position, &key.text()) {
                Named::Exactly(column) => self.places[column] = Some(object.place_of(value)),
                Named::InOtherCase(column) => _ = self.places[column].get_or_insert(object.place_of(value)),
                Named::Nothing => {}
                Named::Unknown => rules.bad_values.note_unknown(&key.text()),
            }
        }
        for (column, place) in self.columns.iter_mut().zip(&mut self.places) {
            column.push_field(place.take().map(|place| object.at(place)), rules)?;
        }
        Ok(())
    }

    /// Returns the columns, and starts empty ones.
    pub fn finish(&mut self, spelling: Spelling) -> Result<Vec<ArrayRef>, ArrowError> {
        self.columns.iter_mut().map(|column| column.finish(spelling)).collect()
    }
}

struct Column {
    field: FieldRef,
    /// The name for messages, such as `address.city`.
    path: String,
    values: Values,
    /// Used by nested types. A scalar builder has its own.
    nulls: BooleanBufferBuilder,
}

enum Values {
    Scalar(Box<dyn ScalarBuilder>),
    /// The fields have no entries for NULL rows until the end, so that those cost little.
    Row(Fields, Row),
    Array(OffsetBufferBuilder<i32>, Box<Column>),
    Map(OffsetBufferBuilder<i32>, Box<Entries>),
}

impl Column {
    fn new(field: &FieldRef, path: &str, spelling: Spelling) -> Self {
        let inner = |field: &FieldRef| Column::new(field, path, spelling);
        let values = match field.data_type() {
            DataType::Struct(fields) => {
                Values::Row(fields.clone(), Row::new(fields, &format!("{path}."), spelling))
            }
            DataType::List(element) => Values::Array(OffsetBufferBuilder::new(0), Box::new(inner(element))),
            DataType::Map(entries, _) => {
                Values::Map(OffsetBufferBuilder::new(0), Box::new(Entries::new(entries, inner)))
            }
            other => Values::Scalar(scalar::builder(other, spelling)),
        };
        Self { field: Arc::clone(field), path: path.to_owned(), values, nulls: BooleanBufferBuilder::new(0) }
    }

    /// Appends the slots whose indices are `rows`.
    fn extend(
        &mut self,
        tape: &Tape<'_>,
        slots: &[FieldSlot],
        rows: &[usize],
        cells: &mut Vec<Cell>,
        rules: &mut Rules,
    ) -> Result<(), MalformedObject> {
        let mut nested = Ok(());
        match &mut self.values {
            Values::Row(_, fields) => {
                let mut objects = Vec::with_capacity(rows.len());
                let mut valid = vec![0; rows.len().div_ceil(8)];
                let mut null_count = 0;
                for (rows, valid) in rows.chunks(8).zip(&mut valid) {
                    for (bit, row) in rows.iter().enumerate() {
                        match slots[*row] {
                            FieldSlot::Row(distance) => {
                                objects.push(row + distance);
                                *valid |= 1_u8 << bit;
                            }
                            FieldSlot::Scalar { kind: Kind::Null, .. } => null_count += 1,
                            FieldSlot::Missing if !rules.fail_on_missing_field => null_count += 1,
                            _ => {}
                        }
                    }
                }
                nested = fields.extend(tape, slots, &objects, cells, rules);
                let good_rows = objects.len() + if self.field.is_nullable() { null_count } else { 0 };
                if nested.is_ok() && good_rows == rows.len() {
                    self.nulls.append_packed_range(0..rows.len(), &valid);
                    return Ok(());
                }
            }
            Values::Scalar(_) => self.find_cells(tape, rows.iter().map(|row| &slots[*row]), cells, rules),
            _ => {}
        }
        let mut nested_row = 0;
        let mut row = 0;
        loop {
            if let Values::Scalar(values) = &mut self.values {
                row += values.extend(tape.whole(), &cells[row..]);
            }
            if row == rows.len() {
                return Ok(());
            }
            let pushed = match (slots[rows[row]], &nested) {
                (FieldSlot::Missing, _) => self.push_field(None, rules),
                (FieldSlot::Scalar { kind: Kind::Null, .. }, _) => self.push_null(),
                (FieldSlot::Scalar { kind, start, end }, _) => {
                    self.push(Value(&[Token { kind, size: 1, text: &tape.whole()[start..end] }]), rules)
                }
                (FieldSlot::Tokens(place), _) => self.push(Value(&tape.tokens[place..]), rules),
                (FieldSlot::Row(_), Err((malformed, reason))) if *malformed == nested_row => {
                    Err(reason.clone())
                }
                (FieldSlot::Row(_), _) => {
                    nested_row += 1;
                    self.nulls.append(true);
                    Ok(())
                }
            };
            pushed.map_err(|reason| (row, reason))?;
            row += 1;
        }
    }

    /// Fills `cells` with what a scalar builder may take of each value without the rules of [`push_scalar`].
    fn find_cells<'a>(
        &self,
        tape: &Tape<'_>,
        values: impl Iterator<Item = &'a FieldSlot>,
        cells: &mut Vec<Cell>,
        rules: &Rules,
    ) {
        let null = if self.field.is_nullable() { Cell::Null } else { Cell::Other };
        let missing = if rules.fail_on_missing_field { Cell::Other } else { null };
        let needs_quotes = self.field.data_type().is_temporal() && !rules.spelling.numeric_times;
        cells.clear();
        cells.extend(values.map(move |slot| match *slot {
            FieldSlot::Scalar { kind: Kind::Null, .. } => null,
            FieldSlot::Scalar { kind, start, end } if kind == Kind::String || !needs_quotes => {
                Cell::Text { start, end }
            }
            FieldSlot::Missing => missing,
            _ => Cell::Other,
        }));
        if rules.bad_values.are_inferred {
            inferred::mark_losses(self.field.data_type(), tape.whole(), cells);
        }
    }

    fn push_field(&mut self, value: Option<Value<'_>>, rules: &mut Rules) -> Result<(), String> {
        match value {
            Some(value) => self.push(value, rules),
            None if rules.fail_on_missing_field => Err(format!("the field `{}` is missing", self.path)),
            None => self.push_null(),
        }
    }

    fn push(&mut self, value: Value<'_>, rules: &mut Rules) -> Result<(), String> {
        match (&mut self.values, value.kind()) {
            (_, Kind::Null) => return self.push_null(),
            (Values::Scalar(values), _) => {
                let fits = push_scalar(values.as_mut(), &self.path, self.field.data_type(), value, rules);
                return if fits { Ok(()) } else { self.push_bad(value, rules) };
            }
            (Values::Row(_, row), Kind::Object) => row.push(value, rules)?,
            (Values::Array(offsets, elements), Kind::Array) => {
                let push = |count, element| elements.push(element, rules).map(|()| count + 1);
                offsets.push_length(value.children().try_fold(0, push)?);
            }
            (Values::Map(offsets, entries), Kind::Object) => offsets.push_length(entries.push(value, rules)?),
            _ => return self.push_bad(value, rules),
        }
        self.nulls.append(true);
        Ok(())
    }

    fn push_bad(&mut self, value: Value<'_>, rules: &mut Rules) -> Result<(), String> {
        rules.bad_values.tolerate(&self.path, self.field.data_type(), &value.text())?;
        self.push_null()
    }

    #[inline]
    fn push_null(&mut self) -> Result<(), String> {
        match &mut self.values {
            Values::Scalar(values) => values.push_null(),
            Values::Row(..) => self.nulls.append(false),
            Values::Array(offsets, _) | Values::Map(offsets, _) => {
                offsets.push_length(0);
                self.nulls.append(false);
            }
        }
        if self.field.is_nullable() { Ok(()) } else { Err(no_value(&self.path)) }
    }

    fn finish(&mut self, spelling: Spelling) -> Result<ArrayRef, ArrowError> {
        let rows = self.nulls.len();
        let nulls =
            (rows > 0).then(|| NullBuffer::new(self.nulls.finish())).filter(|nulls| nulls.null_count() > 0);
        let finish = |offsets| replace(offsets, OffsetBufferBuilder::new(0)).finish();
        Ok(match &mut self.values {
            Values::Scalar(values) => {
                let column = replace(values, scalar::builder(self.field.data_type(), spelling)).finish()?;
                if column.len() >= RESERVED_ROWS_MIN {
                    values.reserve_like(&column);
                }
                column
            }
            Values::Row(fields, row) => {
                let columns = with_null_rows(row.finish(spelling)?, nulls.as_ref())?;
                Arc::new(StructArray::try_new_with_length(fields.clone(), columns, nulls, rows)?)
            }
            Values::Array(offsets, elements) => {
                let values = elements.finish(spelling)?;
                Arc::new(ListArray::try_new(Arc::clone(&elements.field), finish(offsets), values, nulls)?)
            }
            Values::Map(offsets, entries) => {
                let pairs = entries.finish(spelling)?;
                Arc::new(MapArray::try_new(Arc::clone(&entries.field), finish(offsets), pairs, nulls, false)?)
            }
        })
    }
}

fn push_scalar(
    values: &mut dyn ScalarBuilder,
    path: &str,
    data_type: &DataType,
    value: Value<'_>,
    rules: &mut Rules,
) -> bool {
    let text = value.text();
    match value.kind() {
        _ if rules.bad_values.would_lose(data_type, text.trim_ascii()) => false,
        Kind::Number if data_type.is_integer() => {
            values.push(&text)
                || rules.bad_values.whole_part(path, &text).is_some_and(|whole| values.push(&whole))
        }
        Kind::Number if data_type.is_temporal() && !rules.spelling.numeric_times => false,
        _ if !matches!(data_type, DataType::Binary) => values.push(&text),
        Kind::Number | Kind::Boolean => false,
        _ => !(rules.spelling.may_be_hex && rules.bad_values.is_hex(path, &text)) && values.push(&text),
    }
}

/// Builds the keys and values of a map column.
struct Entries {
    field: FieldRef,
    keys: Column,
    values: Column,
    /// The hashes of the current object's keys: a cheap proof that none is repeated.
    hashes: Vec<u64>,
}

impl Entries {
    fn new(field: &FieldRef, column: impl Fn(&FieldRef) -> Column) -> Self {
        let DataType::Struct(pair) = field.data_type() else {
            unreachable!("the entries of a map are a struct")
        };
        Self {
            field: Arc::clone(field),
            keys: column(&pair[0]),
            values: column(&pair[1]),
            hashes: Vec::new(),
        }
    }

    /// Appends the last entry of each key, and returns their number.
    fn push(&mut self, object: Value<'_>, rules: &mut Rules) -> Result<usize, String> {
        self.hashes.clear();
        self.hashes.extend(object.entries().map(|(key, _)| xxh3_64(key.text().as_bytes())));
        self.hashes.sort_unstable();
        let may_repeat = self.hashes.windows(2).any(|pair| pair[0] == pair[1]);
        let last: Option<HashMap<_, _>> =
            may_repeat.then(|| object.entries().map(|(key, _)| key.text()).zip(0..).collect());
        for (position, (key, value)) in object.entries().enumerate() {
            if last.as_ref().is_none_or(|last| last.get(&key.text()) == Some(&position)) {
                self.keys.push(key, rules)?;
                self.values.push(value, rules)?;
            }
        }
        Ok(last.map_or(self.hashes.len(), |last| last.len()))
    }

    fn finish(&mut self, spelling: Spelling) -> Result<StructArray, ArrowError> {
        let fields = Fields::from([Arc::clone(&self.keys.field), Arc::clone(&self.values.field)]);
        StructArray::try_new(fields, vec![self.keys.finish(spelling)?, self.values.finish(spelling)?], None)
    }
}
