//! Finds the parts of a join's filter by which an index can rule out pairs of rows.
//!
//! Every pair that passes the filter satisfies one of the alternatives. The reverse need not hold, because the
//! filter is still applied.

use std::sync::Arc;

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::{
    common::{
        JoinSide, ScalarValue,
        tree_node::{Transformed, TreeNode as _},
    },
    logical_expr::Operator,
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr,
        expressions::{BinaryExpr, Column, InListExpr, IsNullExpr, Literal},
        split_conjunction,
        utils::collect_columns,
    },
    physical_expr_common::physical_expr::is_volatile,
    physical_plan::joins::utils::JoinFilter,
};

use super::spec::Join;
use crate::expressions;

/// Each alternative needs an index of its own.
const ALTERNATIVES_MAX: usize = 16;
/// Covers the rounding of a `FLOAT` subtraction, and of a distance as `f64`.
const DISTANCE_TOLERANCE: f64 = 1e-6;
/// A greater distance could overflow when it is added to a value.
const DISTANCE_MAX: f64 = 1e18;

/// Conditions that hold together. Each expression reads the rows of one side.
#[derive(Clone, Default)]
pub struct Alternative {
    pub build_keys: Vec<PhysicalExprRef>,
    pub probe_keys: Vec<PhysicalExprRef>,
    pub nulls_match: bool,
    pub bounds: Vec<Bound>,
    pub build_conditions: Vec<PhysicalExprRef>,
    pub probe_conditions: Vec<PhysicalExprRef>,
}

/// A limit that each probe row sets to a value of the build rows.
#[derive(Clone)]
pub struct Bound {
    pub build: PhysicalExprRef,
    pub probe: PhysicalExprRef,
    pub is_upper: bool,
    pub kind: BoundKind,
}

/// How far a build row's value may lie beyond the probe row's.
#[derive(Clone, Copy)]
pub enum BoundKind {
    Inclusive,
    Exclusive,
    /// In the units in which the values are stored. The filter computes a difference, which wraps around from
    /// the magnitude `wraps_at` on.
    Within {
        distance: f64,
        wraps_at: f64,
    },
}

impl Alternative {
    /// Returns the alternative that has only the join's keys.
    pub fn of_keys(join: &Join) -> Self {
        let (build_keys, probe_keys) = (join.build_keys.clone(), join.probe_keys.clone());
        Self { build_keys, probe_keys, nulls_match: join.nulls_match, ..Self::default() }
    }

    /// Returns `None` if an index gains nothing from the join's filter.
    pub fn of_filter(join: &Join) -> Option<Vec<Self>> {
        let filter = Filter(join.filter.as_ref()?);
        let conjuncts = split_conjunction(filter.0.expression());
        let mut common = Self::of_keys(join);
        filter.add_all(filter.0.expression(), &mut common);
        let is_indexed = !common.bounds.is_empty() || common.build_keys.len() > join.build_keys.len();
        let split = conjuncts.into_iter().find_map(|conjunct| {
            let disjuncts = filter.disjuncts(conjunct);
            let alternative = |disjunct| {
                let mut alternative = common.clone();
                filter.add_all(disjunct, &mut alternative).then_some(alternative)
            };
            let is_split = (2..=ALTERNATIVES_MAX).contains(&disjuncts.len());
            is_split.then(|| disjuncts.iter().map(alternative).collect())?
        });
        split.or_else(|| is_indexed.then(|| vec![common]))
    }
}

fn binary(expression: &PhysicalExprRef) -> Option<(&PhysicalExprRef, Operator, &PhysicalExprRef)> {
    expression.downcast_ref::<BinaryExpr>().map(|binary| (binary.left(), *binary.op(), binary.right()))
}

fn literal(expression: &PhysicalExprRef) -> Option<&ScalarValue> {
    expression.downcast_ref::<Literal>().map(Literal::value)
}

fn arguments<'a>(expression: &'a PhysicalExprRef, function: &str) -> Option<&'a [PhysicalExprRef]> {
    let call = expression.downcast_ref::<ScalarFunctionExpr>().filter(|call| call.name() == function)?;
    Some(call.args())
}

/// An expression over one input of the join.
#[derive(Clone)]
struct Operand {
    expression: PhysicalExprRef,
    side: JoinSide,
    data_type: DataType,
}

/// `minuend - subtrahend`, as a number of `unit`s that may be rounded by less than `rounding`.
struct Difference {
    minuend: Operand,
    subtrahend: Operand,
    unit: f64,
    rounding: f64,
    wraps_at: f64,
}

struct Filter<'a>(&'a JoinFilter);

impl Filter<'_> {
    /// Returns conditions of which one holds wherever `condition` does.
    fn disjuncts(&self, condition: &PhysicalExprRef) -> Vec<PhysicalExprRef> {
        if self.operand(condition).is_some() {
            return vec![Arc::clone(condition)];
        }
        if let Some((left, Operator::Or, right)) = binary(condition) {
            return [self.disjuncts(left), self.disjuncts(right)].concat();
        }
        // `NOT IN` with several columns asks whether a comparison is true or unknown.
        if let Some((comparison, Operator::IsDistinctFrom, other)) = binary(condition)
            && literal(other) == Some(&ScalarValue::Boolean(Some(false)))
            && let Some((left, Operator::Eq, right)) = binary(comparison)
            && self.operands(left, right).is_some()
        {
            let is_null = |value| Arc::new(IsNullExpr::new(Arc::clone(value))) as PhysicalExprRef;
            return vec![Arc::clone(comparison), is_null(left), is_null(right)];
        }
        match condition.downcast_ref::<InListExpr>().filter(|list| !list.negated()) {
            Some(list) => {
                let equal = |item| BinaryExpr::new(Arc::clone(list.expr()), Operator::Eq, Arc::clone(item));
                list.list().iter().map(|item| Arc::new(equal(item)) as _).collect()
            }
            None => vec![Arc::clone(condition)],
        }
    }

    /// Adds the conjuncts of `condition`, and returns whether any was of use.
    fn add_all(&self, condition: &PhysicalExprRef, to: &mut Alternative) -> bool {
        split_conjunction(condition).into_iter().filter_map(|conjunct| self.add(conjunct, to)).count() > 0
    }

    fn add(&self, condition: &PhysicalExprRef, to: &mut Alternative) -> Option<()> {
        if let Some(Operand { expression, side, .. }) = self.operand(condition) {
            let is_build = side == JoinSide::Left;
            if is_build { &mut to.build_conditions } else { &mut to.probe_conditions }.push(expression);
            return Some(());
        }
        let (left, operator, right) = binary(condition)?;
        let (low, high) = match operator {
            Operator::Lt | Operator::LtEq => (left, right),
            Operator::Gt | Operator::GtEq => (right, left),
            // The join's own keys must not find NULLs unless they match.
            Operator::IsNotDistinctFrom if !to.nulls_match && !to.build_keys.is_empty() => return None,
            Operator::Eq | Operator::IsNotDistinctFrom => {
                let (one, other) = self.operands(left, right)?;
                let (build, probe) = if one.side == JoinSide::Left { (one, other) } else { (other, one) };
                to.build_keys.push(build.expression);
                to.probe_keys.push(probe.expression);
                to.nulls_match |= operator == Operator::IsNotDistinctFrom;
                return Some(());
            }
            _ => return None,
        };
        if let Some((low, high)) = self.operands(low, high) {
            let is_strict = matches!(operator, Operator::Lt | Operator::Gt);
            to.bounds.push(bound(
                &low,
                &high,
                if is_strict { BoundKind::Exclusive } else { BoundKind::Inclusive },
            ));
        } else if let Some([value]) = arguments(low, "abs") {
            let (difference, max) = (self.difference(value)?, number(high)?);
            to.bounds.extend([difference.at_most(max)?, difference.negated().at_most(max)?]);
        } else if let Some(max) = number(high) {
            to.bounds.push(self.difference(low)?.at_most(max)?);
        } else {
            to.bounds.push(self.difference(high)?.negated().at_most(-number(low)?)?);
        }
        Some(())
    }

    fn operand(&self, expression: &PhysicalExprRef) -> Option<Operand> {
        let sources = self.0.column_indices();
        let columns = collect_columns(expression);
        let mut sides = columns.iter().map(|column| sources[column.index()].side);
        let side =
            sides.next().filter(|side| sides.all(|other| other == *side) && !is_volatile(expression))?;
        let data_type = expression.data_type(self.0.schema()).ok()?;
        let of_side =
            expressions::lower(Arc::clone(expression), self.0.schema()).ok()?.transform_up(|part| {
                Ok(match part.downcast_ref::<Column>() {
                    Some(column) => Transformed::yes(Arc::new(Column::new(
                        column.name(),
                        sources[column.index()].index,
                    )) as _),
                    None => Transformed::no(part),
                })
            });
        Some(Operand { expression: of_side.ok()?.data, side, data_type })
    }

    /// Returns two comparable operands, one of each side.
    fn operands(&self, one: &PhysicalExprRef, other: &PhysicalExprRef) -> Option<(Operand, Operand)> {
        let (one, other) = (self.operand(one)?, self.operand(other)?);
        let is_flat = !one.data_type.is_nested() && !one.data_type.is_null();
        (one.side != other.side && one.data_type == other.data_type && is_flat).then_some((one, other))
    }

    fn difference(&self, expression: &PhysicalExprRef) -> Option<Difference> {
        if let Some([unit, from, to]) = arguments(expression, "timestampdiff") {
            let (minuend, subtrahend) = self.operands(to, from)?;
            let unit = ticks(literal(unit)?.try_as_str()??, &minuend.data_type)?;
            return Some(Difference { minuend, subtrahend, unit, rounding: 1.0, wraps_at: i32::MAX.into() });
        }
        let (left, Operator::Minus, right) = binary(expression)? else { return None };
        let (minuend, subtrahend) = self.operands(left, right)?;
        let (unit, wraps_at) = match minuend.data_type {
            DataType::Int32 => (1.0, i32::MAX.into()),
            DataType::Int64 => (1.0, DISTANCE_MAX),
            DataType::Float32 | DataType::Float64 => (1.0, f64::INFINITY),
            DataType::Decimal128(_, scale) => (10_f64.powi(scale.into()), f64::INFINITY),
            _ => return None,
        };
        Some(Difference { minuend, subtrahend, unit, rounding: 0.0, wraps_at })
    }
}

impl Difference {
    fn negated(&self) -> Self {
        Self { minuend: self.subtrahend.clone(), subtrahend: self.minuend.clone(), ..*self }
    }

    fn at_most(&self, max: f64) -> Option<Bound> {
        let distance = (max + self.rounding) * self.unit;
        let distance = distance + distance.abs() * DISTANCE_TOLERANCE;
        let kind = BoundKind::Within { distance, wraps_at: self.wraps_at * self.unit };
        (distance.abs() < DISTANCE_MAX).then(|| bound(&self.minuend, &self.subtrahend, kind))
    }
}

/// Returns the bound by which `low` is below `high`.
fn bound(low: &Operand, high: &Operand, kind: BoundKind) -> Bound {
    let is_upper = low.side == JoinSide::Left;
    let (build, probe) = if is_upper { (low, high) } else { (high, low) };
    Bound { build: Arc::clone(&build.expression), probe: Arc::clone(&probe.expression), is_upper, kind }
}

fn number(expression: &PhysicalExprRef) -> Option<f64> {
    match literal(expression)?.cast_to(&DataType::Float64).ok()? {
        ScalarValue::Float64(number) => number,
        _ => None,
    }
}

/// Returns the length of a unit of `TIMESTAMPDIFF` in stored values. In a time zone, lengths vary.
fn ticks(unit: &str, data_type: &DataType) -> Option<f64> {
    let seconds = match unit {
        "SECOND" => 1.0,
        "MINUTE" => 60.0,
        "HOUR" => 3_600.0,
        "DAY" => 86_400.0,
        _ => return None,
    };
    match data_type {
        DataType::Date32 if unit == "DAY" => Some(1.0),
        DataType::Timestamp(TimeUnit::Second, None) => Some(seconds),
        DataType::Timestamp(TimeUnit::Millisecond, None) => Some(seconds * 1e3),
        DataType::Timestamp(TimeUnit::Microsecond, None) => Some(seconds * 1e6),
        DataType::Timestamp(TimeUnit::Nanosecond, None) => Some(seconds * 1e9),
        _ => None,
    }
}
