//! The `ContextProvider` for DataFusion's SQL planner. It serves tables that were resolved in advance,
//! users' functions, and only those session functions that also exist in Flink.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use arrow::datatypes::DataType;
use datafusion::{
    common::{Result, TableReference, config::ConfigOptions},
    execution::SessionState,
    functions_nested::planner::NestedFunctionPlanner,
    logical_expr::{
        AggregateUDF, HigherOrderUDF, ScalarUDF, TableSource, Volatility, WindowUDF,
        planner::{
            ContextProvider, ExprPlanner, PlannedRelation, RelationPlanner, RelationPlannerContext,
            RelationPlanning, TypePlanner,
        },
    },
    sql::planner::{NullOrdering, ParserOptions},
};
use sqlparser::ast::TableFactor;
use thalweg_graph::{Options, RuntimeMode, options::LEGACY_STATE, sql_error::SqlErrorCode};
use thalweg_plan::{
    functions::{
        collection::{by_position, legacy_map_union, with_limited_type},
        is_callable,
        user::{ExternalFunction, OF_ARRAYS},
        window::ShiftDefaults,
    },
    rules::remove_false_keys,
};

use super::{
    copies::WithQueries,
    decorrelate::outer_references::mark_lateral,
    functions::UserFunctions,
    match_recognize::MatchPlanner,
    recursion::RecursionPlanner,
    relations::to_name,
    table_functions::{ModelFunctions, TableFunctions},
    types::FlinkTypes,
    unnest::UnnestPlanner,
    wide_select::WideSubqueries,
};
use crate::error::PlanError;

/// The result of resolving a table name. An error is reported only if the planner requests the name, which it
/// does not do for names defined by a `WITH` clause.
pub type ResolvedTable = std::result::Result<Arc<dyn TableSource>, PlanError>;

/// The tables and functions that are visible while one query is planned.
pub struct Context<'a> {
    state: &'a SessionState,
    tables: HashMap<TableReference, ResolvedTable>,
    functions: &'a UserFunctions,
    has_legacy_state: bool,
    expr_planners: Vec<Arc<dyn ExprPlanner>>,
    relation_planners: Vec<Arc<dyn RelationPlanner>>,
}

impl<'a> Context<'a> {
    /// Creates a context from tables that are already resolved.
    pub fn new(
        state: &'a SessionState,
        tables: HashMap<TableReference, ResolvedTable>,
        functions: &'a UserFunctions,
        mode: RuntimeMode,
    ) -> Self {
        let options = state.config().get_extension::<Options>().unwrap_or_default();
        let has_legacy_state = options.get(&LEGACY_STATE).unwrap_or_default();
        let mut expr_planners = state.expr_planners().to_vec();
        let relation_planners: Vec<Arc<dyn RelationPlanner>> = vec![
            Arc::new(TableFunctions { mode }),
            Arc::new(MatchPlanner),
            Arc::new(UnnestPlanner),
            Arc::new(RecursionPlanner),
        ];
        if has_legacy_state {
            // That state holds the element types that DataFusion gives `ARRAY[...]` and `MAP[...]`.
            expr_planners.insert(0, Arc::new(NestedFunctionPlanner));
        }
        Self { state, tables, functions, has_legacy_state, expr_planners, relation_planners }
    }

    /// Returns the number of columns of the widest table or view.
    pub fn table_width_max(&self) -> usize {
        self.tables.values().flatten().map(|table| table.schema().fields().len()).max().unwrap_or(0)
    }

    /// Lets the default of `LAG` and `LEAD` widen their type.
    pub fn with_shift_defaults(mut self, reads_computed: bool) -> Self {
        self.expr_planners.insert(0, Arc::new(ShiftDefaults { reads_computed }));
        self
    }

    /// Adds the planner that corrects keys. `with_names` are the names of the statement's `WITH` queries.
    pub fn with_queries(mut self, with_names: Vec<String>) -> Self {
        if !self.has_legacy_state {
            self.relation_planners.push(Arc::new(KeyCorrector { with_names, ..KeyCorrector::default() }));
        }
        self
    }

    /// Adds the planner of long select lists in `FROM`. It must follow the one that corrects keys.
    pub fn with_wide_subqueries(mut self) -> Self {
        let planner =
            WideSubqueries { table_width: self.table_width_max(), has_failed: AtomicBool::new(false) };
        self.relation_planners.push(Arc::new(planner));
        self
    }

    /// Adds the planner for the query's calls of models.
    pub fn with_models(mut self, models: ModelFunctions) -> Self {
        self.relation_planners.insert(0, Arc::new(models));
        self
    }
}

/// Removes false keys from each relation in `FROM`. The planner adds all that a key determines to `GROUP BY`,
/// so the optimizer would be too late. It also marks the readers of `WITH` queries.
#[derive(Debug, Default)]
struct KeyCorrector {
    /// Whether the next call is for the relation that was just handed back to the planner.
    is_delegating: AtomicBool,
    with_names: Vec<String>,
    with_queries: WithQueries,
}

impl RelationPlanner for KeyCorrector {
    fn plan_relation(
        &self,
        mut relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if self.is_delegating.fetch_not(Ordering::Relaxed) {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        }
        let (plan, alias) = if let TableFactor::Table { name, alias, args: None, .. } = &mut relation
            && matches!(&to_name(name).parts[..], [only] if self.with_names.contains(only))
        {
            let alias = alias.take();
            (self.with_queries.mark(context.plan(relation)?)?, alias)
        } else if matches!(relation, TableFactor::Derived { lateral: true, .. }) {
            (mark_lateral(context.plan(relation)?)?, None)
        } else {
            (context.plan(relation)?, None)
        };
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(remove_false_keys(plan)?.data, alias))))
    }
}

/// Returns planner options that match Flink: identifiers keep their case, `1.5` is a decimal, and NULL sorts
/// as the smallest value.
pub fn parser_options() -> ParserOptions {
    ParserOptions::new()
        .with_enable_ident_normalization(false)
        .with_parse_float_as_decimal(true)
        .with_collect_spans(true)
        .with_default_null_ordering(NullOrdering::NullsMin)
}

/// Looks up a function, hiding DataFusion functions that Flink lacks.
fn callable<T>(functions: &HashMap<String, Arc<T>>, name: &str) -> Option<Arc<T>> {
    is_callable(name).then(|| functions.get(&name.to_lowercase()).cloned()).flatten()
}

/// Returns whether `name` is a scalar function such as `RAND`.
pub fn is_volatile(name: &str, state: &SessionState, functions: &UserFunctions) -> bool {
    let function = functions.scalar.get(name).cloned().or_else(|| callable(state.scalar_functions(), name));
    function.is_some_and(|function| function.signature().volatility == Volatility::Volatile)
}

impl ContextProvider for Context<'_> {
    fn get_table_source(&self, name: TableReference) -> Result<Arc<dyn TableSource>> {
        match self.tables.get(&name) {
            Some(Ok(source)) => Ok(Arc::clone(source)),
            Some(Err(error)) => Err(error.clone().into_datafusion()),
            None => {
                let message = format!("table or view `{name}` does not exist");
                Err(PlanError::new(SqlErrorCode::Invalid, message).about(name.to_string()).into_datafusion())
            }
        }
    }

    fn get_expr_planners(&self) -> &[Arc<dyn ExprPlanner>] {
        &self.expr_planners
    }

    fn get_relation_planners(&self) -> &[Arc<dyn RelationPlanner>] {
        &self.relation_planners
    }

    fn get_type_planner(&self) -> Option<Arc<dyn TypePlanner>> {
        Some(Arc::new(FlinkTypes))
    }

    fn get_function_meta(&self, name: &str) -> Option<Arc<ScalarUDF>> {
        if let Some(function) = self.functions.scalar.get(name) {
            return Some(Arc::clone(function));
        }
        if let Some(function) =
            name.strip_suffix(OF_ARRAYS).and_then(|name| self.functions.aggregate.get(name))
        {
            return ExternalFunction::of_aggregate(function).map(ExternalFunction::of_arrays);
        }
        if self.has_legacy_state && name.eq_ignore_ascii_case("map_union") {
            return Some(legacy_map_union().into_udf());
        }
        callable(self.state.scalar_functions(), name).map(by_position).map(with_limited_type)
    }

    fn get_higher_order_meta(&self, name: &str) -> Option<Arc<HigherOrderUDF>> {
        callable(self.state.higher_order_functions(), name)
    }

    fn get_aggregate_meta(&self, name: &str) -> Option<Arc<AggregateUDF>> {
        self.functions
            .aggregate
            .get(name)
            .cloned()
            .or_else(|| callable(self.state.aggregate_functions(), name))
    }

    fn get_window_meta(&self, name: &str) -> Option<Arc<WindowUDF>> {
        callable(self.state.window_functions(), name)
    }

    fn get_variable_type(&self, _variable_names: &[String]) -> Option<DataType> {
        None
    }

    fn options(&self) -> &ConfigOptions {
        self.state.config_options()
    }

    fn udf_names(&self) -> Vec<String> {
        self.state.scalar_functions().keys().cloned().collect()
    }

    fn higher_order_function_names(&self) -> Vec<String> {
        self.state.higher_order_functions().keys().cloned().collect()
    }

    fn udaf_names(&self) -> Vec<String> {
        self.state.aggregate_functions().keys().cloned().collect()
    }

    fn udwf_names(&self) -> Vec<String> {
        self.state.window_functions().keys().cloned().collect()
    }
}
