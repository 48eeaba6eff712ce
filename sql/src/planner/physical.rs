//! Optimizes the plans of a batch job and makes them physical, with the operators of a program in their places.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use datafusion::{
    catalog::Session,
    common::{
        DataFusionError, Result, internal_err, plan_err,
        tree_node::{Transformed, TransformedResult as _},
    },
    execution::SessionState,
    logical_expr::{LogicalPlan, UserDefinedLogicalNode, physical_planning_context::PhysicalPlanningContext},
    physical_plan::ExecutionPlan,
    physical_planner::{DefaultPhysicalPlanner, ExtensionPlanner, PhysicalPlanner},
};
use thalweg_graph::{Options, RuntimeMode, VertexOutput, options};
use thalweg_plan::{
    bare_expr::unaliased,
    exec::InsertedRowsVertex,
    hinted::HintPlanner,
    match_recognize::{MatchRecognizeExec, MatchRecognizeNode},
    program::{Distribution, ProgramExec, ProgramNode, ProgramSpec},
    rules::estimated_rows,
    table_function::{
        Execution, Library, TableFunctionCall, TableFunctionExec, TableFunctionNode, TableFunctionSpec,
    },
    tree::LogicalTree as _,
    versions,
};

use super::{
    anti_joins, distinct_aggregates,
    fragmenter::Fragmenter,
    linear_sums, match_recognize, moving_aggregates, nested_pruning, percentiles, read_fields,
    recursion::{self, RecursionPlanner},
    shared_queries::SharedQueries,
    volatile_operands,
};
use crate::{
    bind::BoundOperator,
    passes::{self, WIDE_COLUMNS_MIN},
    window,
};

/// Plans the roots of one batch job.
pub(super) struct BatchPlanner {
    shared: SharedQueries,
    /// The operators that one plan reads, with their optimized inputs.
    inlined: BTreeMap<u32, ProgramNode>,
    /// The operators that several plans read. Each has its own vertex, so that the user's code runs once.
    vertices: BTreeMap<u32, InsertedRowsVertex>,
}

impl BatchPlanner {
    /// Starts a job whose plans scan the optimized queries `shared`.
    pub fn new(shared: SharedQueries) -> Self {
        Self { shared, inlined: BTreeMap::new(), vertices: BTreeMap::new() }
    }

    /// Plans an operator over its optimized `inputs`. The operators that it reads must have been added.
    pub async fn add_operator(
        &mut self,
        operator: &BoundOperator,
        inputs: Vec<LogicalPlan>,
        state: &SessionState,
        fragmenter: &mut Fragmenter,
    ) -> Result<()> {
        for input in &inputs {
            self.add_shared_queries(input, state, fragmenter).await?;
        }
        let inputs = inputs.into_iter().map(|plan| self.with_operators(plan)).collect::<Result<_>>()?;
        let (id, node) = (operator.node.definition.id, ProgramNode { inputs, ..operator.node.clone() });
        if operator.uses == 1 {
            self.inlined.insert(id, node);
            return Ok(());
        }
        let vertex =
            fragmenter.add_root(&self.physical(&node.into_plan(), state).await?, VertexOutput::Edges)?;
        self.vertices.insert(id, InsertedRowsVertex { sink: vertex, subtasks: fragmenter.subtasks(vertex) });
        Ok(())
    }

    /// Plans an optimized root.
    pub async fn plan(
        &self,
        plan: LogicalPlan,
        state: &SessionState,
        fragmenter: &mut Fragmenter,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.add_shared_queries(&plan, state, fragmenter).await?;
        self.physical(&self.with_operators(plan)?, state).await
    }

    /// Gives a vertex to each shared query that `reader` is the first to need.
    async fn add_shared_queries(
        &self,
        reader: &LogicalPlan,
        state: &SessionState,
        fragmenter: &mut Fragmenter,
    ) -> Result<()> {
        while let Some(at) = self.shared.next_unplanned(reader)? {
            let plan = self.physical(&self.with_operators(self.shared.plans[at].clone())?, state).await?;
            let vertex = fragmenter.add_root(&plan, VertexOutput::Edges)?;
            let output = InsertedRowsVertex { sink: vertex, subtasks: fragmenter.subtasks(vertex) };
            self.shared.set_output(at, output.scan(plan.schema(), estimated_rows(&plan)));
        }
        Ok(())
    }

    fn with_operators(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        if self.inlined.is_empty() {
            return Ok(plan);
        }
        let inlined = plan.rewrite_plans_up(|plan| {
            let node = ProgramNode::of(&plan).and_then(|node| self.inlined.get(&node.definition.id));
            Ok(node.map_or(Transformed::no(plan), |node| Transformed::yes(node.clone().into_plan())))
        });
        inlined.data()
    }

    async fn physical(&self, plan: &LogicalPlan, state: &SessionState) -> Result<Arc<dyn ExecutionPlan>> {
        let operators = Arc::new(OperatorPlanner(self.vertices.clone()));
        let extensions: Vec<Arc<dyn ExtensionPlanner + Send + Sync>> =
            vec![Arc::new(HintPlanner), operators, Arc::new(LibraryPlanner), Arc::new(RecursionPlanner)];
        let planner = DefaultPhysicalPlanner::with_extension_planners(extensions);
        planner.create_physical_plan(plan, state).await
    }
}

/// Optimizes a root, an input of an operator or a shared query.
pub(super) fn optimized(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    let plan = versions::lower(window::lower(moving_aggregates::lower(plan)?, state)?, state)?;
    let plan = optimize_with_aggregates(plan, state)?;
    recursion::lower(nested_pruning::prune(read_fields::push_into_scans(plan)?)?)
}

fn optimize(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    volatile_operands::lower(apply_rules(plan, state)?)
}

fn apply_rules(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    if recursion::find(&plan)?.is_none() {
        return passes::optimize(plan, state);
    }
    // As a join, a scalar subquery in a recursive term becomes one of its static inputs.
    let mut state = state.clone();
    state.config_mut().options_mut().optimizer.enable_physical_uncorrelated_scalar_subquery = false;
    passes::optimize(plan, &state)
}

fn optimize_with_aggregates(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    let given = state.config().get_extension::<Options>();
    if given.is_some_and(|given| given.get(&options::OPTIMIZER_ENABLED).is_ok_and(|is_enabled| !is_enabled)) {
        return optimize(plan, state);
    }
    let plan = linear_sums::lower(percentiles::lower(without_wide_identity(plan), state)?, state)?;
    let plan = anti_joins::lower(optimize(plan, state)?)?;
    distinct_aggregates::lower(plan, state)
}

/// Removes the projections at the root that change no column, as those of `INSERT ... SELECT *`. Each rule
/// would search the input for each of their columns.
fn without_wide_identity(mut plan: LogicalPlan) -> LogicalPlan {
    while let LogicalPlan::Projection(top) = &plan
        && top.expr.len() >= WIDE_COLUMNS_MIN
        && has_fixed_columns(&top.input)
        && top.schema.fields() == top.input.schema().fields()
        && top
            .expr
            .iter()
            .zip(top.input.schema().columns())
            .all(|(value, it)| unaliased(value).try_as_col() == Some(&it))
    {
        plan = LogicalPlan::clone(&top.input);
    }
    plan
}

fn has_fixed_columns(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Filter(filter) => has_fixed_columns(&filter.input),
        _ => matches!(
            plan,
            LogicalPlan::Projection(_) | LogicalPlan::TableScan(_) | LogicalPlan::SubqueryAlias(_)
        ),
    }
}

struct OperatorPlanner(BTreeMap<u32, InsertedRowsVertex>);

#[async_trait]
impl ExtensionPlanner for OperatorPlanner {
    async fn plan_extension(
        &self,
        _: &dyn PhysicalPlanner,
        node: &dyn UserDefinedLogicalNode,
        _: &[&LogicalPlan],
        inputs: &[Arc<dyn ExecutionPlan>],
        session: &dyn Session,
        _: &PhysicalPlanningContext,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        let Some(ProgramNode { definition, schema, .. }) = node.as_any().downcast_ref() else {
            return Ok(None);
        };
        let schema = Arc::clone(schema.inner());
        if let Some(vertex) = self.0.get(&definition.id) {
            return Ok(Some(vertex.scan(schema, None)));
        }
        let has_event_time = definition.input().is_some_and(|input| input.time.is_some());
        let spec = ProgramSpec { definition: definition.as_ref().clone(), is_batch: true, has_event_time };
        if let (Some(Distribution::Iteration), [edges]) =
            (definition.input().map(|it| it.distribution), inputs)
        {
            let call = Arc::new(TableFunctionCall { spec: pregel(&spec)?, arguments: vec![0] });
            let parallelism = Some(session.config().target_partitions());
            return Ok(Some(Arc::new(TableFunctionExec::new(call, Arc::clone(edges), parallelism, schema))));
        }
        Ok(Some(Arc::new(ProgramExec::try_new(Arc::new(spec), inputs.to_vec(), schema)?)))
    }
}

/// Describes an operator that iterates as a table function, which gets a vertex of its own.
fn pregel(operator: &ProgramSpec) -> Result<TableFunctionSpec> {
    Ok(TableFunctionSpec {
        library: Library::Programs,
        name: "Pregel".to_owned(),
        description: operator.definition.name.clone(),
        parameters: serde_json::to_string(operator)
            .map_err(|error| DataFusionError::External(error.into()))?,
        execution: Execution::Iteration,
    })
}

struct LibraryPlanner;

#[async_trait]
impl ExtensionPlanner for LibraryPlanner {
    async fn plan_extension(
        &self,
        _: &dyn PhysicalPlanner,
        node: &dyn UserDefinedLogicalNode,
        _: &[&LogicalPlan],
        inputs: &[Arc<dyn ExecutionPlan>],
        session: &dyn Session,
        _: &PhysicalPlanningContext,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        if let (Some(matches), [input]) = (node.as_any().downcast_ref::<MatchRecognizeNode>(), inputs) {
            let Some(state) = session.as_any().downcast_ref() else {
                return internal_err!("the session has no state");
            };
            let spec = Arc::new(match_recognize::spec_of(matches, state, RuntimeMode::Batch)?);
            return Ok(Some(Arc::new(MatchRecognizeExec::new(
                spec,
                Arc::clone(input),
                Arc::clone(matches.schema.inner()),
            ))));
        }
        let (Some(function), [input]) = (node.as_any().downcast_ref::<TableFunctionNode>(), inputs) else {
            return Ok(None);
        };
        let parallelism = match function.spec.execution {
            Execution::Iteration => Some(session.config().target_partitions()),
            Execution::PerRow => None,
            Execution::Stateful { .. } => {
                return plan_err!(
                    "`{}` needs `execution.runtime-mode` set to `STREAMING`",
                    function.spec.name
                );
            }
        };
        let (call, schema) = (Arc::new(function.call()?), Arc::clone(function.schema.inner()));
        Ok(Some(Arc::new(TableFunctionExec::new(call, Arc::clone(input), parallelism, schema))))
    }
}
