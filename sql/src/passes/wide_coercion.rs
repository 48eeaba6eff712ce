//! DataFusion's type coercion in time that is linear in the columns, for plans without subqueries.
//!
//! DataFusion searches the whole input schema for each column. Here a few expressions at a time get a schema
//! of only their columns, and a node whose fields stay the same keeps its schema.

use std::{collections::BTreeSet, mem::take, sync::Arc};

use arrow::datatypes::DataType;
use datafusion::{
    common::{
        DFSchema, HashMap, Result,
        config::ConfigOptions,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion, TreeNodeRewriter as _},
    },
    logical_expr::{
        Expr, ExprSchemable as _, LogicalPlan, expr_rewriter::NamePreserver, utils::merge_schema,
    },
    optimizer::{
        AnalyzerRule as _,
        analyzer::type_coercion::{TypeCoercion, TypeCoercionRewriter},
    },
};
use thalweg_plan::tree::{LogicalTree as _, Tree as _};

const EXPRESSIONS_PER_SCHEMA: usize = 16;

pub(super) fn coerce(plan: LogicalPlan, config: &ConfigOptions) -> Result<LogicalPlan> {
    plan.transform_up(|node| coerce_node(node, config).map(Transformed::yes)).data()
}

fn coerce_node(mut node: LogicalPlan, config: &ConfigOptions) -> Result<LogicalPlan> {
    let keeps_schema = match &mut node {
        LogicalPlan::Projection(it) => {
            coerce_list(it.expr.iter_mut().collect(), it.input.schema(), &it.schema)?
        }
        LogicalPlan::Aggregate(it) => {
            let values = it.group_expr.iter_mut().chain(&mut it.aggr_expr).collect();
            coerce_list(values, it.input.schema(), &it.schema)?
        }
        LogicalPlan::TableScan(scan) if scan.filters.is_empty() => true,
        LogicalPlan::TableScan(_) => return TypeCoercion::new().analyze(node, config),
        _ => {
            let input = merge_schema(&node.inputs());
            if let LogicalPlan::Filter(filter) = &mut node {
                filter.predicate = take(&mut filter.predicate).cast_to(&DataType::Boolean, &input)?;
            }
            let names = NamePreserver::new(&node);
            node = node.rewrite_expressions(|value| coerce_value(value, &input, &names))?.data;
            node = TypeCoercionRewriter::new(&input).coerce_plan(node)?;
            false
        }
    };
    if keeps_schema { Ok(node) } else { node.recompute_schema() }
}

/// Returns whether `output` still describes the values.
fn coerce_list(mut values: Vec<&mut Expr>, input: &DFSchema, output: &DFSchema) -> Result<bool> {
    let mut positions: HashMap<&str, Vec<usize>> = HashMap::new();
    for (at, field) in input.fields().iter().enumerate() {
        positions.entry(field.name()).or_default().push(at);
    }
    let mut is_described = values.len() == output.fields().len();
    let mut outputs = output.iter();
    for values in values.chunks_mut(EXPRESSIONS_PER_SCHEMA) {
        let mut read = BTreeSet::<usize>::new();
        for value in values.iter() {
            value.apply(|part| {
                read.extend(part.try_as_col().and_then(|it| positions.get(it.name())).into_iter().flatten());
                Ok(TreeNodeRecursion::Continue)
            })?;
        }
        let fields = read.into_iter().map(|at| input.qualified_field(at));
        let fields = fields.map(|(table, field)| (table.cloned(), Arc::clone(field))).collect();
        let narrow = DFSchema::new_with_metadata(fields, Default::default())?;
        for value in values {
            **value = coerce_value(take(*value), &narrow, &NamePreserver::new_for_projection())?.data;
            let (table, field) = value.to_field(&narrow)?;
            is_described &= outputs.next() == Some((table.as_ref(), &field));
        }
    }
    Ok(is_described)
}

fn coerce_value(value: Expr, input: &DFSchema, names: &NamePreserver) -> Result<Transformed<Expr>> {
    let name = names.save(&value);
    let mut rewriter = TypeCoercionRewriter::new(input);
    Ok(value.transform_up(|part| rewriter.f_up(part))?.update_data(|value| name.restore(value)))
}
