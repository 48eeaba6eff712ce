//! Turns matches into batches: the keys, and then a column for each of the definition's outputs.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, RecordBatch, RecordBatchOptions},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use thalweg_library::Result;

use super::{
    definition::{Aggregate, Navigation, Reference, RowsPerMatch, Variables},
    encoding::{ColumnBuilder, width_of, write_part},
    registers::{Argument, Layout, Position},
    rows::{RowOffset, Rows},
    value::Value,
};
use crate::automaton::{State, StateId};

const BATCH_ROWS: usize = 8192;
const BATCH_BYTES: usize = 16 << 20;

/// Gets the bytes of output that wait to be taken, and stops the matcher with an error if they do not fit or the
/// task is cancelled. Matches that overlap can have far more rows than their input.
pub type Guard = Box<dyn FnMut(usize) -> Result<()> + Send + Sync>;

/// A match, or a row that is in none.
pub struct MatchedRows<'a> {
    pub key: &'a [u8],
    pub rows: Rows<'a>,
    pub start: RowOffset,
    /// The rows of the match with their states. `None` for an unmatched row.
    pub matched: Option<&'a [(RowOffset, StateId)]>,
    pub states: &'a [State],
    pub number: u64,
    pub time: i64,
}

pub struct Output {
    layout: Layout,
    rows_per_match: RowsPerMatch,
    schema: SchemaRef,
    keys: ColumnBuilder,
    columns: Vec<ColumnBuilder>,
    rows: usize,
    /// The registers up to the current row, and those of the whole match.
    running: Vec<i64>,
    whole: Vec<i64>,
    batches: Vec<RecordBatch>,
    waiting_bytes: usize,
    guard: Guard,
}

impl Output {
    pub fn new(layout: Layout, rows_per_match: RowsPerMatch, keys: &[DataType], guard: Guard) -> Self {
        let field = |data_type: &DataType| Field::new("", data_type.clone(), true);
        let types = layout.references.iter().map(|(.., data_type)| data_type);
        Self {
            rows_per_match,
            schema: Arc::new(Schema::new(Vec::from_iter(keys.iter().chain(types.clone()).map(field)))),
            keys: ColumnBuilder::new(DataType::Struct(keys.iter().map(field).collect())),
            columns: types.cloned().map(ColumnBuilder::new).collect(),
            rows: 0,
            running: vec![0; layout.registers],
            whole: vec![0; layout.registers],
            batches: Vec::new(),
            waiting_bytes: 0,
            guard,
            layout,
        }
    }

    /// Adds the output of a match or an unmatched row.
    pub fn add(&mut self, found: &MatchedRows<'_>) -> Result<()> {
        let matched = found.matched.unwrap_or_default();
        self.running.fill(0);
        self.whole.fill(0);
        for (row, state) in matched {
            self.layout.take(&mut self.whole, found.states[*state as usize].variable, found.rows, *row);
        }
        match self.rows_per_match {
            RowsPerMatch::AllOmitEmpty if matched.is_empty() => return Ok(()),
            mode if mode == RowsPerMatch::One || matched.is_empty() => {
                return self.add_row(found, found.start, matched.len());
            }
            _ => {}
        }
        for (at, (row, state)) in matched.iter().enumerate() {
            let state = &found.states[*state as usize];
            self.layout.take(&mut self.running, state.variable, found.rows, *row);
            if !state.is_excluded {
                self.add_row(found, *row, at + 1)?;
            }
        }
        Ok(())
    }

    /// Returns the output so far.
    pub fn take(&mut self) -> Result<Vec<RecordBatch>> {
        self.finish_batch()?;
        self.waiting_bytes = 0;
        self.check().map(|()| std::mem::take(&mut self.batches))
    }

    pub fn has_full_batch(&self) -> bool {
        !self.batches.is_empty()
    }

    /// Calls the guard.
    pub fn check(&mut self) -> Result<()> {
        (self.guard)(self.waiting_bytes)
    }

    /// Adds the row `current`, up to which the match has `count` rows.
    fn add_row(&mut self, found: &MatchedRows<'_>, current: RowOffset, count: usize) -> Result<()> {
        let matched = found.matched.unwrap_or_default();
        let mut bytes = 0;
        for (index, (column, (reference, _, data_type))) in
            self.columns.iter_mut().zip(&self.layout.references).enumerate()
        {
            let sees_all = count == matched.len() || is_final(reference);
            let registers = if sees_all { &self.whole } else { &self.running };
            let position = Position { rows: found.rows, current, registers, match_number: found.number };
            match (*reference, data_type) {
                // Rows without a time sort as the first or the last time.
                (Reference::MatchTime, _) if found.time == i64::MIN || found.time == i64::MAX => {
                    column.push(Value::Null)
                }
                (Reference::MatchTime, _) => column.push(Value::Integer(found.time.into())),
                (Reference::IsMatched, _) => column.push(Value::boolean(found.matched.is_some())),
                (
                    Reference::Aggregate { function: Aggregate::Collect, column: values, variables, .. }
                    | Reference::AggregateByVariable {
                        function: Aggregate::Collect,
                        column: values,
                        variables,
                        ..
                    },
                    DataType::List(element),
                ) => {
                    let seen = if sees_all { matched } else { &matched[..count] };
                    let argument = Argument::of(reference, values);
                    let array = collect(found, seen, variables, argument, width_of(element.data_type()))?;
                    column.push(if array.is_empty() { Value::Null } else { Value::Bytes(&array) });
                }
                // A row outside the match has no variable.
                (Reference::Classifier(row), _) if row.shift != 0 => {
                    let shifted = self.layout.selected_row(index, row, registers).and_then(|selected| {
                        let at = matched.partition_point(|(earlier, _)| *earlier < selected);
                        matched.get(at.checked_add_signed(row.shift as isize)?)
                    });
                    let variable = shifted.map(|(_, state)| found.states[*state as usize].variable as usize);
                    column.push(
                        variable.map_or(Value::Null, |at| Value::Bytes(self.layout.names[at].as_bytes())),
                    );
                }
                _ => column.push(self.layout.read(index, &position)?),
            }
            bytes += column.bytes.len();
        }
        self.keys.push(Value::Bytes(found.key));
        self.rows += 1;
        if self.rows == BATCH_ROWS || bytes + self.keys.bytes.len() >= BATCH_BYTES {
            self.finish_batch()
        } else {
            Ok(())
        }
    }

    fn finish_batch(&mut self) -> Result<()> {
        if self.rows == 0 {
            return Ok(());
        }
        let mut columns = self.keys.finish()?.as_struct().columns().to_vec();
        for column in &mut self.columns {
            columns.push(column.finish()?);
        }
        let rows = RecordBatchOptions::new().with_row_count(Some(std::mem::take(&mut self.rows)));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &rows)?;
        self.waiting_bytes += batch.get_array_memory_size();
        self.batches.push(batch);
        self.check()
    }
}

fn is_final(reference: &Reference) -> bool {
    match reference {
        Reference::Column { row: Navigation { is_final, .. }, .. }
        | Reference::Classifier(Navigation { is_final, .. })
        | Reference::Aggregate { is_final, .. }
        | Reference::AggregateByVariable { is_final, .. } => *is_final,
        _ => false,
    }
}

/// Encodes the array of an argument's values in the rows of some variables.
fn collect(
    found: &MatchedRows<'_>,
    seen: &[(RowOffset, StateId)],
    variables: Variables,
    argument: Argument,
    width: usize,
) -> Result<Vec<u8>> {
    let mut array = Vec::new();
    for (row, state) in
        seen.iter().filter(|(_, state)| variables.contains(found.states[*state as usize].variable))
    {
        let value = argument.value(found.rows, *row, found.states[*state as usize].variable as usize)?;
        write_part(&mut array, |array| {
            value.write(width, array);
            value != Value::Null
        });
    }
    Ok(array)
}
