//! Nested projection pushdown: tells connector scans which fields of their ROW columns the plan reads.
//!
//! A scan keeps its schema and may fill unread fields with anything, so no expression has to change. A node
//! that this pass does not understand is assumed to read all fields.

use std::{collections::BTreeSet, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, SchemaRef},
    catalog::TableProvider,
    common::{
        DFSchema, Result, Statistics, internal_err,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    datasource::{TableType, provider_as_source, source_as_provider},
    functions::core::getfield::GetFieldFunc,
    logical_expr::{Expr, Extension, LogicalPlan, TableProviderFilterPushDown, UserDefinedLogicalNode},
    physical_plan::ExecutionPlan,
};
use thalweg_plan::{
    exec::ConnectorSourceExec,
    recursion::is_work_table,
    stream::WatermarkNode,
    tree::{LogicalTree as _, Tree as _},
};

/// The nested fields of one column that are read.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Read {
    Fields(BTreeSet<String>),
    All,
}

impl Read {
    fn nothing() -> Self {
        Read::Fields(BTreeSet::new())
    }

    fn and(&mut self, other: &Read) {
        match (&mut *self, other) {
            (Read::Fields(fields), Read::Fields(more)) => fields.extend(more.iter().cloned()),
            _ => *self = Read::All,
        }
    }
}

/// Pushes the set of read fields into each scan. Must run after all optimizer rules, which could add reads.
pub(super) fn push_into_scans(plan: LogicalPlan) -> Result<LogicalPlan> {
    let all = vec![Read::All; plan.schema().fields().len()];
    push_down(plan, &all)
}

/// Pushes down through one node. `read` has an entry for each of its output columns.
fn push_down(plan: LogicalPlan, read: &[Read]) -> Result<LogicalPlan> {
    match &plan {
        // A work table is recognized by its provider, and has nothing to skip.
        LogicalPlan::TableScan(table) if is_work_table(&plan, table.table_name.table()) => Ok(plan),
        LogicalPlan::TableScan(_) => scan(plan, read),
        LogicalPlan::Projection(projection) => {
            let mut below = nothing(projection.input.schema());
            for (expr, read) in projection.expr.iter().zip(read) {
                add(expr, read, projection.input.schema(), &mut below);
            }
            with_input(plan, &below)
        }
        LogicalPlan::Filter(filter) => {
            let mut below = read.to_vec();
            add(&filter.predicate, &Read::All, filter.input.schema(), &mut below);
            with_input(plan, &below)
        }
        LogicalPlan::Aggregate(aggregate) => {
            let mut below = nothing(aggregate.input.schema());
            for expr in aggregate.group_expr.iter().chain(&aggregate.aggr_expr) {
                add(expr, &Read::All, aggregate.input.schema(), &mut below);
            }
            with_input(plan, &below)
        }
        LogicalPlan::SubqueryAlias(_) => with_input(plan, read),
        LogicalPlan::Extension(Extension { node }) => match node.as_any().downcast_ref::<WatermarkNode>() {
            Some(watermark) => {
                let mut below = read.to_vec();
                let schema = watermark.input.schema();
                add(&watermark.expression, &Read::All, schema, &mut below);
                add(&Expr::Column(watermark.time.clone()), &Read::All, schema, &mut below);
                with_input(plan, &below)
            }
            None if is_pass_through(node.as_ref()) => with_input(plan, read),
            None => require_all_fields(plan),
        },
        _ => require_all_fields(plan),
    }
}

/// Returns whether the node forwards its input without reading any column.
fn is_pass_through(node: &dyn UserDefinedLogicalNode) -> bool {
    node.expressions().is_empty() && node.necessary_children_exprs(&[]) == Some(vec![Vec::new()])
}

/// Merges plans that differ only in the fields that their single scan reads. The result reads the union of
/// those fields.
pub(super) fn merge_scans(plans: Vec<LogicalPlan>) -> Result<Option<LogicalPlan>> {
    let mut plans = plans.into_iter();
    let Some(first) = plans.next() else { return Ok(None) };
    let mut fields = fields_read(&first)?;
    for plan in plans {
        let more = fields_read(&plan)?;
        fields = fields.zip(more).map(|(fields, more)| {
            let both = fields.into_iter().zip(more).map(|(fields, more)| Some((fields?, more?)));
            let all = both
                .map(|both| both.map(|(fields, more)| BTreeSet::from_iter(fields.into_iter().chain(more))));
            all.map(|all| all.map(Vec::from_iter)).collect()
        });
    }
    let plan = first.transform_up(|node| match node {
        LogicalPlan::TableScan(mut scan) => {
            let provider = source_as_provider(&scan.source)?;
            let inner =
                provider.downcast_ref::<NarrowedProvider>().map_or(&provider, |narrowed| &narrowed.inner);
            scan.source = provider_as_source(match &fields {
                Some(fields) => {
                    Arc::new(NarrowedProvider { inner: Arc::clone(inner), fields: fields.clone() })
                }
                None => Arc::clone(inner),
            });
            Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
        }
        node => Ok(Transformed::no(node)),
    })?;
    Ok(Some(plan.data))
}

/// Returns the fields that the plan's scan reads, or `None` if it reads all.
fn fields_read(plan: &LogicalPlan) -> Result<Option<Vec<Option<Vec<String>>>>> {
    let mut fields = None;
    plan.apply(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            let provider = source_as_provider(&scan.source)?;
            fields = provider.downcast_ref::<NarrowedProvider>().map(|narrowed| narrowed.fields.clone());
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(fields)
}

fn nothing(schema: &DFSchema) -> Vec<Read> {
    vec![Read::nothing(); schema.fields().len()]
}

fn with_input(plan: LogicalPlan, below: &[Read]) -> Result<LogicalPlan> {
    let below = match has_subquery(&plan)? {
        true => vec![Read::All; below.len()],
        false => below.to_vec(),
    };
    let inputs: Vec<LogicalPlan> = plan.inputs().into_iter().cloned().collect();
    let [input] =
        <[LogicalPlan; 1]>::try_from(inputs).or_else(|_| internal_err!("one input was expected"))?;
    let input = push_down(input, &below)?;
    rebuilt(plan, vec![input])
}

/// A correlated subquery may read any field of the outer row.
fn has_subquery(plan: &LogicalPlan) -> Result<bool> {
    let mut found = false;
    plan.visit_expressions(|expr| {
        found |= expr.exists(|node| {
            Ok(matches!(
                node,
                Expr::ScalarSubquery(_)
                    | Expr::Exists(_)
                    | Expr::InSubquery(_)
                    | Expr::OuterReferenceColumn(..)
            ))
        })?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

/// Handles an unknown node by assuming that it reads all fields of its inputs.
fn require_all_fields(plan: LogicalPlan) -> Result<LogicalPlan> {
    let inputs = plan.inputs().into_iter().cloned().map(push_into_scans).collect::<Result<Vec<_>>>()?;
    if inputs.is_empty() { Ok(plan) } else { rebuilt(plan, inputs) }
}

fn rebuilt(plan: LogicalPlan, inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
    let mut inputs = inputs.into_iter();
    let rebuilt = plan.map_children(|child| Ok(Transformed::yes(inputs.next().unwrap_or(child))))?;
    Ok(rebuilt.data)
}

/// Adds the input fields that `expr` reads to `below`, given that `read` is needed of its result.
fn add(expr: &Expr, read: &Read, schema: &DFSchema, below: &mut [Read]) {
    match expr {
        Expr::Alias(alias) => add(&alias.expr, read, schema, below),
        Expr::Column(column) => match schema.maybe_index_of_column(column) {
            Some(position) => below[position].and(read),
            None => below.iter_mut().for_each(|column| *column = Read::All),
        },
        Expr::ScalarFunction(call) if call.func.inner().is::<GetFieldFunc>() => match &call.args[..] {
            [Expr::Column(column), Expr::Literal(name, _), ..] => {
                let field = name.try_as_str().flatten();
                let read = field.map_or(Read::All, |field| Read::Fields([field.to_owned()].into()));
                add(&Expr::Column(column.clone()), &read, schema, below);
            }
            _ => add_children(expr, schema, below),
        },
        _ => add_children(expr, schema, below),
    }
}

fn add_children(expr: &Expr, schema: &DFSchema, below: &mut [Read]) {
    let visited = expr.apply_children(|child| {
        add(child, &Read::All, schema, below);
        Ok(TreeNodeRecursion::Continue)
    });
    if visited.is_err() {
        below.iter_mut().for_each(|column| *column = Read::All);
    }
}

fn scan(plan: LogicalPlan, read: &[Read]) -> Result<LogicalPlan> {
    let LogicalPlan::TableScan(mut scan) = plan else { return Ok(plan) };
    let mut read = read.to_vec();
    for filter in &scan.filters {
        // A pushed-down filter may use columns outside the scan's projection.
        if filter.column_refs().iter().any(|column| scan.projected_schema.has_column(column)) {
            add(filter, &Read::All, &scan.projected_schema, &mut read);
        }
    }
    let is_row =
        |position: usize| matches!(scan.projected_schema.field(position).data_type(), DataType::Struct(_));
    let fields: Vec<Option<Vec<String>>> = read
        .iter()
        .enumerate()
        .map(|(position, read)| match read {
            Read::Fields(fields) if is_row(position) => Some(fields.iter().cloned().collect()),
            _ => None,
        })
        .collect();
    if fields.iter().any(Option::is_some) {
        let inner = source_as_provider(&scan.source)?;
        scan.source = provider_as_source(Arc::new(NarrowedProvider { inner, fields }));
    }
    Ok(LogicalPlan::TableScan(scan))
}

/// Wraps a table provider to pass the read fields to its scan.
#[derive(Debug)]
struct NarrowedProvider {
    inner: Arc<dyn TableProvider>,
    fields: Vec<Option<Vec<String>>>,
}

impl TableProvider for NarrowedProvider {
    fn schema(&self) -> SchemaRef {
        self.inner.schema()
    }

    fn table_type(&self) -> TableType {
        self.inner.table_type()
    }

    fn statistics(&self) -> Option<Statistics> {
        self.inner.statistics()
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> Result<Vec<TableProviderFilterPushDown>> {
        self.inner.supports_filters_pushdown(filters)
    }

    thalweg_plan::scan_method!(|table, session, projection, filters, limit| {
        let plan = table.inner.scan(session, projection, filters, limit);
        async move { Ok(table.narrowed(plan.await?)) }
    });
}

impl NarrowedProvider {
    fn narrowed(&self, plan: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
        match plan.downcast_ref::<ConnectorSourceExec>() {
            Some(source) => Arc::new(source.with_read_fields(self.fields.clone())),
            None => plan,
        }
    }
}
