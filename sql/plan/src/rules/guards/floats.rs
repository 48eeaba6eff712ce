//! Converts floats and intervals to a [`Canonical`] form wherever a plan compares, groups or sorts them.

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        DFSchema, Result, ScalarValue,
        tree_node::{Transformed, TransformedResult as _},
    },
    logical_expr::{
        BinaryExpr, Expr, ExprSchemable as _, GroupingSet, LogicalPlan, Operator, SortExpr,
        expr_rewriter::NamePreserver, utils::merge_schema,
    },
    optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule},
};

use crate::{
    canonical_floats::{Canonical, has_several_forms},
    functions::canonical::{canonical, canonical_argument},
    tree::{LogicalTree as _, Tree as _},
};

/// What the rule converts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CanonicalFloats {
    /// Constant operands, before the optimizer folds them or compares them with each other.
    Constants,
    /// All operands. Streaming operators convert their keys themselves.
    Operands,
    /// Operands and keys. This runs last, so that the other rules first see the bare columns.
    All,
}

impl OptimizerRule for CanonicalFloats {
    fn name(&self) -> &str {
        if *self == Self::Constants { "canonical_constants" } else { "canonical_floats" }
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        convert(plan, *self)
    }
}

/// Converts the operands of an optimized streaming plan.
pub fn canonical_operands(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up(|node| convert(node, CanonicalFloats::Operands)).data()
}

/// Converts the keys of a window, sort or join that a streaming operator runs as a DataFusion plan.
pub fn with_canonical_keys(plan: LogicalPlan) -> Result<LogicalPlan> {
    convert(plan, CanonicalFloats::All).data()
}

fn convert(plan: LogicalPlan, scope: CanonicalFloats) -> Result<Transformed<LogicalPlan>> {
    let schema = match &plan {
        LogicalPlan::TableScan(scan) => {
            DFSchema::try_from_qualified_schema(scan.table_name.clone(), &scan.source.schema())?
        }
        other => merge_schema(&other.inputs()),
    };
    let (names, mut converter) = (NamePreserver::new(&plan), Converter { schema, scope, is_changed: false });
    let plan = plan.rewrite_expressions(|expr| {
        let name = names.save(&expr);
        let expr = expr.transform_up(|mut part| {
            converter.operands(&mut part);
            Ok(Transformed::no(part))
        })?;
        Ok(match expr.data {
            Expr::GroupingSet(sets) => Transformed::no(Expr::GroupingSet(sets)),
            expr if !converter.is_changed => Transformed::no(expr),
            expr => Transformed::no(name.restore(expr)),
        })
    });
    let mut plan = plan.data()?;
    match &mut plan {
        _ if scope != CanonicalFloats::All => {}
        LogicalPlan::Sort(sort) => converter.sort_keys(&mut sort.expr),
        LogicalPlan::Aggregate(aggregate) => converter.group_keys(&mut aggregate.group_expr),
        LogicalPlan::Join(join) => converter.keys(join.on.iter_mut().flat_map(|(left, right)| [left, right])),
        _ => {}
    }
    Ok(Transformed::new_transformed(plan, converter.is_changed))
}

struct Converter {
    schema: DFSchema,
    scope: CanonicalFloats,
    is_changed: bool,
}

impl Converter {
    fn operands(&mut self, expr: &mut Expr) {
        use Operator::{Eq, IsDistinctFrom, IsNotDistinctFrom, NotEq};
        match expr {
            // DataFusion's comparison makes the zeros equal, but not inside arrays and rows.
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.negate().is_some() => {
                let is_equality = matches!(op, Eq | NotEq | IsDistinctFrom | IsNotDistinctFrom);
                let has_fields =
                    |found: DataType| found.is_nested() || matches!(found, DataType::Interval(_));
                if left.get_type(&self.schema).is_ok_and(has_fields)
                    || is_equality && number(left).is_none() && number(right).is_none()
                {
                    self.keys([&mut **left, right]);
                }
            }
            Expr::Between(test) if self.is_interval(&test.expr) => {
                self.keys([&mut *test.expr, &mut test.low, &mut test.high]);
            }
            Expr::InList(test) if test.list.iter().any(|item| number(item).is_none_or(|n| n == 0.0)) => {
                // A `-0.0` beside a `0.0` can stay, and the text of a filter is part of stored state.
                let has_zero = test.list.iter().any(|item| number(item).is_some_and(|n| n.to_bits() == 0));
                let items = test.list.iter_mut().filter(|item| !has_zero || number(item).is_none());
                self.keys(items.chain([&mut *test.expr]));
            }
            Expr::Case(case) if case.expr.is_some() => {
                let whens = case.when_then_expr.iter_mut().map(|(when, _)| when);
                self.keys(case.expr.iter_mut().chain(whens).map(AsMut::as_mut));
            }
            Expr::ScalarFunction(call) => match call.func.name() {
                "greatest" | "least" | "array_min" | "array_max" => {
                    self.convert(Canonical::NanLast, &mut call.args)
                }
                "nullif" if number(&call.args[1]).is_none_or(|n| n == 0.0) => self.keys(&mut call.args),
                _ => {}
            },
            Expr::AggregateFunction(call) => {
                self.arguments(call.func.name(), call.params.distinct, &mut call.params.args);
                self.sort_keys(&mut call.params.order_by);
            }
            Expr::WindowFunction(call) => {
                self.arguments(call.fun.name(), call.params.distinct, &mut call.params.args);
                if self.scope == CanonicalFloats::All {
                    self.keys(&mut call.params.partition_by);
                    self.sort_keys(&mut call.params.order_by);
                }
            }
            _ => {}
        }
    }

    fn arguments(&mut self, function: &str, is_distinct: bool, arguments: &mut [Expr]) {
        if matches!(function, "min" | "max") {
            self.convert(Canonical::NanLast, arguments);
        } else if is_distinct {
            self.keys(arguments);
        }
    }

    fn sort_keys(&mut self, keys: &mut [SortExpr]) {
        self.keys(keys.iter_mut().map(|key| &mut key.expr));
    }

    fn group_keys(&mut self, keys: &mut [Expr]) {
        for key in keys {
            match key {
                Expr::GroupingSet(GroupingSet::Rollup(keys) | GroupingSet::Cube(keys)) => {
                    self.group_keys(keys)
                }
                Expr::GroupingSet(GroupingSet::GroupingSets(sets)) => {
                    sets.iter_mut().for_each(|keys| self.group_keys(keys));
                }
                Expr::Alias(alias) => self.keys([&mut *alias.expr]),
                key if self.needs_conversion(key) => {
                    let (relation, name) = key.qualified_name();
                    self.keys([&mut *key]);
                    *key = std::mem::take(key).alias_qualified(relation, name);
                }
                _ => {}
            }
        }
    }

    fn keys<'a>(&mut self, values: impl IntoIterator<Item = &'a mut Expr>) {
        self.convert(Canonical::Key, values);
    }

    fn convert<'a>(&mut self, form: Canonical, values: impl IntoIterator<Item = &'a mut Expr>) {
        let values: Vec<&mut Expr> = values.into_iter().collect();
        let varies = |value: &Expr| value.any_column_refs() || value.contains_outer();
        let is_early = self.scope == CanonicalFloats::Constants;
        // The optimizer merges a column's bounds, and would take one day for more than 25 hours.
        let must_wait =
            |value: &Expr| varies(value) && !(value.try_as_col().is_some() && self.is_interval(value));
        if is_early && values.iter().any(|value| must_wait(value)) {
            return;
        }
        for value in values {
            if !self.needs_conversion(value) || is_early && varies(value) {
                continue;
            }
            let converted = match value.as_literal() {
                Some(given) => match converted_literal(form, given) {
                    Ok(converted) if converted == *given => continue,
                    // The text of a stream's filter is part of stored state, and leaves out this call.
                    Ok(_) if self.scope == CanonicalFloats::Operands && self.is_interval(value) => {
                        canonical(form, std::mem::take(value))
                    }
                    Ok(converted) => Expr::Literal(converted, None),
                    Err(_) => continue,
                },
                None => canonical(form, std::mem::take(value)),
            };
            (*value, self.is_changed) = (converted, true);
        }
    }

    fn is_interval(&self, value: &Expr) -> bool {
        matches!(value.get_type(&self.schema), Ok(DataType::Interval(_)))
    }

    fn needs_conversion(&self, value: &Expr) -> bool {
        canonical_argument(value).is_none()
            && value.get_type(&self.schema).is_ok_and(|found| has_several_forms(&found))
    }
}

fn converted_literal(form: Canonical, value: &ScalarValue) -> Result<ScalarValue> {
    ScalarValue::try_from_array(&form.column(&value.to_array()?)?, 0)
}

/// Returns the value of a float literal other than NaN. A comparison with one stays bare, so that scans can
/// prune by the comparison.
fn number(expr: &Expr) -> Option<f64> {
    let number = match expr.as_literal()? {
        ScalarValue::Float32(number) => number.map(f64::from),
        ScalarValue::Float64(number) => *number,
        _ => None,
    };
    number.filter(|number| !number.is_nan())
}
