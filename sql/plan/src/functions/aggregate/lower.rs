//! The analyzer rule that lowers aggregates. It replaces an `Aggregate` or `Window` node with one that
//! computes only primitive aggregates, followed by a projection that computes the original results.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, HashMap, HashSet, Result,
        config::ConfigOptions,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{Aggregate, Expr, LogicalPlan, Projection, Window, expr::Alias},
    optimizer::AnalyzerRule,
};

use super::{
    forms::{self, Call},
    frame_clauses, over_filter,
};
use crate::tree::{LogicalTree as _, Tree as _};

/// Rewrites aggregate functions in terms of primitive ones. The rule runs after type coercion, so it inserts
/// all the casts that its output needs.
#[derive(Debug)]
pub struct LowerAggregates {
    /// Whether `table.exec.legacy-plan` applies.
    pub is_legacy: bool,
}

impl AnalyzerRule for LowerAggregates {
    fn name(&self) -> &str {
        "lower_aggregates"
    }

    fn analyze(&self, plan: LogicalPlan, _config: &ConfigOptions) -> Result<LogicalPlan> {
        lower_calls(plan, self.is_legacy, form)
    }
}

/// Returns what replaces a call, if anything, given all calls of its operator and their input.
type CallRewrite = fn(&Expr, &[Expr], &LogicalPlan) -> Result<Option<Expr>>;

/// Replaces each aggregate or window call with its `form`.
pub fn lower_calls(plan: LogicalPlan, is_legacy: bool, form: CallRewrite) -> Result<LogicalPlan> {
    let mut changed = false;
    let lowered = plan.rewrite_plans_up(|plan| {
        // Lowering can make a column nullable, which changes the schemas of the nodes above.
        let plan = if changed { plan.recompute_schema()? } else { plan };
        let lowered = match plan {
            LogicalPlan::Aggregate(aggregate) => lower_aggregate(aggregate, is_legacy, form)?,
            LogicalPlan::Window(window) => lower_window(window, form)?,
            other => Transformed::no(other),
        };
        changed |= lowered.transformed;
        Ok(lowered)
    })?;
    Ok(lowered.data)
}

fn lower_aggregate(
    aggregate: Aggregate,
    is_legacy: bool,
    form: CallRewrite,
) -> Result<Transformed<LogicalPlan>> {
    let others: &[Expr] = if is_legacy { &[] } else { &aggregate.aggr_expr };
    let Some(lowered) = Lowered::of(&aggregate.aggr_expr, others, &aggregate.input, form)? else {
        return Ok(Transformed::no(LogicalPlan::Aggregate(aggregate)));
    };
    let Aggregate { input, group_expr, schema, .. } = aggregate;
    let operator = LogicalPlan::Aggregate(Aggregate::try_new(input, group_expr, lowered.primitives)?);
    project(operator, &schema, lowered.results)
}

fn lower_window(window: Window, form: CallRewrite) -> Result<Transformed<LogicalPlan>> {
    let Some(lowered) = Lowered::of(&window.window_expr, &[], &window.input, form)? else {
        return Ok(Transformed::no(LogicalPlan::Window(window)));
    };
    let Window { input, schema, .. } = window;
    let operator = LogicalPlan::Window(Window::try_new(lowered.primitives, input)?);
    project(operator, &schema, lowered.results)
}

/// Adds a projection that restores the operator's original columns: first its input columns or grouping keys,
/// then `results` under their original names.
fn project(
    operator: LogicalPlan,
    original: &datafusion::common::DFSchema,
    results: Vec<Expr>,
) -> Result<Transformed<LogicalPlan>> {
    let passed = original.fields().len() - results.len();
    let columns = original.iter().take(passed).map(|field| Expr::Column(Column::from(field)));
    let results =
        original.iter().skip(passed).zip(results).map(|((qualifier, field), result)| match result {
            Expr::Column(column) if column.relation.as_ref() == qualifier && column.name == *field.name() => {
                Expr::Column(column)
            }
            result => result.alias_qualified(qualifier.cloned(), field.name()),
        });
    let columns = columns.chain(results).collect();
    Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(columns, Arc::new(operator))?)))
}

/// The primitive calls that the lowered operator computes, and one expression over their output columns for
/// each original call.
#[derive(Default)]
struct Lowered {
    primitives: Vec<Expr>,
    /// The output name of each primitive call.
    outputs: HashMap<Expr, String>,
    names: HashSet<String>,
    results: Vec<Expr>,
}

impl Lowered {
    /// Lowers `calls`, or returns `None` if all can run unchanged. Aliases move to the projection, because
    /// DataFusion's rules only recognize unaliased calls.
    /// The order of a call must not conflict with those of the `others`.
    fn of(calls: &[Expr], others: &[Expr], input: &LogicalPlan, form: CallRewrite) -> Result<Option<Self>> {
        let forms = calls.iter().map(|call| form(call, others, input)).collect::<Result<Vec<_>>>()?;
        let is_named = |call: &Expr| matches!(call, Expr::Alias(_));
        if forms.iter().all(Option::is_none) && !calls.iter().any(is_named) {
            return Ok(None);
        }
        let mut lowered = Lowered::default();
        for (call, form) in calls.iter().zip(forms) {
            let result = match form {
                Some(form) => lowered.extract_calls(form)?,
                None => lowered.column(unaliased(call).clone()),
            };
            lowered.results.push(result);
        }
        Ok(Some(lowered))
    }

    fn extract_calls(&mut self, form: Expr) -> Result<Expr> {
        let extract_calls = form.transform_down(|expr| match expr {
            call @ (Expr::AggregateFunction(_) | Expr::WindowFunction(_)) => {
                Ok(Transformed::new(self.column(call), true, TreeNodeRecursion::Jump))
            }
            other => Ok(Transformed::no(other)),
        })?;
        Ok(extract_calls.data)
    }

    /// Returns the output column of `call`, adding the call unless an equal one exists.
    ///
    /// Schema names omit casts, so different calls can have the same name. A suffix such as `#1` separates
    /// them.
    fn column(&mut self, call: Expr) -> Expr {
        if let Some(known) = self.outputs.get(unaliased(&call)) {
            return Expr::Column(Column::new_unqualified(known));
        }
        let name = call.schema_name().to_string();
        let mut free = name.clone();
        for number in 1.. {
            if self.names.insert(free.clone()) {
                break;
            }
            free = format!("{name}#{number}");
        }
        self.outputs.insert(unaliased(&call).clone(), free.clone());
        let call = if free == name { call } else { call.alias(&free) };
        self.primitives.push(call);
        Expr::Column(Column::new_unqualified(free))
    }
}

fn unaliased(expr: &Expr) -> &Expr {
    match expr {
        Expr::Alias(Alias { expr, .. }) => unaliased(expr),
        other => other,
    }
}

fn form(call: &Expr, all: &[Expr], input: &LogicalPlan) -> Result<Option<Expr>> {
    match unaliased(call) {
        // `all` is empty for a legacy plan.
        Expr::AggregateFunction(call)
            if let Some(unordered) = forms::without_order(call).filter(|_| !all.is_empty()) =>
        {
            let form = forms::lowered(&Call::Group(&unordered), input.schema())?;
            Ok(Some(form.unwrap_or(Expr::AggregateFunction(unordered))))
        }
        Expr::AggregateFunction(call) if call.params.order_by.is_empty() => {
            forms::lowered(&Call::Group(call), input.schema())
        }
        Expr::AggregateFunction(call) => {
            let others = all.iter().filter_map(|other| match unaliased(other) {
                Expr::AggregateFunction(other) => Some(other),
                _ => None,
            });
            match forms::with_own_order(call, &Vec::from_iter(others))? {
                None => forms::lowered(&Call::Group(call), input.schema()),
                ordered => Ok(ordered),
            }
        }
        original @ Expr::WindowFunction(call) => {
            let form =
                forms::lowered(&Call::Window(call), input.schema())?.unwrap_or_else(|| original.clone());
            let form = form.transform_up(over_filter::into_argument)?.data;
            let form = form.transform_up(|part| frame_clauses::into_function(part, input.schema()))?.data;
            Ok(Some(form).filter(|form| form != original))
        }
        _ => Ok(None),
    }
}
