//! Puts the changes of an updating query in order for a sink that upserts by primary key.
//!
//! If an update moves a row to another subtask, as a new join key does, its retraction can arrive after its
//! insertion. The sink would then delete the new row. And if a retraction differs from its row, as it does with
//! `RAND()`, the sink would take the two for an update, and keep the row.

use datafusion::{
    common::{Column, DFSchema},
    logical_expr::{
        Expr, Join, JoinType, LogicalPlan, Operator, TableScan,
        utils::{grouping_set_to_exprlist, split_conjunction},
    },
};
use thalweg_graph::{
    Options,
    options::{UPSERT_MATERIALIZE, UpsertMaterialize},
    table::{SinkDescriptor, TableDescriptor},
};
use thalweg_plan::{
    bare_expr::unaliased,
    changelog_mode::ChangelogMode,
    exec::codec,
    guarantees,
    stream::{ChangelogNormalizeNode, OperatorKind},
};

use super::{arrival::calls, stream::Stream, translate::Translator};
use crate::error::PlanError;

const NAME: &str = "SinkUpsertMaterializer";

impl Translator<'_> {
    /// Adds the materializer to `input`, the stream of `plan`, if the sink needs one.
    pub(super) fn materialize_upserts(
        &mut self,
        input: Stream,
        plan: &LogicalPlan,
        sink: &SinkDescriptor,
    ) -> Result<Stream, PlanError> {
        let names = &sink.table.primary_key;
        if !input.updating || names.is_empty() || self.connectors.sink_changes(sink)? != ChangelogMode::Upsert
        {
            return Ok(input);
        }
        let key = names.iter().map(|name| plan.schema().inner().index_of(name));
        let key = key.collect::<Result<Vec<_>, _>>().map_err(datafusion::error::DataFusionError::from)?;
        let mut changelogs = Vec::new();
        for table in self.graph.scanned_tables()? {
            if self.connectors.source_changes(&table)? != ChangelogMode::Append {
                changelogs.push(table);
            }
        }
        let columns = input.schema.columns();
        let identity = (0..columns.len()).filter(|position| !is_volatile(plan, *position, &changelogs));
        let identity: Vec<_> = identity.map(|position| position as u32).collect();
        let retracts_exactly = identity.len() == columns.len() || !recomputes_retractions(plan, &changelogs);
        let is_in_order = keeps_order(plan, &key, &changelogs) && !self.is_partitioned_by_row(plan);
        match self.state.config().get_extension::<Options>().unwrap_or_default().get(&UPSERT_MATERIALIZE)? {
            UpsertMaterialize::None => return Ok(input),
            UpsertMaterialize::Auto if retracts_exactly && is_in_order => {
                if !is_unique(plan, &key, &self.graph.scanned_tables()?) {
                    guarantees::warn(&format!(
                        "table `{}`: the query may have several rows with one primary key, and retracting one \
                         deletes the key; set `{}` to `FORCE`, or to `NONE` if the keys are unique",
                        sink.table.path, UPSERT_MATERIALIZE.name
                    ));
                }
                return Ok(input);
            }
            UpsertMaterialize::Auto | UpsertMaterialize::Force => {}
        }
        let keys: Vec<_> = key.iter().map(|position| Expr::Column(columns[*position].clone())).collect();
        let keys = self.physical_all(&keys, &input)?;
        let kind = OperatorKind::SinkUpsertMaterializer {
            keys: keys.iter().map(codec::encode_expr).collect::<Result<_, _>>()?,
            identity,
        };
        let vertex = self.key_by(&input, &keys)?;
        self.graph.vertices[vertex].push(NAME, format!("{NAME}: keys=[{}]", names.join(", ")), kind);
        let order: Vec<_> =
            key.iter().map(|at| Expr::Column(columns[*at].clone()).sort(true, true)).collect();
        self.describe_rows(plan, &order)?;
        Ok(Stream { vertex, ..input })
    }
}

/// Returns whether the changes of rows that are equal in the columns `key` take one path through the job.
/// `changelogs` are the job's source tables that have retractions.
fn keeps_order(plan: &LogicalPlan, key: &[usize], changelogs: &[TableDescriptor]) -> bool {
    let is_key = |expr: &Expr| position(expr, plan.schema()).is_some_and(|at| key.contains(&at));
    let inputs_keep_order = || {
        let mut inputs = plan.inputs().into_iter();
        inputs.all(|input| keeps_order(input, &forwarded(plan.schema(), key, input), changelogs))
    };
    match plan {
        LogicalPlan::TableScan(scan) => {
            let is_key = |name: &String| key.iter().any(|at| plan.schema().field(*at).name() == name);
            changelog_of(scan, changelogs).is_none_or(|table| table.primary_key.iter().all(is_key))
        }
        LogicalPlan::Projection(projection) => {
            let input = projection.input.schema();
            let key: Vec<_> = key.iter().filter_map(|at| position(&projection.expr[*at], input)).collect();
            keeps_order(&projection.input, &key, changelogs)
        }
        LogicalPlan::Aggregate(aggregate) => grouping_set_to_exprlist(&aggregate.group_expr)
            .is_ok_and(|groups| (0..groups.len()).all(|at| key.contains(&at))),
        LogicalPlan::Window(window) => {
            calls(window).flat_map(|call| &call.params.partition_by).all(is_key) && inputs_keep_order()
        }
        LogicalPlan::Join(join) => join_keeps_order(join, key, changelogs),
        LogicalPlan::Union(_) => false,
        LogicalPlan::SubqueryAlias(alias) => keeps_order(&alias.input, key, changelogs),
        _ if is_normalize(plan) => plan.expressions().iter().all(is_key),
        _ => inputs_keep_order(),
    }
}

fn join_keeps_order(join: &Join, key: &[usize], changelogs: &[TableDescriptor]) -> bool {
    // These joins may emit a row first, and retract its predecessor in a later batch.
    let is_mark = matches!(join.join_type, JoinType::LeftMark | JoinType::RightMark);
    if is_mark || (join.join_type.is_outer() && join.filter.is_some()) {
        return false;
    }
    let (mut left, mut right) =
        (forwarded(&join.schema, key, &join.left), forwarded(&join.schema, key, &join.right));
    for (left_key, right_key) in &join.on {
        let (left_at, right_at) =
            (position(left_key, join.left.schema()), position(right_key, join.right.schema()));
        if !left_at.is_some_and(|at| left.contains(&at)) && !right_at.is_some_and(|at| right.contains(&at)) {
            return false;
        }
        left.extend(left_at);
        right.extend(right_at);
    }
    keeps_order(&join.left, &left, changelogs) && keeps_order(&join.right, &right, changelogs)
}

/// Returns whether no two rows are equal in the columns `key`, for which [`keeps_order`] holds.
fn is_unique(plan: &LogicalPlan, key: &[usize], tables: &[TableDescriptor]) -> bool {
    let key_in = |input: &LogicalPlan| forwarded(plan.schema(), key, input);
    match plan {
        LogicalPlan::TableScan(scan) => {
            changelog_of(scan, tables).is_some_and(|table| !table.primary_key.is_empty())
                && keeps_order(plan, key, tables)
        }
        LogicalPlan::Projection(projection) => {
            let input = projection.input.schema();
            let key: Vec<_> = key.iter().filter_map(|at| position(&projection.expr[*at], input)).collect();
            is_unique(&projection.input, &key, tables)
        }
        LogicalPlan::Filter(filter) => {
            let fixed = split_conjunction(&filter.predicate).into_iter().filter_map(fixed_operand);
            let fixed = fixed.filter_map(|operand| position(operand, plan.schema()));
            is_unique(&filter.input, &Vec::from_iter(fixed.chain(key.iter().copied())), tables)
        }
        // The key has the rank.
        LogicalPlan::Window(window) if key_in(&window.input).len() < key.len() => true,
        LogicalPlan::Join(join) => [&join.left, &join.right].into_iter().enumerate().all(|(side, input)| {
            let operands = join.on.iter().map(|(left, right)| [left, right][side]);
            let mut key = key_in(input);
            key.extend(operands.filter_map(|operand| position(operand, input.schema())));
            let only_filters = matches!(
                (side, join.join_type),
                (1, JoinType::LeftSemi | JoinType::LeftAnti) | (0, JoinType::RightSemi | JoinType::RightAnti)
            );
            only_filters || is_unique(input, &key, tables)
        }),
        LogicalPlan::SubqueryAlias(alias) => is_unique(&alias.input, key, tables),
        LogicalPlan::Aggregate(_) => true,
        LogicalPlan::Unnest(_) => false,
        _ => {
            is_normalize(plan)
                || plan.inputs().into_iter().all(|input| is_unique(input, &key_in(input), tables))
        }
    }
}

/// Returns the operand to which a condition leaves one value, as `rank <= 1` does.
fn fixed_operand(condition: &Expr) -> Option<&Expr> {
    let Expr::BinaryExpr(binary) = condition else { return None };
    let bound = binary.right.as_literal()?.to_string();
    matches!((binary.op, bound.as_str()), (Operator::Eq, _) | (Operator::LtEq, "1") | (Operator::Lt, "2"))
        .then_some(&*binary.left)
}

/// Returns whether a retraction can have another value in the column than its row had. A metadata column
/// describes the record that brought the retraction.
pub(super) fn is_volatile(plan: &LogicalPlan, column: usize, changelogs: &[TableDescriptor]) -> bool {
    match plan {
        LogicalPlan::TableScan(scan) => changelog_of(scan, changelogs).is_some_and(|table| {
            table.metadata.iter().any(|metadata| metadata.column.name == *plan.schema().field(column).name())
        }),
        LogicalPlan::Projection(projection) => {
            let (expr, input) = (&projection.expr[column], &projection.input);
            let reads_volatile = |read: &Column| {
                input
                    .schema()
                    .maybe_index_of_column(read)
                    .is_some_and(|at| is_volatile(input, at, changelogs))
            };
            expr.is_volatile() || expr.column_refs().into_iter().any(reads_volatile)
        }
        LogicalPlan::Union(_) | LogicalPlan::SubqueryAlias(_) => {
            plan.inputs().into_iter().any(|input| is_volatile(input, column, changelogs))
        }
        _ => plan.inputs().into_iter().any(|input| {
            forwarded(plan.schema(), &[column], input)
                .into_iter()
                .any(|at| is_volatile(input, at, changelogs))
        }),
    }
}

/// Returns whether volatile values arise after the last operator that retracts the rows that it has stored.
fn recomputes_retractions(plan: &LogicalPlan, changelogs: &[TableDescriptor]) -> bool {
    match plan {
        LogicalPlan::TableScan(_) => {
            (0..plan.schema().fields().len()).any(|at| is_volatile(plan, at, changelogs))
        }
        LogicalPlan::Projection(projection) if projection.expr.iter().any(Expr::is_volatile) => true,
        LogicalPlan::Aggregate(_) | LogicalPlan::Window(_) => false,
        _ if is_normalize(plan) => false,
        _ => plan.inputs().into_iter().any(|input| recomputes_retractions(input, changelogs)),
    }
}

fn is_normalize(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Extension(extension) if extension.node.as_any().is::<ChangelogNormalizeNode>())
}

fn changelog_of<'a>(scan: &TableScan, changelogs: &'a [TableDescriptor]) -> Option<&'a TableDescriptor> {
    changelogs.iter().find(|table| table.path.table == scan.table_name.table())
}

/// Returns the positions in `input` of those `columns` of `output` that come from it unchanged.
fn forwarded(output: &DFSchema, columns: &[usize], input: &LogicalPlan) -> Vec<usize> {
    let columns = columns.iter().map(|at| Column::from(output.qualified_field(*at)));
    columns.filter_map(|column| input.schema().maybe_index_of_column(&column)).collect()
}

/// Returns the position of the column that `expr` reads or casts.
fn position(expr: &Expr, schema: &DFSchema) -> Option<usize> {
    match unaliased(expr) {
        Expr::Cast(cast) => position(&cast.expr, schema),
        expr => schema.maybe_index_of_column(expr.try_as_col()?),
    }
}
