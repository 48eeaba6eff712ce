//! Nested schema pruning for batch plans: drops the unread fields of rows, also within rows and arrays.
//!
//! A cast above each scan keeps the fields that are read, and a Parquet scan then fetches only those. A row
//! stays a row, so the expressions above it and the NULLs of outer joins do not change.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, Field, FieldRef, Fields},
    common::{
        DFSchema, JoinType, Result,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{Expr, ExprSchemable as _, LogicalPlan, Projection, Union, cast},
};
use thalweg_plan::tree::{LogicalTree as _, Tree as _};

use super::shared_queries::scanned_query;

/// The parts of a value that are read, each as a path of field names. A path has no step for an array's
/// elements. The empty path is the whole value.
type Paths = BTreeSet<Vec<String>>;

/// Prunes an optimized plan. The types of its output stay as they are.
pub(super) fn prune(plan: LogicalPlan) -> Result<LogicalPlan> {
    let mut scans_rows = false;
    plan.visit_plans(|node| {
        scans_rows |= matches!(node, LogicalPlan::TableScan(_)) && types(node).any(has_fields);
        Ok(TreeNodeRecursion::Continue)
    })?;
    if scans_rows { Ok(prune_below(plan)?.data) } else { Ok(plan) }
}

fn prune_below(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let read = vec![whole(); plan.schema().fields().len()];
    push_down(plan, &read)
}

/// Returns a plan whose columns have at least the fields in `read`.
fn push_down(plan: LogicalPlan, read: &[Paths]) -> Result<Transformed<LogicalPlan>> {
    match &plan {
        // A shared query looks for its reader's filter directly above the scan.
        LogicalPlan::TableScan(_) if scanned_query(&plan).is_some() => return Ok(Transformed::no(plan)),
        LogicalPlan::TableScan(_) => return keep_only(plan, read),
        LogicalPlan::RecursiveQuery(_) => return Ok(Transformed::no(plan)),
        LogicalPlan::Union(union) if union.inputs.iter().all(|input| types(input).eq(types(&plan))) => {
            return through_union(union, read);
        }
        _ => {}
    }
    let plan = plan.rewrite_subqueries(prune_below)?.data;
    let Some(below) = read_of_inputs(&plan, read)? else { return plan.map_children(prune_below) };
    let mut rest = below.as_slice();
    let mut has_new_types = false;
    let plan = plan.map_children(|input| {
        let before = Arc::clone(input.schema());
        let (own, others) = rest.split_at(before.fields().len());
        rest = others;
        let input = push_down(input, own)?;
        has_new_types |= before.fields() != input.data.schema().fields();
        Ok(input)
    })?;
    Ok(Transformed::yes(if has_new_types { plan.data.recompute_schema()? } else { plan.data }))
}

/// Gives all inputs the same types, although each may read more fields for itself.
fn through_union(union: &Union, read: &[Paths]) -> Result<Transformed<LogicalPlan>> {
    let read: Vec<_> =
        read.iter().map(|paths| if paths.is_empty() { whole() } else { paths.clone() }).collect();
    let mut inputs = Vec::new();
    for input in &union.inputs {
        let input = push_down(LogicalPlan::clone(input), &read)?.data;
        inputs.push(Arc::new(keep_only(input, &read)?.data));
    }
    let columns = union.schema.iter().zip(&read);
    let fields = columns.map(|((table, field), paths)| (table.cloned(), pruned(field, paths))).collect();
    let schema = Arc::new(DFSchema::new_with_metadata(fields, union.schema.metadata().clone())?);
    Ok(Transformed::yes(LogicalPlan::Union(Union { inputs, schema })))
}

/// Returns what is read of the columns of all inputs in turn, or `None` if the node may read everything.
fn read_of_inputs(plan: &LogicalPlan, read: &[Paths]) -> Result<Option<Vec<Paths>>> {
    let inputs = plan.inputs();
    let mut below = vec![Paths::new(); inputs.iter().map(|input| input.schema().fields().len()).sum()];
    let first_forwarded = match plan {
        LogicalPlan::Projection(projection) => {
            for (expr, paths) in projection.expr.iter().zip(read) {
                add(expr, paths, projection.input.schema(), &mut below)?;
            }
            return Ok(Some(below));
        }
        LogicalPlan::Unnest(unnest) if unnest.struct_type_columns.is_empty() => {
            for (column, paths) in unnest.dependency_indices.iter().zip(read) {
                below[*column].extend(paths.iter().cloned());
            }
            return Ok(Some(below));
        }
        LogicalPlan::Aggregate(_) => below.len(),
        LogicalPlan::Join(join) => match join.join_type {
            JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => {
                join.left.schema().fields().len()
            }
            _ => 0,
        },
        LogicalPlan::Filter(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Window(_)
        | LogicalPlan::SubqueryAlias(_) => 0,
        _ => return Ok(None),
    };
    below[first_forwarded..].iter_mut().zip(read).for_each(|(column, paths)| column.clone_from(paths));
    plan.visit_expressions(|expr| {
        let mut start = 0;
        for input in &inputs {
            add(expr, &whole(), input.schema(), &mut below[start..])?;
            start += input.schema().fields().len();
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(Some(below))
}

/// Adds to `below` what `expr` reads of the columns in `schema`, if `read` is read of its result.
fn add(expr: &Expr, read: &Paths, schema: &DFSchema, below: &mut [Paths]) -> Result<()> {
    let mut pending = vec![(expr, if read.is_empty() { whole() } else { read.clone() })];
    while let Some((expr, read)) = pending.pop() {
        if let Expr::Column(column) = expr {
            if let Some(position) = schema.maybe_index_of_column(column) {
                below[position].extend(read);
            }
            continue;
        }
        let mut first = read_of_first_operand(expr, read, schema);
        expr.apply_children(|operand| {
            pending.push((operand, first.take().unwrap_or_else(whole)));
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    Ok(())
}

fn read_of_first_operand(expr: &Expr, read: Paths, schema: &DFSchema) -> Option<Paths> {
    match expr {
        Expr::Alias(_) => Some(read),
        Expr::IsNull(value) | Expr::IsNotNull(value) => match value.get_type(schema).ok()? {
            // Parquet stores with each field whether its row is NULL.
            DataType::Struct(fields) => Some(Paths::from([vec![fields.first()?.name().clone()]])),
            _ => None,
        },
        Expr::ScalarFunction(call) => match call.name() {
            "null_fields" | "without_nulls" | "array_item" => Some(read),
            "with_ordinality" if !read.iter().any(Vec::is_empty) => within(&read, "element"),
            "get_field" => {
                let name = |name: &Expr| name.as_literal()?.try_as_str()?.map(str::to_owned);
                let start: Vec<String> = call.args.iter().skip(1).map(name).collect::<Option<_>>()?;
                Some(read.into_iter().map(|path| start.iter().cloned().chain(path).collect()).collect())
            }
            _ => None,
        },
        _ => None,
    }
}

/// Casts the plan's columns to the fields in `read`.
fn keep_only(plan: LogicalPlan, read: &[Paths]) -> Result<Transformed<LogicalPlan>> {
    let mut columns = Vec::new();
    for ((table, field), paths) in plan.schema().iter().zip(read) {
        let column = Expr::from((table, field));
        let kept = pruned(field, paths);
        columns.push(match kept == *field {
            true => column,
            false => cast(column, kept.data_type().clone()).alias_qualified(table.cloned(), field.name()),
        });
    }
    if columns.iter().all(|column| matches!(column, Expr::Column(_))) {
        return Ok(Transformed::no(plan));
    }
    Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(columns, Arc::new(plan))?)))
}

fn pruned(field: &FieldRef, read: &Paths) -> FieldRef {
    let data_type = match field.data_type() {
        _ if read.first().is_none_or(Vec::is_empty) => return Arc::clone(field),
        DataType::List(element) => DataType::List(pruned(element, read)),
        DataType::Struct(fields) if has_distinct_names(fields) => DataType::Struct(
            fields.iter().filter_map(|field| Some(pruned(field, &within(read, field.name())?))).collect(),
        ),
        _ => return Arc::clone(field),
    };
    Arc::new(Field::clone(field).with_data_type(data_type))
}

/// If names differ only in case, a reader needs them all to match them with those of a file.
fn has_distinct_names(fields: &Fields) -> bool {
    fields.iter().map(|field| field.name().to_lowercase()).collect::<BTreeSet<_>>().len() == fields.len()
}

/// Returns the rest of the paths that start with `name`, if there are any.
fn within(read: &Paths, name: &str) -> Option<Paths> {
    let paths = read.iter().filter(|path| path.first().is_some_and(|first| first == name));
    let rest: Paths = paths.map(|path| path[1..].to_vec()).collect();
    (!rest.is_empty()).then_some(rest)
}

fn whole() -> Paths {
    Paths::from([Vec::new()])
}

fn types(plan: &LogicalPlan) -> impl Iterator<Item = &DataType> {
    plan.schema().fields().iter().map(|field| field.data_type())
}

fn has_fields(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(element) => has_fields(element.data_type()),
        _ => matches!(data_type, DataType::Struct(_)),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::{
        arrow::datatypes::Schema,
        functions::core::expr_fn::get_field,
        logical_expr::{col, table_scan},
    };

    use super::*;

    #[test]
    fn a_join_carries_only_the_fields_that_are_read() -> Result<()> {
        let row = |names: &[&str]| {
            DataType::Struct(names.iter().map(|name| Field::new(*name, DataType::Int32, true)).collect())
        };
        let schema = Schema::new(vec![Field::new("r", row(&["a", "b", "c"]), true)]);
        let right = table_scan(Some("u"), &schema, None)?.build()?;
        let plan = table_scan(Some("t"), &schema, None)?
            .join_on(right, JoinType::Left, [get_field(col("t.r"), "a").eq(get_field(col("u.r"), "b"))])?
            .project([get_field(col("u.r"), "c")])?;
        let plan = prune(plan.build()?)?;
        assert_eq!(types(plan.inputs()[0]).cloned().collect::<Vec<_>>(), [row(&["a"]), row(&["b", "c"])]);
        Ok(())
    }
}
