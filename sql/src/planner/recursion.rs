//! Makes an optimized recursive query physical. The static inputs of the recursive term become inputs of the
//! node, and the rest of the term is planned by itself, for one partition.

use std::{cmp::Ordering, fmt, sync::Arc};

use async_trait::async_trait;
use datafusion::{
    catalog::Session,
    common::{
        DFSchema, DFSchemaRef, DataFusionError, Result,
        tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    },
    logical_expr::{
        Expr, Extension, LogicalPlan, LogicalPlanBuilder, RecursiveQuery, UserDefinedLogicalNode,
        UserDefinedLogicalNodeCore, physical_planning_context::PhysicalPlanningContext,
    },
    physical_plan::ExecutionPlan,
    physical_planner::{ExtensionPlanner, PhysicalPlanner},
};
use thalweg_graph::{Options, options};
use thalweg_plan::{
    exec::{codec, term_input},
    recursion::{RecursionExec, RecursionSpec, WORK_TABLE, is_work_table, reads_work_table},
    session_config::planning_state,
    target::Target,
    tree::{LogicalTree as _, Tree as _},
};

/// Returns the name of a recursive query in the plan, if it has one.
pub(super) fn find(plan: &LogicalPlan) -> Result<Option<String>> {
    let mut name = None;
    plan.visit_plans(|node| {
        let LogicalPlan::RecursiveQuery(query) = node else { return Ok(TreeNodeRecursion::Continue) };
        name = Some(query.name.clone());
        Ok(TreeNodeRecursion::Stop)
    })?;
    Ok(name)
}

/// Replaces each recursive query with a node for [`RecursionPlanner`]. No optimizer rule may follow.
pub(super) fn lower(plan: LogicalPlan) -> Result<LogicalPlan> {
    let lowered = plan.rewrite_plans_up(|node| {
        let LogicalPlan::RecursiveQuery(query) = node else { return Ok(Transformed::no(node)) };
        let RecursiveQuery { name, static_term, recursive_term, is_distinct, schema } = query;
        let mut inputs = vec![Arc::unwrap_or_clone(static_term)];
        let term = extract_inputs(Arc::unwrap_or_clone(recursive_term), &name, &mut inputs)?;
        let role = Role::Recursion { name, is_distinct, term: Box::new(term) };
        Ok(Transformed::yes(Lowered::plan(role, inputs, schema)))
    });
    lowered.data()
}

/// Moves the largest parts of the term that do not read the work table to `inputs`.
fn extract_inputs(plan: LogicalPlan, name: &str, inputs: &mut Vec<LogicalPlan>) -> Result<LogicalPlan> {
    match &plan {
        LogicalPlan::TableScan(scan) if is_work_table(&plan, name) => {
            let schema = DFSchema::try_from_qualified_schema(scan.table_name.clone(), &scan.source.schema())?;
            let rows = Lowered::plan(Role::TermInput(WORK_TABLE), Vec::new(), Arc::new(schema));
            let columns = scan.projected_schema.columns().into_iter().map(Expr::Column);
            LogicalPlanBuilder::from(rows).project(columns)?.build()
        }
        _ if reads_work_table(&plan, name) => {
            plan.map_children(|input| extract_inputs(input, name, inputs).map(Transformed::yes)).data()
        }
        _ => {
            let leaf = Lowered::plan(Role::TermInput(inputs.len()), Vec::new(), Arc::clone(plan.schema()));
            inputs.push(plan);
            Ok(leaf)
        }
    }
}

/// Plans the nodes that [`lower`] creates.
pub(super) struct RecursionPlanner;

#[async_trait]
impl ExtensionPlanner for RecursionPlanner {
    async fn plan_extension(
        &self,
        planner: &dyn PhysicalPlanner,
        node: &dyn UserDefinedLogicalNode,
        _: &[&LogicalPlan],
        inputs: &[Arc<dyn ExecutionPlan>],
        session: &dyn Session,
        _: &PhysicalPlanningContext,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        let Some(Lowered { role, schema, .. }) = node.as_any().downcast_ref() else { return Ok(None) };
        let (name, is_distinct, term) = match role {
            Role::TermInput(index) => return Ok(Some(term_input(*index, schema.as_arrow()))),
            Role::Recursion { name, is_distinct, term } => (name.clone(), *is_distinct, term),
        };
        let given = session.config().get_extension::<Options>().unwrap_or_default();
        let limit = |key| given.get(key).map_err(|error| DataFusionError::External(Box::new(error)));
        let (rounds_max, rows_max) =
            (limit(&options::RECURSION_MAX_ROUNDS)?, limit(&options::RECURSION_MAX_ROWS)?);
        // A plan for a cluster has no runtime filters, which would keep the keys of an earlier round.
        let one_subtask = Target::Cluster { parallelism: 1, max_slots: 1 };
        // A trait object, because rustc takes seconds to prove here that a `SessionState` is `Send`.
        let state: Box<dyn Session> =
            Box::new(planning_state(&given, Arc::clone(session.runtime_env()), one_subtask));
        let term = codec::encode(&planner.create_physical_plan(term, state.as_ref()).await?)?.to_vec();
        let spec = Arc::new(RecursionSpec { name, is_distinct, term, rounds_max, rows_max });
        let parallelism = Some(session.config().target_partitions());
        Ok(Some(Arc::new(RecursionExec::try_new(spec, inputs.to_vec(), parallelism, schema.as_arrow())?)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Lowered {
    role: Role,
    inputs: Vec<LogicalPlan>,
    schema: DFSchemaRef,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
enum Role {
    Recursion { name: String, is_distinct: bool, term: Box<LogicalPlan> },
    TermInput(usize),
}

impl Lowered {
    fn plan(role: Role, inputs: Vec<LogicalPlan>, schema: DFSchemaRef) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(Self { role, inputs, schema }) })
    }
}

impl PartialOrd for Lowered {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (&self.role, &self.inputs).partial_cmp(&(&other.role, &other.inputs))
    }
}

impl UserDefinedLogicalNodeCore for Lowered {
    fn name(&self) -> &str {
        "Recursion"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        self.inputs.iter().collect()
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Recursion")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { role: self.role.clone(), inputs, schema: Arc::clone(&self.schema) })
    }
}
