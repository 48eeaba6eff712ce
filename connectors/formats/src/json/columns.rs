//! Builds Arrow columns of any nesting from JSON values, with Flink's conversions.
//!
//! After an error the columns have different lengths, and must be dropped.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{ArrayRef, ListArray, MapArray, NullBufferBuilder, OffsetBufferBuilder, StructArray},
    datatypes::{DataType, FieldRef, Fields},
    error::ArrowError,
};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    keys::{Keys, Named},
    value::{Kind, Token, Value},
};
use crate::{
    bad_values::{BadValues, no_value},
    inferred,
    scalar::{self, Cell, ScalarBuilder, Spelling},
};

/// The table's rules for values.
#[derive(Debug)]
pub struct Rules {
    pub spelling: Spelling,
    pub bad_values: BadValues,
    pub fail_on_missing_field: bool,
}

/// Builds the columns of a table, or the fields of a `ROW`.
pub struct Row {
    columns: Vec<Column>,
    pub keys: Keys,
    /// For each column, the place of its value in the current object.
    places: Vec<Option<usize>>,
}

impl Row {
    /// Creates builders for the `read` ones of the `declared` fields. Messages put `prefix` before each name.
    pub fn new(read: &Fields, declared: &Fields, prefix: &str, spelling: Spelling) -> Self {
        let column = |field: &FieldRef| Column::new(field, &format!("{prefix}{}", field.name()), spelling);
        Self {
            columns: read.iter().map(column).collect(),
            keys: Keys::new(read, declared),
            places: vec![None; read.len()],
        }
    }

    pub fn width(&self) -> usize {
        self.columns.len()
    }

    /// Appends objects column by column. `places` has each object's value for each column, as a place in
    /// `tokens`, which point into `text`. `cells` is room to work in.
    pub fn extend(
        &mut self,
        text: &str,
        tokens: &[Token<'_>],
        mut places: &[Option<usize>],
        cells: &mut Vec<Cell>,
        rules: &mut Rules,
    ) -> Result<(), String> {
        let (width, mut outcome) = (self.width(), Ok(()));
        for (index, column) in self.columns.iter_mut().enumerate() {
            let value = |object: &[Option<usize>]| object[index].map(|place| Value(&tokens[place..]));
            column.find_cells(text, places.chunks_exact(width).map(value), cells, rules);
            let mut row = column.extend(text, cells);
            while row < cells.len() {
                if let Err(reason) = column.push_field(value(&places[row * width..]), rules) {
                    // The fault of the first object is reported, so the other columns stop before this one.
                    (places, outcome) = (&places[..row * width], Err(reason));
                    break;
                }
                row += 1 + column.extend(text, &cells[row + 1..]);
            }
        }
        outcome
    }

    /// Appends a nested object. Of repeated keys, the last one counts.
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

    pub fn finish(self) -> Result<Vec<ArrayRef>, ArrowError> {
        self.columns.into_iter().map(Column::finish).collect()
    }
}

struct Column {
    field: FieldRef,
    /// The name for messages, such as `address.city`.
    path: String,
    values: Values,
    /// Used by nested types. A scalar builder has its own.
    nulls: NullBufferBuilder,
}

enum Values {
    Scalar(Box<dyn ScalarBuilder>),
    Row(Fields, Row),
    Array(OffsetBufferBuilder<i32>, Box<Column>),
    Map(OffsetBufferBuilder<i32>, Box<Entries>),
}

impl Column {
    fn new(field: &FieldRef, path: &str, spelling: Spelling) -> Self {
        let inner = |field: &FieldRef| Column::new(field, path, spelling);
        let values = match field.data_type() {
            DataType::Struct(fields) => {
                Values::Row(fields.clone(), Row::new(fields, fields, &format!("{path}."), spelling))
            }
            DataType::List(element) => Values::Array(OffsetBufferBuilder::new(0), Box::new(inner(element))),
            DataType::Map(entries, _) => {
                Values::Map(OffsetBufferBuilder::new(0), Box::new(Entries::new(entries, inner)))
            }
            other => Values::Scalar(scalar::builder(other, spelling)),
        };
        Self { field: Arc::clone(field), path: path.to_owned(), values, nulls: NullBufferBuilder::new(0) }
    }

    /// Fills `cells` with what a scalar builder may take of each value without the rules of [`push_scalar`].
    fn find_cells<'a>(
        &self,
        whole: &str,
        values: impl Iterator<Item = Option<Value<'a>>>,
        cells: &mut Vec<Cell>,
        rules: &Rules,
    ) {
        let null = if self.field.is_nullable() { Cell::Null } else { Cell::Other };
        let missing = if rules.fail_on_missing_field { Cell::Other } else { null };
        let needs_quotes = self.field.data_type().is_temporal();
        let cell = |value: Value<'_>| {
            let Token { kind, text, .. } = value.0[0];
            if kind == Kind::String || matches!(kind, Kind::Number | Kind::Boolean) && !needs_quotes {
                let start = text.as_ptr().addr() - whole.as_ptr().addr();
                return Cell::Text { start, end: start + text.len() };
            }
            if kind == Kind::Null { null } else { Cell::Other }
        };
        cells.clear();
        cells.extend(values.map(|value| value.map_or(missing, cell)));
        if rules.bad_values.are_inferred {
            inferred::mark_losses(self.field.data_type(), whole, cells);
        }
    }

    fn extend(&mut self, text: &str, cells: &[Cell]) -> usize {
        match &mut self.values {
            Values::Scalar(values) => values.extend(text, cells),
            _ => 0,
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
        self.nulls.append_non_null();
        Ok(())
    }

    fn push_bad(&mut self, value: Value<'_>, rules: &mut Rules) -> Result<(), String> {
        rules.bad_values.tolerate(&self.path, self.field.data_type(), &value.text())?;
        self.push_null()
    }

    fn push_null(&mut self) -> Result<(), String> {
        self.pad();
        if self.field.is_nullable() { Ok(()) } else { Err(no_value(&self.path)) }
    }

    /// Appends NULL even to a `NOT NULL` column, as the fields of a NULL row need.
    fn pad(&mut self) {
        match &mut self.values {
            Values::Scalar(values) => return values.push_null(),
            Values::Row(_, row) => row.columns.iter_mut().for_each(Column::pad),
            Values::Array(offsets, _) | Values::Map(offsets, _) => offsets.push_length(0),
        }
        self.nulls.append_null();
    }

    fn finish(mut self) -> Result<ArrayRef, ArrowError> {
        let (rows, nulls) = (self.nulls.len(), self.nulls.finish());
        Ok(match self.values {
            Values::Scalar(values) => values.finish()?,
            Values::Row(fields, row) => {
                Arc::new(StructArray::try_new_with_length(fields, row.finish()?, nulls, rows)?)
            }
            Values::Array(offsets, elements) => Arc::new(ListArray::try_new(
                Arc::clone(&elements.field),
                offsets.finish(),
                elements.finish()?,
                nulls,
            )?),
            Values::Map(offsets, entries) => Arc::new(MapArray::try_new(
                Arc::clone(&entries.field),
                offsets.finish(),
                entries.finish()?,
                nulls,
                false,
            )?),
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

    fn finish(self) -> Result<StructArray, ArrowError> {
        let fields = Fields::from([Arc::clone(&self.keys.field), Arc::clone(&self.values.field)]);
        StructArray::try_new(fields, vec![self.keys.finish()?, self.values.finish()?], None)
    }
}
