//! A hybrid hash join: it keeps as much of the build side in memory as fits, and joins the rest from disk.
//!
//! Where keys leave many candidates, or there are none, the build side is indexed by the ranges and the
//! alternatives in the join's filter too.

mod key_set;
mod key_bounds;
mod key_sets;
mod index;
mod spec;
mod disjuncts;
mod prefix_bound;
mod condition;
mod max_tree;
mod bounded_column;
mod condition_index;
mod pairs;
mod table;
mod spilled;
mod has_key;
mod key_filter;
mod runtime_filter;
mod received_keys;
mod build;
mod in_order;

use std::{any::Any, sync::Arc};

use datafusion::{
    common::{JoinSide, JoinType},
    error::{DataFusionError, Result},
    execution::async_try_stream,
    physical_plan::{
        ExecutionPlan as _, ExecutionPlanProperties as _,
        joins::{CrossJoinExec, HashJoinExec, NestedLoopJoinExec, PartitionMode},
    },
};
use futures::{
    FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;
use thalweg_plan::fallible::may_fail;

pub use self::received_keys::ReceivedKeys;
use self::{
    build::{Build, Side},
    condition::Alternative,
    key_filter::FilterTargets,
    runtime_filter::{Reporter, RuntimeFilter},
    spec::Join,
};
use super::{
    node::{BatchOperator, Plan, coalesced, open},
    run::{Batches, Run},
};

type BuildFuture = Shared<BoxFuture<'static, Result<Arc<Build>, Arc<DataFusionError>>>>;

/// Joins two inputs through an index of one.
pub struct HashJoin {
    join: Arc<Join>,
    /// Whether all partitions probe one build side. Otherwise each has its own.
    shares_build: bool,
    /// Whether the shared build side lasts for further runs of the plan.
    keeps_build: bool,
    keeps_order: bool,
    fetch: Option<usize>,
    filter: Option<Arc<RuntimeFilter>>,
    /// The shared build side, once for each partition that has not started. Its memory is thus freed with
    /// the last partition, and not with the plan.
    unclaimed: Mutex<Vec<BuildFuture>>,
}

impl HashJoin {
    /// Returns the operator and its inputs. `is_whole` says that all partitions run in this task.
    ///
    /// Returns `None` for `NOT IN` on nullable columns, where each row's result depends on all other keys.
    pub fn of(node: &HashJoinExec, is_whole: bool) -> Result<Option<(Self, Vec<Plan>)>> {
        let (build, mut probe) = (Arc::clone(node.left()), Arc::clone(node.right()));
        for (build_key, probe_key) in node.on() {
            if node.null_aware
                || build_key.data_type(&build.schema())? != probe_key.data_type(&probe.schema())?
            {
                return Ok(None);
            }
        }
        let join = Arc::new(Join::of(node));
        let shares_build = *node.partition_mode() == PartitionMode::CollectLeft;
        let keeps_order = node.maintains_input_order()[1] && probe.output_ordering().is_some();
        let mut filter = None;
        if is_whole && join.drops_unmatched_probe_rows() {
            let produced = node.dynamic_expressions_produced().pop();
            let scan_filter =
                produced.and_then(|filter| (filter as Arc<dyn Any + Send + Sync>).downcast().ok());
            let targets = FilterTargets::find(&probe, &join.probe_keys);
            if scan_filter.is_some() || targets.is_some() {
                let tables = build.output_partitioning().partition_count();
                let filter = filter.insert(RuntimeFilter::new(
                    &join,
                    probe.schema(),
                    scan_filter,
                    targets.as_ref(),
                    tables,
                ));
                probe =
                    targets.map_or(Ok(Arc::clone(&probe)), |targets| targets.insert(&probe, &filter.sets))?;
            }
        }
        let operator = Self {
            join,
            shares_build,
            keeps_build: false,
            keeps_order,
            fetch: node.fetch(),
            filter,
            unclaimed: Mutex::default(),
        };
        Ok(Some((operator, vec![build, probe])))
    }

    /// Returns the operator for a cross join or a nested loop join. If no index helps with the filter,
    /// DataFusion's loop is faster. But it has no short circuits, and cannot spill rows whose matches it tracks.
    pub fn without_keys(node: &Plan) -> Option<Self> {
        let join = match node.downcast_ref::<NestedLoopJoinExec>() {
            Some(join) => {
                Join::without_keys(join, *join.join_type(), join.filter(), join.projection().as_deref())
            }
            None => Join::without_keys(node.downcast_ref::<CrossJoinExec>()?, JoinType::Inner, None, None),
        };
        let applies =
            join.filter.as_ref().is_none_or(|filter| may_fail(filter.expression(), filter.schema()))
                || join.build_alone().is_some()
                || Alternative::of_filter(&join, usize::MAX).is_some();
        applies.then(|| Self {
            join: Arc::new(join),
            shares_build: true,
            keeps_build: false,
            keeps_order: false,
            fetch: None,
            filter: None,
            unclaimed: Mutex::default(),
        })
    }

    /// Returns an operator for a plan that is run many times, and its build and probe side. It reads the
    /// input on the `kept` side only once. Returns `None` if a run would leave its marks on that input's
    /// rows, or if the output must have an order.
    pub fn with_kept_build(node: &Plan, kept: JoinSide) -> Result<Option<(Self, Vec<Plan>)>> {
        let lowered = match node.downcast_ref::<HashJoinExec>() {
            Some(join) => Self::of(join, false)?,
            None => {
                Self::without_keys(node).map(|join| (join, node.children().into_iter().cloned().collect()))
            }
        };
        let Some((mut operator, mut inputs)) = lowered else { return Ok(None) };
        if kept == JoinSide::Right {
            operator.join = Arc::new(operator.join.swapped());
            inputs.reverse();
        }
        (operator.shares_build, operator.keeps_build, operator.keeps_order) = (true, true, false);
        let can_keep = operator.join.build_alone().is_none() && node.properties().output_ordering().is_none();
        Ok(can_keep.then_some((operator, inputs)))
    }

    fn build(&self, input: &Plan, probers: usize, run: Run) -> Result<BuildFuture> {
        let side = Side { batches: open(input, &run)?, schema: input.schema() };
        let reporter = self.filter.clone().map(Reporter);
        let reading = Build::read(Arc::clone(&self.join), side, probers, reporter, run);
        Ok(reading.map_ok(Arc::new).map_err(Arc::new).boxed().shared())
    }

    fn claim_shared_build(&self, input: &Plan, run: &Run) -> Result<BuildFuture> {
        let mut unclaimed = self.unclaimed.lock();
        let claimed = if self.keeps_build { unclaimed.last().cloned() } else { unclaimed.pop() };
        if let Some(building) = claimed {
            return Ok(building);
        }
        let mut alone = run.clone();
        (alone.partition, alone.peers) = (0, 1);
        let building = self.build(input, run.peers, alone)?;
        unclaimed.resize(if self.keeps_build { 1 } else { run.peers - 1 }, building.clone());
        Ok(building)
    }
}

impl BatchOperator for HashJoin {
    fn name(&self) -> &'static str {
        match (self.join.build_keys.is_empty(), &self.join.filter) {
            (false, _) => "HashJoin",
            (true, Some(_)) if Alternative::of_filter(&self.join, usize::MAX).is_none() => "NestedLoopJoin",
            (true, Some(_)) => "IndexJoin",
            (true, None) => "CrossJoin",
        }
    }

    fn details(&self) -> Vec<String> {
        let has_keys = !self.join.build_keys.is_empty();
        let may_index = has_keys && Alternative::of_filter(&self.join, usize::MAX).is_some();
        Vec::from_iter(may_index.then(|| "indexed if keys repeat".to_owned()))
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let building = match self.shares_build {
            true => self.claim_shared_build(&inputs[0], &run)?,
            false => self.build(&inputs[0], 1, run.clone())?,
        };
        let probe = Arc::clone(&inputs[1]);
        let (join, keeps_order, probing) = (Arc::clone(&self.join), self.keeps_order, run.clone());
        let joined = async_try_stream(move |mut output| async move {
            let build = building.await.map_err(DataFusionError::Shared)?;
            // Opening starts the tasks of some nodes, and their scans should find this join's keys published.
            let side = Side { batches: open(&probe, &probing)?, schema: probe.schema() };
            if !(keeps_order && build.has_spilled()) {
                return build.probe(&join, side, &probing, &mut output).await;
            }
            let mut ordered = in_order::probe(build, &join, side, probing);
            while let Some(batch) = ordered.try_next().await? {
                output.emit(batch).await;
            }
            Ok(())
        });
        Ok(coalesced(joined.boxed(), Arc::clone(&self.join.schema), self.fetch, &run))
    }
}
