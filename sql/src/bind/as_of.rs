//! Binds `JOIN t FOR SYSTEM_TIME AS OF a.time`.
//!
//! Before planning, `t` is wrapped in an `AsOf` node that only knows the name `a.time`. After planning, that
//! name is resolved against the join's left side. Processing time makes a lookup join, and event time makes a
//! temporal join. A `WITH` query has no plan before planning, and gets its `AsOf` node afterwards.
//!
//! A `Dimension` holds the catalog's information about `t`. Its `async_lookup` field has the settings from a
//! `LOOKUP` hint.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::{
    catalog::{TableProvider, view::ViewTable},
    common::{
        Column, JoinType, Result, TableReference,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    datasource::provider_as_source,
    logical_expr::{Expr, Extension, Join, LogicalPlan, LogicalPlanBuilder, SubqueryAlias},
};
use sqlparser::ast;
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::{
    bare_expr::unaliased,
    functions::temporal::PROCTIME,
    stream::ChangelogNormalizeNode,
    tree::{LogicalTree as _, Tree as _},
    versions::{self, AsOf, AsOfTime, Dimension},
};

use super::{
    Binder,
    relations::{self, HintedTable},
    type_name,
    versioned_view::Versions,
};
use crate::{
    catalog::{Entry, Name},
    error::PlanError,
};

impl Binder<'_> {
    /// Wraps a provider in an `AsOf` node whose time column is still unresolved.
    pub(super) fn as_of(
        &self,
        name: &Name,
        hint: &BTreeMap<String, String>,
        as_of: &relations::AsOf,
        provider: Arc<dyn TableProvider>,
    ) -> Result<Arc<dyn TableProvider>, PlanError> {
        let (path, entry) = self.catalogs.get(name)?;
        let scanned = TableReference::full(&*path.catalog, &*path.database, &*path.table);
        let mut dimension = Dimension { name: path.to_string(), ..unversioned(name, as_of) };
        match entry {
            Entry::Table(table) => {
                dimension.table = Some(table.descriptor(&path, hint));
                dimension.keys = table.primary_key.iter().flat_map(|key| &key.columns).cloned().collect();
                dimension.time = table.watermark.as_ref().map(|watermark| watermark.column.clone());
            }
            Entry::View(_) => {
                if let Some(Versions { plan, keys, time }) =
                    provider.get_logical_plan().and_then(|plan| Versions::of(&plan))
                {
                    let plan = LogicalPlanBuilder::from(plan).alias(scanned.clone());
                    let plan = plan.and_then(LogicalPlanBuilder::build)?;
                    dimension = Dimension { keys, time: Some(time), versions: Some(plan), ..dimension };
                }
            }
        }
        let scan = LogicalPlanBuilder::scan(scanned, provider_as_source(provider), None);
        let input = scan.and_then(LogicalPlanBuilder::build)?;
        Ok(Arc::new(ViewTable::new(unresolved(input, dimension, as_of)?, None)))
    }
}

fn unversioned(name: &Name, as_of: &relations::AsOf) -> Dimension {
    Dimension {
        name: name.to_string(),
        position: name.position,
        table: None,
        keys: Vec::new(),
        time: None,
        versions: None,
        async_lookup: as_of.hint.as_ref().map(|hint| hint.async_lookup),
    }
}

fn unresolved(
    input: LogicalPlan,
    dimension: Dimension,
    as_of: &relations::AsOf,
) -> Result<LogicalPlan, PlanError> {
    let named = match &as_of.time {
        ast::Expr::Identifier(ident) => vec![ident.value.clone()],
        ast::Expr::CompoundIdentifier(idents) => idents.iter().map(|ident| ident.value.clone()).collect(),
        other => {
            let message =
                format!("`FOR SYSTEM_TIME AS OF` takes a time column of the join's left side, not `{other}`");
            return Err(SqlError::new(SqlErrorCode::Unsupported, message).at(dimension.position).into());
        }
    };
    let node = AsOf { input, dimension: Arc::new(dimension), time: AsOfTime::Named(named) };
    Ok(LogicalPlan::Extension(Extension { node: Arc::new(node) }))
}

/// Returns the `AsOf` node that replaces the `SELECT *` around one of `with_queries`, if that has this input.
fn with_query_as_of(
    input: &LogicalPlan,
    with_queries: &[HintedTable],
) -> Result<Option<LogicalPlan>, PlanError> {
    let LogicalPlan::SubqueryAlias(alias) = input else { return Ok(None) };
    let found = with_queries.iter().find(|query| query.placeholder == alias.alias.table());
    let Some(HintedTable { name, as_of: Some(as_of), .. }) = found else { return Ok(None) };
    let mut dimension = unversioned(name, as_of);
    if let Some(Versions { plan, keys, time }) = Versions::of(input) {
        dimension = Dimension { keys, time: Some(time), versions: Some(plan), ..dimension };
    }
    unresolved(input.clone(), dimension, as_of).map(Some)
}

/// Resolves the time column of every `AsOf` node. Fails if one is not the right side of a join.
pub fn resolve_times(plan: LogicalPlan, with_queries: &[HintedTable]) -> Result<LogicalPlan, PlanError> {
    let joined = plan.rewrite_plans_up(|node| match &node {
        LogicalPlan::Projection(projection) => {
            let as_of =
                with_query_as_of(&projection.input, with_queries).map_err(PlanError::into_datafusion)?;
            Ok(as_of.map_or(Transformed::no(node), Transformed::yes))
        }
        LogicalPlan::Join(join) => match as_of_below(&join.right) {
            Some(AsOf { time: AsOfTime::Named(named), dimension, .. }) => {
                let (named, dimension) = (named.clone(), Arc::clone(dimension));
                Ok(Transformed::yes(LogicalPlan::Join(resolve_join(join, &named, &dimension)?)))
            }
            _ => Ok(Transformed::no(node)),
        },
        _ => Ok(Transformed::no(node)),
    });
    let plan = joined?.data;
    let mut unjoined = None;
    let searched = plan.visit_plans(|node| {
        if let LogicalPlan::Extension(Extension { node }) = node
            && let Some(AsOf { time: AsOfTime::Named(_), dimension, .. }) = node.as_any().downcast_ref()
        {
            unjoined = Some(Arc::clone(dimension));
            return Ok(TreeNodeRecursion::Stop);
        }
        Ok(TreeNodeRecursion::Continue)
    });
    searched?;
    match unjoined {
        None => Ok(plan),
        Some(dimension) => Err(invalid(
            &dimension,
            format!(
                "`{}` uses `FOR SYSTEM_TIME AS OF`, which is only allowed on the right side of a join: `a \
                 JOIN t FOR SYSTEM_TIME AS OF a.time AS t ON ...`",
                dimension.name
            ),
        )),
    }
}

/// Returns the `AsOf` node at the top of the plan, looking through aliases.
fn as_of_below(plan: &LogicalPlan) -> Option<&AsOf> {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => as_of_below(&alias.input),
        LogicalPlan::Extension(Extension { node }) => node.as_any().downcast_ref(),
        _ => None,
    }
}

fn resolve_join(join: &Join, named: &[String], dimension: &Dimension) -> Result<Join> {
    let refuse = |message: String| Err(invalid(dimension, message).into_datafusion());
    if !matches!(join.join_type, JoinType::Inner | JoinType::Left) {
        return refuse(format!(
            "`{}` cannot be read `FOR SYSTEM_TIME AS OF` in a {} join: write `JOIN` or `LEFT JOIN`",
            dimension.name,
            join.join_type.to_string().to_uppercase()
        ));
    }
    let schema = join.left.schema();
    let Some(time) = column_named(named, &join.left) else {
        return refuse(format!(
            "`FOR SYSTEM_TIME AS OF {}` names no column of the left side of its join",
            named.join(".")
        ));
    };
    let position = schema.index_of_column(&time)?;
    if is_processing_time(&join.left, position) {
        let right = with_time(&join.right, &AsOfTime::Processing)?;
        return Ok(Join { right: Arc::new(right), ..join.clone() });
    }
    let (Some(begin), false) = (&dimension.time, dimension.keys.is_empty()) else {
        return refuse(format!(
            "`{}` has no versions: a table that is joined `FOR SYSTEM_TIME AS OF {}`, event time, needs a \
             `PRIMARY KEY (...) NOT ENFORCED` and a `WATERMARK FOR` the time at which a version begins, and \
             a view must keep the newest row of each key by `ROW_NUMBER() OVER (PARTITION BY ... ORDER BY \
             time DESC)`; to look up its current contents, use a column `AS PROCTIME()`",
            dimension.name,
            named.join(".")
        ));
    };
    let type_of =
        |schema: &datafusion::common::DFSchema, position: usize| schema.field(position).data_type().clone();
    let right = join.right.schema();
    let begin_at = right.index_of_column_by_name(None, begin);
    let Some(begin_at) = begin_at else { return refuse(format!("`{}` has no time column", dimension.name)) };
    let (left_type, right_type) = (type_of(schema, position), type_of(right, begin_at));
    if left_type != right_type || !matches!(left_type, DataType::Timestamp(TimeUnit::Millisecond, _)) {
        return refuse(format!(
            "`FOR SYSTEM_TIME AS OF {}` is {} and the versions of `{}` begin at `{begin}`, {}: both must be \
             TIMESTAMP(3), or both TIMESTAMP_LTZ(3)",
            named.join("."),
            type_name(&left_type),
            dimension.name,
            type_name(&right_type)
        ));
    }
    let at = versions::at(schema.qualified_field(position).into(), right.qualified_field(begin_at).into());
    let event = event_time(&join.right, begin, &dimension.keys)?;
    let right = with_time(&join.right, &event)?;
    let filter = Some(match join.filter.clone() {
        Some(filter) => filter.and(at),
        None => at,
    });
    Ok(Join { right: Arc::new(right), filter, ..join.clone() })
}

/// Resolves the versioned table's key and time columns against its own schema.
fn event_time(right: &LogicalPlan, begin: &str, keys: &[String]) -> Result<AsOfTime> {
    let Some(as_of) = as_of_below(right) else {
        return datafusion::common::internal_err!("the right side of a temporal join has no `AsOf` node");
    };
    let schema = as_of.input.schema();
    let own =
        |name: &String| -> Result<Column> { Ok(schema.qualified_field_with_unqualified_name(name)?.into()) };
    Ok(AsOfTime::Event { begin: own(&begin.to_owned())?, keys: keys.iter().map(own).collect::<Result<_>>()? })
}

fn with_time(right: &LogicalPlan, time: &AsOfTime) -> Result<LogicalPlan> {
    match right {
        LogicalPlan::SubqueryAlias(alias) => {
            let input = with_time(&alias.input, time)?;
            Ok(LogicalPlan::SubqueryAlias(SubqueryAlias::try_new(Arc::new(input), alias.alias.clone())?))
        }
        other => match as_of_below(other) {
            Some(as_of) => Ok(LogicalPlan::Extension(Extension {
                node: Arc::new(AsOf {
                    input: input_as_of(as_of, time)?,
                    time: time.clone(),
                    ..as_of.clone()
                }),
            })),
            None => Ok(other.clone()),
        },
    }
}

/// Returns the input for an `AsOf` node. A temporal join needs every version, so for event time a versioned
/// view loses its deduplication, and changelog normalization emits every intermediate update.
fn input_as_of(as_of: &AsOf, time: &AsOfTime) -> Result<LogicalPlan> {
    if !matches!(time, AsOfTime::Event { .. }) {
        return Ok(as_of.input.clone());
    }
    let input = as_of.dimension.versions.as_ref().unwrap_or(&as_of.input).clone();
    let each = input.transform_up(|plan| match &plan {
        LogicalPlan::Extension(Extension { node }) => {
            match node.as_any().downcast_ref::<ChangelogNormalizeNode>() {
                Some(upserts) => {
                    let node = Arc::new(ChangelogNormalizeNode { each: true, ..upserts.clone() });
                    Ok(Transformed::yes(LogicalPlan::Extension(Extension { node })))
                }
                None => Ok(Transformed::no(plan)),
            }
        }
        _ => Ok(Transformed::no(plan)),
    })?;
    Ok(each.data)
}

/// Resolves a possibly qualified column name against the plan's output.
fn column_named(named: &[String], plan: &LogicalPlan) -> Option<Column> {
    let (name, qualifier) = named.split_last()?;
    let relation = match qualifier {
        [] => {
            let found = plan.schema().qualified_field_with_unqualified_name(name).ok()?;
            return Some(found.into());
        }
        [table] => TableReference::bare(table.as_str()),
        [database, table] => TableReference::partial(database.as_str(), table.as_str()),
        [catalog, database, table] => {
            TableReference::full(catalog.as_str(), database.as_str(), table.as_str())
        }
        _ => return None,
    };
    let column = Column::new(Some(relation), name);
    plan.schema().has_column(&column).then_some(column)
}

/// Returns whether the output column at `position` traces back to `PROCTIME()`.
fn is_processing_time(plan: &LogicalPlan, position: usize) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => match unaliased(&projection.expr[position]) {
            Expr::ScalarFunction(call) => call.name() == PROCTIME,
            Expr::Column(column) => {
                let below = projection.input.schema().maybe_index_of_column(column);
                below.is_some_and(|below| is_processing_time(&projection.input, below))
            }
            _ => false,
        },
        LogicalPlan::Join(join) => match position.checked_sub(join.left.schema().fields().len()) {
            None => is_processing_time(&join.left, position),
            Some(right) => is_processing_time(&join.right, right),
        },
        LogicalPlan::Window(window) => {
            position < window.input.schema().fields().len() && is_processing_time(&window.input, position)
        }
        LogicalPlan::Union(union) => union.inputs.iter().all(|input| is_processing_time(input, position)),
        other => match &other.inputs()[..] {
            [input] if input.schema().fields().len() == other.schema().fields().len() => {
                is_processing_time(input, position)
            }
            _ => false,
        },
    }
}

fn invalid(dimension: &Dimension, message: String) -> PlanError {
    PlanError::new(SqlErrorCode::Invalid, message).at(dimension.position)
}
