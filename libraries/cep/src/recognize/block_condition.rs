//! Decides a condition for all rows of a block at once, by interval arithmetic on its statistics.
//!
//! A result of `None` means that the rows must be tested one by one. That includes all that could give an
//! error.

use std::cmp::Ordering;

use super::{
    blocks::{BlockIndex, BlockStatistics, ColumnUse},
    definition::{Aggregate, Navigation, Reference, Variables},
    encoding::width_of,
    expression::{Arithmetic, Expression},
    registers::{DECIMAL_LIMIT, Layout, Position},
    value::{Value, wrapped},
};
use crate::pattern::Variable;

/// In this order, `AND` is the minimum and `OR` the maximum.
const FALSE: i8 = -1;
const UNKNOWN: i8 = 0;
const TRUE: i8 = 1;

/// The test of each row of a block as `tested`, after the block's earlier rows were taken as `repeated`.
pub struct BlockCondition<'a> {
    pub layout: &'a Layout,
    pub index: &'a BlockIndex,
    pub block: &'a BlockStatistics,
    /// The partial match before the block.
    pub before: Position<'a>,
    pub repeated: Variable,
    pub tested: Variable,
}

/// The lowest and the highest of some values, which are NULL if all are, and whether any may be NULL.
type ValueRange<'a> = ([Value<'a>; 2], bool);

impl<'a> BlockCondition<'a> {
    /// Returns whether the condition holds for all rows, or for none.
    pub fn holds(&self, condition: &'a Expression) -> Option<bool> {
        let [low, high] = self.truths(condition)?.map(|truth| truth == TRUE);
        (low == high).then_some(low)
    }

    /// Returns the lowest and the highest truth value.
    fn truths(&self, condition: &'a Expression) -> Option<[i8; 2]> {
        let (may_be_false, may_be_null, may_be_true) = match condition {
            Expression::And(sides) | Expression::Or(sides) => {
                let deciding = if matches!(condition, Expression::Or(_)) { TRUE } else { FALSE };
                let left = self.truths(&sides[0])?;
                let right = if left == [deciding; 2] { left } else { self.truths(&sides[1])? };
                let combine = if deciding == TRUE { i8::max } else { i8::min };
                return Some([0, 1].map(|end| combine(left[end], right[end])));
            }
            Expression::Not(operand) => return self.truths(operand).map(|[low, high]| [-high, -low]),
            Expression::IsNull(operand) => {
                let ([low, _], has_null) = self.range(operand)?;
                (low != Value::Null, false, has_null)
            }
            Expression::IsNan(operand) => {
                let ([_, high], has_null) = self.range(operand)?;
                (true, has_null, matches!(high, Value::Float(high) if high.is_nan()))
            }
            Expression::Compare(results, sides) => {
                let (orders, has_null) = self.orders(*results, sides)?;
                let may_give = |result| (0..3).any(|order| orders[order] && results[order] == result);
                (may_give(false), has_null, may_give(true))
            }
            _ => {
                let ([low, high], has_null) = self.range(condition)?;
                (low == Value::boolean(false), has_null, high == Value::boolean(true))
            }
        };
        let truths = [(may_be_false, FALSE), (may_be_null, UNKNOWN), (may_be_true, TRUE)];
        Some([truths.iter().find(|truth| truth.0)?.1, truths.iter().rfind(|truth| truth.0)?.1])
    }

    /// Returns whether the left side may be less, equal or greater, and whether a side may be NULL.
    fn orders(&self, results: [bool; 3], sides: &'a [Expression; 2]) -> Option<([bool; 3], bool)> {
        let (left, left_has_null) = self.range(&sides[0])?;
        let (right, right_has_null) = self.range(&sides[1])?;
        let has_null = left_has_null || right_has_null;
        let Some((lowest, highest)) = left[0].compare(right[1]).zip(left[1].compare(right[0])) else {
            return Some(([false; 3], true));
        };
        let may_contain = |side, [low, high]: [Value<'_>; 2]| {
            equality_column(self.layout, results, side)
                .is_none_or(|column| low != high || self.index.may_contain(self.block, column, low))
        };
        let overlap = lowest.is_le() && highest.is_ge();
        let may_be_equal = overlap && may_contain(&sides[0], right) && may_contain(&sides[1], left);
        Some(([lowest.is_lt(), may_be_equal, highest.is_gt()], has_null))
    }

    fn range(&self, value: &'a Expression) -> Option<ValueRange<'a>> {
        match value {
            Expression::Operand(index) => self.operand(*index),
            Expression::Constant(kind, bytes) => Some((
                [bytes.as_ref().map_or(Value::Null, |bytes| Value::read(*kind, bytes)); 2],
                bytes.is_none(),
            )),
            Expression::Rescale(factor, operand) => {
                let ([low, high], has_null) = self.integers(operand)?;
                Some(([low.checked_mul(*factor)?, high.checked_mul(*factor)?].map(Value::Integer), has_null))
            }
            Expression::ToDouble(operand) => {
                let (ends, has_null) = self.integers(operand)?;
                Some((ends.map(|end| Value::Float(end as f64)), has_null))
            }
            Expression::Arithmetic(operator @ (Arithmetic::Add | Arithmetic::Subtract), bits, sides) => {
                let (left, left_has_null) = self.range(&sides[0])?;
                let (mut right, right_has_null) = self.range(&sides[1])?;
                if matches!(operator, Arithmetic::Subtract) {
                    right.reverse();
                }
                let end = |end: usize| match (left[end], right[end]) {
                    (Value::Integer(left), Value::Integer(right)) => {
                        fitting(operator.apply(left, right), *bits)
                    }
                    (Value::Float(left), Value::Float(right)) => {
                        Some(operator.apply(left, right)).filter(|end| end.is_finite()).map(Value::Float)
                    }
                    _ => None,
                };
                Some(([end(0)?, end(1)?], left_has_null || right_has_null))
            }
            _ => None,
        }
    }

    fn integers(&self, value: &'a Expression) -> Option<([i128; 2], bool)> {
        let ([Value::Integer(low), Value::Integer(high)], has_null) = self.range(value)? else { return None };
        Some(([low, high], has_null))
    }

    fn operand(&self, index: usize) -> Option<ValueRange<'a>> {
        let (reference, _, data_type) = &self.layout.references[index];
        let before = self.layout.read(index, &self.before).ok()?;
        let unchanged = Some(([before; 2], before == Value::Null));
        let changes = |set: Variables| set.contains(self.repeated) || set.contains(self.tested);
        match *reference {
            Reference::Current { column, shift: 0 } => self.column(column),
            Reference::Column { row, .. } if row.is_first && before != Value::Null => unchanged,
            Reference::Column { row: Navigation { variables, .. }, .. }
            | Reference::Aggregate { variables, .. }
                if !changes(variables) =>
            {
                unchanged
            }
            Reference::Column { column, row: Navigation { is_first: false, offset: 0, shift: 0, .. } }
            | Reference::Aggregate { function: Aggregate::Min | Aggregate::Max, column, .. } => {
                let ([low, high], has_null) = self.column(column)?;
                let end = |end, wanted| Some(if before.compare(end)? == wanted { before } else { end });
                Some(([end(low, Ordering::Less)?, end(high, Ordering::Greater)?], has_null))
            }
            Reference::Aggregate {
                function: function @ (Aggregate::Count | Aggregate::Sum), column, ..
            } => {
                let Value::Integer(before) = before else { return None };
                let own = self.block.columns[column].as_ref()?;
                let [low, high] = if function == Aggregate::Sum { own.sums? } else { [0, own.count as i128] };
                let bits = 8 * width_of(data_type) as u32;
                Some(([fitting(before + low, bits)?, fitting(before + high, bits)?], false))
            }
            _ => None,
        }
    }

    fn column(&self, column: usize) -> Option<ValueRange<'a>> {
        let statistics = self.block.columns[column].as_ref()?;
        let [low, high] = statistics.extremes.map(|row| self.before.rows.value(row, column).ok());
        Some(([low?, high?], statistics.count < self.block.rows))
    }
}

/// Returns an integer or a decimal, unless it overflows.
fn fitting(value: i128, bits: u32) -> Option<Value<'static>> {
    (wrapped(value, bits) == value && value.unsigned_abs() < DECIMAL_LIMIT).then_some(Value::Integer(value))
}

/// Returns the column of the tested row that is a side of `=` or `<>`.
fn equality_column(layout: &Layout, results: [bool; 3], side: &Expression) -> Option<usize> {
    let Expression::Operand(index) = side else { return None };
    let Reference::Current { column, shift: 0 } = layout.references[*index].0 else { return None };
    (results[0] == results[2]).then_some(column)
}

/// Returns what a [`BlockCondition`] reads of each of the input columns.
pub fn column_uses(layout: &Layout, conditions: &[Option<Expression>], columns: usize) -> Vec<ColumnUse> {
    let mut uses = vec![ColumnUse::Unread; columns];
    for (reference, ..) in &layout.references {
        if let Reference::Current { column, .. }
        | Reference::Column { column, .. }
        | Reference::Aggregate { column, .. } = reference
        {
            uses[*column] = ColumnUse::Statistics;
        }
    }
    let mut pending = Vec::from_iter(conditions.iter().flatten());
    while let Some(condition) = pending.pop() {
        match condition {
            Expression::And(sides) | Expression::Or(sides) => pending.extend(&sides[..]),
            Expression::Not(operand) => pending.push(operand),
            Expression::Compare(results, sides) => {
                let columns = sides.iter().filter_map(|side| equality_column(layout, *results, side));
                columns.for_each(|column| uses[column] = ColumnUse::Equality);
            }
            _ => {}
        }
    }
    uses
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{
        array::{ArrayRef, Float64Array, Int8Array},
        datatypes::DataType,
    };
    use proptest::prelude::*;

    use super::*;
    use crate::recognize::{Input, InputColumn, Kind, rows::Rows};

    fn number(draw: &mut dyn FnMut() -> usize) -> Expression {
        match draw() % 7 {
            0 => Expression::Arithmetic(Arithmetic::Add, 8, Box::new([number(draw), number(draw)])),
            1 => Expression::Arithmetic(Arithmetic::Subtract, 8, Box::new([number(draw), number(draw)])),
            _ => Expression::Operand(draw() % 3),
        }
    }

    fn condition(draw: &mut dyn FnMut() -> usize) -> Expression {
        match draw() % 9 {
            0 => Expression::And(Box::new([condition(draw), condition(draw)])),
            1 => Expression::Or(Box::new([condition(draw), condition(draw)])),
            2 => Expression::Not(Box::new(condition(draw))),
            3 => Expression::IsNull(Box::new(number(draw))),
            _ => Expression::Compare([(); 3].map(|()| draw() < 128), Box::new([number(draw), number(draw)])),
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(5000))]

        #[test]
        fn a_result_for_a_block_is_that_of_each_row(picks: [u8; 4], draws: [u8; 32], is_float: bool) {
            let floats = [-0.0, 0.0, 1.5, -3.0, f64::MAX, f64::INFINITY, f64::NAN];
            let integers = [0_i8, 1, 2, -3, 5, 100, -128];
            let picks = picks.map(|pick| pick as usize % 8);
            let values: ArrayRef = match is_float {
                true => Arc::new(Float64Array::from_iter(picks.map(|pick| floats.get(pick).copied()))),
                false => Arc::new(Int8Array::from_iter(picks.map(|pick| integers.get(pick).copied()))),
            };
            let types = [values.data_type().clone()];
            let input = Input::new(vec![InputColumn { values, errors: [].into() }]).unwrap();
            let mut bytes = Vec::new();
            (0..4).for_each(|row| input.append(row, 0, &mut bytes).unwrap());
            let rows = Rows { bytes: &bytes, kinds: &[Kind::of(&types[0])] };
            let function = Aggregate::Sum;
            let sum = |variables| Reference::Aggregate { function, column: 0, variables, is_final: false };
            let references =
                [Reference::Current { column: 0, shift: 0 }, sum(Variables(1)), sum(Variables(2))];
            let layout = &Layout::new(&references, &types, &DataType::Int64, &[]).unwrap();
            let mut registers = vec![0; layout.registers];
            layout.take(&mut registers, 0, rows, 0);
            layout.take(&mut registers, 1, rows, rows.next(0));
            let mut index = BlockIndex::default();
            index.extend(rows, &[ColumnUse::Equality]);
            let block = &index.starting_at(rows.next(rows.next(0))).0[0];
            let mut draws = draws.into_iter();
            let condition = condition(&mut || draws.next().map_or(4, usize::from));
            let before = Position { rows, current: block.first, registers: &registers, match_number: 0 };
            let test = BlockCondition { layout, index: &index, block, before, repeated: 1, tested: 1 };
            let result = test.holds(&condition);
            for current in [block.first, block.last] {
                layout.take(&mut registers, 1, rows, current);
                let position = Position { rows, current, registers: &registers, match_number: 0 };
                prop_assert_ne!(result, Some(!condition.holds(layout, &position).unwrap()));
            }
        }
    }
}
