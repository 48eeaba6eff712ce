//! Binding: resolves a parsed query against the catalogs and produces a logical plan.
//!
//! Table providers are created asynchronously, so all tables are resolved before DataFusion's planner runs:
//! `relations` collects the names, `tables` resolves them, and `context` serves them to the planner. Views
//! and computed columns are inlined. Most other modules rewrite Flink constructs that DataFusion lacks.

mod boundedness;
mod clauses;
mod columns;
mod copies;
mod context;
mod depth;
mod diagnose;
mod functions;
mod legacy_integers;
mod legacy_rows;
mod row_subqueries;
mod row_unions;
mod subqueries;
mod values;
mod call_names;
mod named_windows;
mod default_frames;
mod within_group;
mod group_by;
mod grouping_sets;
mod group_windows;
mod query_hints;
mod insert;
mod lateral;
mod decorrelate;
mod late_rows;
mod mark_joins;
mod match_recognize;
mod mutate;
mod check;
mod names;
mod set_order;
mod sort_aliases;
mod step_order;
mod table_counts;
mod typed_aliases;
mod partitions;
mod information_schema;
mod program;
mod public;
mod relations;
mod paths;
mod scopes;
mod set_operations;
mod statistics;
mod summary;
mod record_times;
mod stacked_views;
mod tables;
mod types;
mod unnest;
mod comma_joins;
mod long_unions;
mod nested;
mod versioned_view;
mod view_inputs;
mod as_of;
mod table_functions;
mod analyze;
mod recursion;
mod wide_select;
mod with_names;
mod constant;
mod snapshots;
mod merge_query;
mod row_changes;
mod procedure;
mod dialect;
mod inputs;
mod attempts;
pub(crate) mod flink_options;

use datafusion::{
    execution::SessionState,
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast},
    sql::planner::SqlToRel,
};
use sqlparser::ast;
use thalweg_graph::{RuntimeMode, SqlError, table::Column};
use thalweg_plan::{
    connect::Connectors,
    sql_type::{self, SqlType},
};

use crate::{catalog::Catalogs, error::PlanError, parser::command::Query};

pub(crate) use columns::validate_plain_table;
pub(crate) use decorrelate::PairwiseSubqueries;
pub(crate) use diagnose::{suggest_function, with_position};
pub(crate) use dialect::{exact_name, warn_of_default_meaning};
pub(crate) use information_schema::{INFORMATION_SCHEMA, information_schema_columns};
pub(crate) use inputs::inputs_of;
pub use insert::InsertInto;
pub(crate) use insert::static_partition;
pub use program::BoundOperator;
pub use public::locate;
pub(crate) use relations::references;
pub(crate) use stacked_views::ViewCache;
pub(crate) use table_functions::model_references;
pub(crate) use view_inputs::ViewInputs;

/// Turns parsed queries and inserts into logical plans.
#[derive(Debug, Clone, Copy)]
pub struct Binder<'a> {
    catalogs: &'a Catalogs,
    connectors: &'a dyn Connectors,
    state: &'a SessionState,
    /// Only streaming plans get watermarks and changelog normalization.
    mode: RuntimeMode,
    /// Number of enclosing views that are being expanded.
    view_depth: usize,
    /// The session's current database. Inside a view, `catalogs` has the view's.
    database: Option<&'a str>,
    name_scope: tables::NameScope<'a>,
    text_choices: attempts::Rule<'a>,
    widening: attempts::Rule<'a>,
}

impl<'a> Binder<'a> {
    /// Creates a binder for a top-level statement. `state` supplies DataFusion's functions and settings.
    pub fn new(
        catalogs: &'a Catalogs,
        connectors: &'a dyn Connectors,
        state: &'a SessionState,
        mode: RuntimeMode,
    ) -> Self {
        Self {
            catalogs,
            connectors,
            state,
            mode,
            view_depth: 0,
            database: catalogs.current_database.as_deref(),
            name_scope: Default::default(),
            text_choices: attempts::Rule::Undecided,
            widening: attempts::Rule::Undecided,
        }
    }

    async fn bind_query_once(
        &self,
        query: &Query,
        attempt: attempts::Attempt,
    ) -> Result<LogicalPlan, PlanError> {
        let mut ast = query.ast.clone();
        let is_legacy = self.has_legacy_plan();
        if is_legacy {
            legacy_integers::restore(&mut ast, &self.options());
        }
        typed_aliases::cast(&mut ast, &|| self.widens(true))?;
        paths::normalize(&mut ast, self.catalogs);
        with_names::separate(&mut ast);
        recursion::rewrite(&mut ast)?;
        self.apply_options(&mut ast)?;
        let mut functions = functions::UserFunctions::default();
        self.resolve_functions(&mut ast, &mut functions)?;
        within_group::rewrite(&mut ast, self.state)?;
        match_recognize::rewrite(&mut ast, self.state, &functions)?;
        let models = self.resolve_models(&mut ast)?;
        values::rewrite(&mut ast, &functions)?;
        unnest::normalize(&mut ast);
        comma_joins::expose_earlier_tables(&mut ast);
        subqueries::name_anonymous(&mut ast);
        names::name_columns(&mut ast);
        if !is_legacy {
            table_counts::rewrite_as_of(&mut ast)?;
        }
        if self.has_legacy_clauses() {
            group_by::drop_trailing_sets(&mut ast)?;
        } else {
            named_windows::expand(&mut ast)?;
        }
        group_by::expand(&mut ast, self.state, &functions, is_legacy)?;
        call_names::separate(&mut ast, self.state, &functions);
        let written_names = names::output_names(&ast);
        let relation_hints = query_hints::wrap_hinted_tables(&mut ast, &query.hints, self.mode)?;
        group_windows::rewrite(&mut ast, attempt.marks_windows, &|name| {
            !self.has_legacy_keys() && context::is_volatile(name, self.state, &functions)
        })?;
        let hinted = relations::extract_hinted(&mut ast, &query.hints)?;
        relations::check_lookup_hints(&query.hints.lookups, &hinted)?;
        let (with_queries, with_options): (Vec<_>, _) =
            hinted.into_iter().partition(|table| table.is_with_query);
        self.rewrite_query_syntax(&mut ast, attempt.has_row_column);
        set_order::resolve(&mut ast)?;
        let mut tables = self.table_sources(relations::references(&ast), with_options).await?;
        let hides_views = self.hide_views(query, &ast, &mut tables)?;
        let context = context::Context::new(self.state, tables, &functions, self.mode).with_models(models);
        let cte_names = relations::cte_names(&ast);
        let mut context = context.with_queries(cte_names.clone());
        if !is_legacy {
            context = context.with_shift_defaults(self.widens(false));
        }
        if self.mode == RuntimeMode::Batch {
            context = context.with_wide_subqueries();
        }
        let planner = SqlToRel::new_with_options(&context, context::parser_options());
        let suggest = |error| suggest_function(error, self.catalogs, &self.options());
        self.resolve_names(&mut ast, &planner, &functions, attempt.keeps_aggregates).map_err(suggest)?;
        let names = if written_names.is_empty() { names::output_names(&ast) } else { written_names };
        sort_aliases::hide(&mut ast)?;
        if !self.has_legacy_state() {
            comma_joins::pad_earlier_tables(&mut ast);
        }
        if !is_legacy {
            default_frames::write_out(&mut ast, self.mode);
            table_counts::rewrite(&mut ast)?;
        }
        let has_ordered_steps = !is_legacy && step_order::mark(&mut ast);
        let plan = self.plan_query(ast, &planner, &context).map_err(suggest)?;
        depth::check(&plan)?;
        let needs_views = hides_views && (has_ordered_steps || stacked_views::needs_whole_plan(&plan));
        let plan = if needs_views { stacked_views::restore(plan)? } else { plan };
        if !is_legacy && !cte_names.is_empty() {
            copies::check_correlated(&plan, &cte_names, self.mode)?;
        }
        let plan = match has_ordered_steps {
            true => step_order::apply(plan, attempt.is_result && self.unbounded(query)?.is_none())?,
            false => plan,
        };
        let plan = scopes::connect_outer_aggregates(plan)?;
        let plan = self.choose_clause_once(plan)?;
        self.refuse_unimplemented_options(query, &plan)?;
        let plan = crate::window::add_group_windows(plan, self.has_legacy_keys())?;
        let plan = self.rewrite_types(self.type_work_tables(plan)?)?;
        let plan = query_hints::insert_hint_nodes(plan, &relation_hints)?;
        let plan = self.analyze(as_of::resolve_times(plan, &with_queries)?)?;
        recursion::check(&plan)?;
        for hint in query.hints.joins.iter().filter(|_| self.mode == RuntimeMode::Streaming) {
            tracing::warn!(strategy = hint.strategy, tables = ?hint.tables, "ignoring the join hint: strategy hints apply only to batch jobs");
        }
        let plan = self.rewrite_subqueries(plan)?;
        let plan = self.declared().apply(plan, self.has_legacy_casts()?)?;
        let plan = match_recognize::lift(plan, &self.declared())?;
        let plan = names::rename_output(cast_to_sql_types(plan)?, &names)?;
        if hides_views && !needs_views { stacked_views::restore(plan) } else { Ok(plan) }
    }

    fn plan_query(
        &self,
        query: Box<ast::Query>,
        planner: &SqlToRel<'_, context::Context<'_>>,
        context: &context::Context<'_>,
    ) -> Result<LogicalPlan, PlanError> {
        if self.mode == RuntimeMode::Batch
            && let Some(plan) = wide_select::plan(&query, planner, context.table_width_max())
        {
            return Ok(plan);
        }
        Ok(planner.sql_statement_to_plan(ast::Statement::Query(query))?)
    }
}

/// Returns the plan's output columns with their SQL types.
pub fn output_columns(plan: &LogicalPlan) -> Result<Vec<Column>, SqlError> {
    sql_type::columns(plan.schema().as_arrow())
}

/// Casts unsigned output columns to signed types. Row numbers, for example, are unsigned in DataFusion and
/// `BIGINT` in Flink.
fn cast_to_sql_types(plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
    use arrow::datatypes::DataType::{self, UInt8, UInt16, UInt32, UInt64};
    let signed = |data_type: &DataType| match data_type {
        UInt8 => Some(DataType::Int16),
        UInt16 => Some(DataType::Int32),
        UInt32 | UInt64 => Some(DataType::Int64),
        _ => None,
    };
    if plan.schema().fields().iter().all(|field| signed(field.data_type()).is_none()) {
        return Ok(plan);
    }
    let exprs: Vec<Expr> = plan
        .schema()
        .iter()
        .map(|(qualifier, field)| {
            let column = Expr::Column((qualifier, field).into());
            match signed(field.data_type()) {
                Some(signed) => cast(column, signed).alias_qualified(qualifier.cloned(), field.name()),
                None => column,
            }
        })
        .collect();
    let projected = LogicalPlanBuilder::from(plan).project(exprs).and_then(LogicalPlanBuilder::build);
    projected.map_err(PlanError::from)
}

/// Refers to a column without parsing its name, which may contain dots or upper case.
fn column(name: &str) -> Expr {
    Expr::Column(datafusion::common::Column::new_unqualified(name))
}

/// Refers to each column of a schema.
fn columns_of(schema: &datafusion::common::DFSchema) -> impl Iterator<Item = Expr> + use<> {
    schema.columns().into_iter().map(Expr::Column)
}

/// Returns the SQL name of an Arrow type, for error messages.
fn type_name(data_type: &arrow::datatypes::DataType) -> String {
    SqlType::from_arrow(data_type).map_or_else(|_| data_type.to_string(), |sql_type| sql_type.to_string())
}
