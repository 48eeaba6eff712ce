//! Shares scans among the inputs of a long `UNION ALL` that differ only in a key and in constants.
//!
//! `SELECT v * 5 FROM t WHERE k = 1 UNION ALL SELECT v * 7 FROM t WHERE k = 2` becomes
//! `SELECT v * CASE k WHEN 1 THEN 5 ELSE 7 END FROM t WHERE k IN (1, 2)`. Such a `CASE` is a hash lookup.

use std::{mem::replace, sync::Arc};

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        HashMap, HashSet, Result, ScalarValue,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{
        BinaryExpr, Case, Expr, Filter, LogicalPlan, Operator, Projection, TableScan, Union, lit,
        utils::{conjunction, split_conjunction},
    },
    optimizer::{OptimizerConfig, OptimizerRule},
};
use thalweg_plan::{bare_expr::unaliased, tree::Tree as _};

/// Fewer inputs keep their own scans, each of which prunes by its key.
const INPUTS_MIN: usize = 16;
/// DataFusion prunes no files or row groups by a longer `IN` list.
const KEYS_PER_SCAN: usize = 20;

#[derive(Debug)]
pub(super) struct DisjointUnions;

impl OptimizerRule for DisjointUnions {
    fn name(&self) -> &str {
        "disjoint_unions"
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        use LogicalPlan::{Aggregate, Limit, Sort, SubqueryAlias};
        plan.transform_down(|node| match node {
            LogicalPlan::Union(union) if union.inputs.len() >= INPUTS_MIN => merge_inputs(union),
            LogicalPlan::Projection(_) | Aggregate(_) | Limit(_) | Sort(_) | SubqueryAlias(_) => {
                Ok(Transformed::no(node))
            }
            // A condition on the constants could remove whole inputs.
            _ => Ok(Transformed::new(node, false, TreeNodeRecursion::Jump)),
        })
    }
}

/// An input of the union, with NULL in the places of its constants.
#[derive(Clone, PartialEq, Eq, Hash)]
struct InputTemplate {
    table: Arc<LogicalPlan>,
    /// Equal scans can have different providers.
    provider_address: usize,
    conditions: Vec<Expr>,
    values: Vec<Expr>,
}

/// The constants of the input at `position`.
struct InputConstants {
    position: usize,
    /// The `c` of each condition of the form `column = c`.
    keys: Vec<ScalarValue>,
    values: Vec<ScalarValue>,
}

fn merge_inputs(mut union: Union) -> Result<Transformed<LogicalPlan>> {
    let mut groups: HashMap<InputTemplate, Vec<InputConstants>> = HashMap::new();
    for (template, constants) in union.inputs.iter().enumerate().filter_map(|(at, input)| split(at, input)) {
        groups.entry(template).or_default().push(constants);
    }
    let mut inputs: Vec<_> = union.inputs.into_iter().map(Some).collect();
    let mut is_changed = false;
    let large = groups.iter().filter(|(_, members)| members.len() >= INPUTS_MIN);
    let scans = large.flat_map(|(template, all)| all.chunks(KEYS_PER_SCAN).map(move |some| (template, some)));
    for (template, members) in scans {
        let Some((values, rows)) = merge(template.clone(), members) else { continue };
        let names = values.into_iter().zip(union.schema.columns());
        let values = names.map(|(value, it)| value.alias_qualified(it.relation, it.name)).collect();
        let merged = Projection::try_new(values, Arc::new(LogicalPlan::Filter(rows)))?;
        members.iter().for_each(|member| inputs[member.position] = None);
        inputs[members[0].position] = Some(Arc::new(LogicalPlan::Projection(merged)));
        is_changed = true;
    }
    union.inputs = inputs.into_iter().flatten().collect();
    let plan = match &union.inputs[..] {
        [only] => LogicalPlan::clone(only),
        _ => LogicalPlan::Union(union),
    };
    Ok(Transformed::new(plan, is_changed, TreeNodeRecursion::Jump))
}

fn split(position: usize, input: &LogicalPlan) -> Option<(InputTemplate, InputConstants)> {
    let LogicalPlan::Projection(projection) = input else { return None };
    let LogicalPlan::Filter(filter) = &*projection.input else { return None };
    let provider_address = Arc::as_ptr(&scan_of(&filter.input)?.source).addr();
    let mut conditions: Vec<Expr> = split_conjunction(&filter.predicate).into_iter().cloned().collect();
    let mut values: Vec<Expr> = projection.expr.iter().map(|value| unaliased(value).clone()).collect();
    let is_unique = |part: &Expr| {
        Ok(part.is_volatile_node()
            || matches!(part, Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_)))
    };
    if conditions.iter().chain(&values).any(|expr| expr.exists(is_unique).unwrap_or(true)) {
        return None;
    }
    let take = |place: &mut Expr| {
        let Expr::Literal(value, _) = place else { return None };
        let null = ScalarValue::try_from(value.data_type()).ok()?;
        Some(replace(value, null))
    };
    let constants = InputConstants {
        position,
        keys: conditions.iter_mut().filter_map(equality).map(|(_, key)| take(key)).collect::<Option<_>>()?,
        values: values.iter_mut().flat_map(constant_places).map(take).collect::<Option<_>>()?,
    };
    Some((
        InputTemplate { table: Arc::clone(&filter.input), provider_address, conditions, values },
        constants,
    ))
}

/// Returns `None` unless one key differs between all members, and their other keys are equal.
fn merge(mut template: InputTemplate, members: &[InputConstants]) -> Option<(Vec<Expr>, Filter)> {
    let (last, others) = members.split_last()?;
    let mut varying = (0..last.keys.len()).filter(|&at| others.iter().any(|it| it.keys[at] != last.keys[at]));
    let key_at = varying.next()?;
    let distinct: HashSet<_> = members.iter().map(|it| &it.keys[key_at]).filter(|it| !it.is_null()).collect();
    if varying.next().is_some() || distinct.len() < members.len() {
        return None;
    }
    let key_of = |member: &InputConstants| lit(member.keys[key_at].clone());
    let mut key = None;
    let mut keys = last.keys.iter().enumerate();
    for condition in &mut template.conditions {
        let Some((column, place)) = equality(condition) else { continue };
        let (at, constant) = keys.next()?;
        *place = lit(constant.clone());
        if at == key_at {
            key = Some(Box::new(column.clone()));
            *condition = column.clone().in_list(members.iter().map(key_of).collect(), false);
        }
    }
    for (at, place) in template.values.iter_mut().flat_map(constant_places).enumerate() {
        *place = lit(last.values[at].clone());
        if others.iter().any(|it| it.values[at] != last.values[at]) {
            let branches =
                others.iter().map(|it| (Box::new(key_of(it)), Box::new(lit(it.values[at].clone()))));
            *place = Expr::Case(Case::new(key.clone(), branches.collect(), Some(Box::new(place.clone()))));
        }
    }
    Some((template.values, Filter::try_new(conjunction(template.conditions)?, template.table).ok()?))
}

fn scan_of(plan: &LogicalPlan) -> Option<&TableScan> {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => scan_of(&alias.input),
        LogicalPlan::TableScan(scan) => Some(scan),
        _ => None,
    }
}

/// Returns the sides of `column = constant`, if no value equals two different constants of that type.
fn equality(condition: &mut Expr) -> Option<(&Expr, &mut Expr)> {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else { return None };
    (left.try_as_col().is_some() && is_key_type(&right.as_literal()?.data_type())).then_some((left, right))
}

fn is_key_type(found: &DataType) -> bool {
    found.is_integer() || found.is_string() || *found == DataType::Date32
}

/// Leaves out the arguments of functions, which may have to be constants.
fn constant_places(value: &mut Expr) -> Vec<&mut Expr> {
    use Operator::{Minus, Multiply, Plus};
    if value.as_literal().map(ScalarValue::data_type).is_some_and(|it| it.is_numeric() || is_key_type(&it)) {
        return vec![value];
    }
    match value {
        Expr::BinaryExpr(BinaryExpr { left, op: Plus | Minus | Multiply, right }) => {
            [left, right].into_iter().flat_map(|operand| constant_places(operand)).collect()
        }
        _ => Vec::new(),
    }
}
