//! Computes references as a match grows, a row at a time.
//!
//! All that the references need to know about the rows so far is a few numbers, the registers. Two partial
//! matches in the same state with the same registers have the same future, so only the preferred one is kept.

use std::cmp::Ordering;

use arrow::datatypes::DataType;
use thalweg_library::{Error, Result};

use super::{
    blocks::BlockStatistics,
    definition::{Aggregate, Navigation, Reference, Variables},
    encoding::width_of,
    rows::{RowOffset, Rows},
    value::{Kind, Value, wrapped},
};
use crate::pattern::Variable;

pub const DECIMAL_LIMIT: u128 = 10_u128.pow(38);

/// The registers of some references. All start as zero.
#[derive(Default)]
pub struct Layout {
    trackers: Vec<(Variables, Tracker, usize)>,
    /// Each reference, with its first register and its type.
    pub references: Vec<(Reference, usize, DataType)>,
    pub registers: usize,
    columns: Vec<DataType>,
    pub names: Vec<String>,
    /// Whether a sum of integers fails on overflow.
    pub checks_sums: bool,
}

/// What some registers keep of the rows of some variables. A row is stored by [`pack`].
#[derive(Clone, Copy, PartialEq)]
enum Tracker {
    /// The number of rows up to the wanted one, and that row.
    First { offset: u32 },
    /// The last rows, the wanted one first.
    Last { offset: u32 },
    /// The number of values, and two halves of their sum. A negative number is a row with an error.
    Total { argument: Argument, sums: bool },
    /// The row with the lowest or highest value, or with an error.
    Extreme { argument: Argument, wanted: Ordering },
}

/// The input columns that an aggregate reads.
#[derive(Clone, Copy, PartialEq)]
pub struct Argument {
    column: usize,
    by_variable: bool,
}

impl Argument {
    /// Returns the argument of an aggregate whose first column is `column`.
    #[inline]
    pub fn of(aggregate: &Reference, column: usize) -> Self {
        Self { column, by_variable: matches!(aggregate, Reference::AggregateByVariable { .. }) }
    }

    /// Returns the value in a row of the variable.
    #[inline]
    pub fn value(self, rows: Rows<'_>, row: RowOffset, variable: usize) -> Result<Value<'_>> {
        rows.value(row, self.column + if self.by_variable { variable } else { 0 })
    }

    /// Returns the value in a row that a register holds, or NULL if it holds none.
    #[inline]
    fn of_packed(self, rows: Rows<'_>, packed: i64) -> Result<Value<'_>> {
        unpack(packed).map_or(Ok(Value::Null), |(row, variable)| self.value(rows, row, variable))
    }
}

/// Where a match is when its references are read.
#[derive(Clone, Copy)]
pub struct Position<'a> {
    pub rows: Rows<'a>,
    pub current: RowOffset,
    pub registers: &'a [i64],
    pub match_number: u64,
}

impl Layout {
    /// Lays out the references, which read `columns`. `names` are those of the variables.
    pub fn new(
        references: &[Reference],
        columns: &[DataType],
        time: &DataType,
        names: &[String],
    ) -> Result<Self> {
        let mut layout = Self { columns: columns.to_vec(), names: names.to_vec(), ..Self::default() };
        for reference in references {
            let first =
                tracker_of(reference).map_or(0, |(variables, tracker)| layout.add(variables, tracker));
            layout.references.push((*reference, first, reference.data_type(&layout.columns, time)?));
        }
        Ok(layout)
    }

    /// Adds a row of the variable to a match.
    #[inline]
    pub fn take(&self, registers: &mut [i64], variable: Variable, rows: Rows<'_>, row: RowOffset) {
        for (_, tracker, first) in self.trackers.iter().filter(|(variables, ..)| variables.contains(variable))
        {
            let (own, packed) = (&mut registers[*first..], pack(row, variable));
            match *tracker {
                Tracker::First { offset } if own[0] <= i64::from(offset) => {
                    own[1] = if own[0] == i64::from(offset) { packed } else { 0 };
                    own[0] += 1;
                }
                Tracker::First { .. } => {}
                Tracker::Last { offset } => {
                    (0..offset as usize).for_each(|at| own[at] = own[at + 1]);
                    own[offset as usize] = packed;
                }
                Tracker::Total { .. } if own[0] < 0 => {}
                Tracker::Total { argument, sums } => match argument.of_packed(rows, packed) {
                    Ok(Value::Null) => {}
                    Ok(value) => add(own, if sums { value } else { Value::Null }),
                    Err(_) => own[0] = -packed,
                },
                Tracker::Extreme { argument, wanted } => {
                    let best = argument.of_packed(rows, own[0]);
                    if best.is_ok_and(|best| {
                        !argument.of_packed(rows, packed).is_ok_and(|value| !beats(value, best, wanted))
                    }) {
                        own[0] = packed;
                    }
                }
            }
        }
    }

    /// Adds all rows of a block. Returns `None`, with invalid registers, if its statistics do not suffice.
    pub fn take_block(
        &self,
        registers: &mut [i64],
        variable: Variable,
        rows: Rows<'_>,
        block: &BlockStatistics,
    ) -> Option<()> {
        let statistics =
            |argument: Argument| block.columns[argument.column].as_ref().filter(|_| !argument.by_variable);
        for (_, tracker, first) in self.trackers.iter().filter(|(variables, ..)| variables.contains(variable))
        {
            let own = &mut registers[*first..];
            match *tracker {
                Tracker::First { offset } if own[0] > i64::from(offset) => {}
                Tracker::Last { offset: 0 } => own[0] = pack(block.last, variable),
                Tracker::Total { argument, sums }
                    if own[0] >= 0 && (!sums || sum_of(own).unsigned_abs() < DECIMAL_LIMIT) =>
                {
                    let statistics = statistics(argument)?;
                    let sum = if sums { statistics.sums?.iter().sum() } else { 0 };
                    add(own, Value::Integer(sum));
                    own[0] += statistics.count as i64 - 1;
                }
                Tracker::Extreme { argument, wanted } => {
                    let packed = pack(statistics(argument)?.extremes[usize::from(wanted.is_gt())], variable);
                    let best = argument.of_packed(rows, own[0]).ok()?;
                    if beats(argument.of_packed(rows, packed).ok()?, best, wanted) {
                        own[0] = packed;
                    }
                }
                _ => return None,
            }
        }
        Some(())
    }

    /// Returns a reference's value. It must not be one that only the output knows.
    #[inline]
    pub fn read<'a>(&'a self, index: usize, at: &Position<'a>) -> Result<Value<'a>> {
        let (reference, first, data_type) = &self.references[index];
        let value = |row: Option<RowOffset>, shift, column| {
            row.and_then(|row| at.rows.shifted(row, shift))
                .map_or(Ok(Value::Null), |row| at.rows.value(row, column))
        };
        let find = |row: Navigation| unpack(at.registers[first + usize::from(row.is_first)]);
        match *reference {
            Reference::Current { column, shift } => value(Some(at.current), shift, column),
            Reference::Column { column, row } => value(find(row).map(|(row, _)| row), row.shift, column),
            Reference::Classifier(row) => {
                Ok(find(row)
                    .map_or(Value::Null, |(_, variable)| Value::Bytes(self.names[variable].as_bytes())))
            }
            Reference::Aggregate { function, column, .. }
            | Reference::AggregateByVariable { function, column, .. } => match at.registers[*first..] {
                [best, ..] if matches!(function, Aggregate::Min | Aggregate::Max) => {
                    Argument::of(reference, column).of_packed(at.rows, best)
                }
                [error, ..] if error < 0 => Argument::of(reference, column).of_packed(at.rows, -error),
                [count, ..] if function == Aggregate::Count => Ok(Value::Integer(count.into())),
                [0, ..] => Ok(Value::Null),
                ref own if self.checks_sums && function == Aggregate::Sum && data_type.is_integer() => {
                    checked_sum(sum_of(own), data_type)
                }
                ref own => Ok(total(own, function == Aggregate::Average, &self.columns[column], data_type)),
            },
            Reference::MatchNumber => Ok(Value::Integer(at.match_number.into())),
            Reference::MatchTime | Reference::IsMatched => Ok(Value::Null),
        }
    }

    /// Returns the row that a reference's `FIRST` or `LAST` selects.
    pub fn selected_row(&self, index: usize, row: Navigation, registers: &[i64]) -> Option<RowOffset> {
        unpack(registers[self.references[index].1 + usize::from(row.is_first)]).map(|(row, _)| row)
    }

    fn add(&mut self, variables: Variables, tracker: Tracker) -> usize {
        if let Some((.., first)) =
            self.trackers.iter().find(|known| (known.0, known.1) == (variables, tracker))
        {
            return *first;
        }
        let first = self.registers;
        self.trackers.push((variables, tracker, first));
        self.registers += match tracker {
            Tracker::First { .. } => 2,
            Tracker::Last { offset } => offset as usize + 1,
            Tracker::Total { .. } => 3,
            Tracker::Extreme { .. } => 1,
        };
        first
    }
}

fn tracker_of(reference: &Reference) -> Option<(Variables, Tracker)> {
    match *reference {
        Reference::Column { row, .. } | Reference::Classifier(row) => {
            let offset = row.offset;
            Some((
                row.variables,
                if row.is_first { Tracker::First { offset } } else { Tracker::Last { offset } },
            ))
        }
        Reference::Aggregate { function, column, variables, .. }
        | Reference::AggregateByVariable { function, column, variables, .. } => {
            let argument = Argument::of(reference, column);
            let tracker = match function {
                Aggregate::Count => Tracker::Total { argument, sums: false },
                Aggregate::Sum | Aggregate::Average => Tracker::Total { argument, sums: true },
                Aggregate::Min => Tracker::Extreme { argument, wanted: Ordering::Less },
                Aggregate::Max => Tracker::Extreme { argument, wanted: Ordering::Greater },
                Aggregate::Collect => return None,
            };
            Some((variables, tracker))
        }
        _ => None,
    }
}

/// Returns a positive number for a row with its variable.
fn pack(row: RowOffset, variable: Variable) -> i64 {
    (row as i64 + 1) << 8 | i64::from(variable)
}

fn unpack(packed: i64) -> Option<(RowOffset, usize)> {
    (packed > 0).then(|| ((packed >> 8) as usize - 1, (packed & 0xff) as usize))
}

fn beats(value: Value<'_>, best: Value<'_>, wanted: Ordering) -> bool {
    value != Value::Null && value.compare(best).is_none_or(|order| order == wanted)
}

fn sum_of(own: &[i64]) -> i128 {
    i128::from(own[1]) << 64 | i128::from(own[2] as u64)
}

fn add(own: &mut [i64], value: Value<'_>) {
    own[0] += 1;
    match value {
        // A sum that has overflowed stays too large for any decimal.
        Value::Integer(value) if sum_of(own) != i128::MAX => {
            let sum = sum_of(own).checked_add(value).unwrap_or(i128::MAX);
            (own[1], own[2]) = ((sum >> 64) as i64, sum as i64);
        }
        Value::Float(value) => own[1] = (f64::from_bits(own[1] as u64) + value).to_bits() as i64,
        _ => {}
    }
}

fn checked_sum(sum: i128, result: &DataType) -> Result<Value<'static>> {
    if wrapped(sum, 8 * width_of(result) as u32) != sum {
        return Err(Error::Invalid(format!(
            "integer overflow: the sum {sum} of a match does not fit its type; cast the operand to \
             DECIMAL(38, 0), or set `table.exec.checked-integers` to `false` to let integers wrap around"
        )));
    }
    Ok(Value::Integer(sum))
}

/// Returns a sum or an average by the rules of SQL's other aggregates: integers wrap around and are truncated,
/// and decimals are rounded and become NULL on overflow.
fn total(own: &[i64], is_average: bool, argument: &DataType, result: &DataType) -> Value<'static> {
    let count = if is_average { own[0] } else { 1 };
    match (argument, result) {
        _ if Kind::of(result) == Kind::Float => {
            let value = f64::from_bits(own[1] as u64) / count as f64;
            Value::Float(if *result == DataType::Float32 { f64::from(value as f32) } else { value })
        }
        (DataType::Decimal128(_, from), DataType::Decimal128(_, to)) => {
            let (sum, count, factor) = (sum_of(own), i128::from(count), 10_i128.pow((to - from) as u32));
            let fraction = (2 * (sum % count) * factor + sum.signum() * count) / (2 * count);
            let value = (sum / count).checked_mul(factor).and_then(|whole| whole.checked_add(fraction));
            let fits = |value: &i128| sum != i128::MAX && value.unsigned_abs() < DECIMAL_LIMIT;
            value.filter(fits).map_or(Value::Null, Value::Integer)
        }
        _ => {
            let sum = sum_of(own);
            // Dividing 128 bits is slow.
            let value =
                i64::try_from(sum).map_or_else(|_| sum / i128::from(count), |sum| (sum / count).into());
            Value::Integer(wrapped(value, 8 * width_of(result) as u32))
        }
    }
}
