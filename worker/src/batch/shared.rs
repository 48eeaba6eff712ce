//! Computes a subplan once for all its copies in a plan, and keeps its rows until the task ends.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use datafusion::{
    common::{
        runtime::SpawnedTask,
        tree_node::{Transformed, TransformedResult as _},
    },
    error::{DataFusionError, Result},
    physical_plan::ExecutionPlanProperties as _,
};
use futures::{
    FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _,
    future::{self, BoxFuture},
    stream,
};
use thalweg_plan::{exec::SharedExec, tree::Tree as _};

use super::{
    held::BufferedBatches,
    node::{BatchOperator, OperatorExec, Plan, open},
    run::{Batches, Run},
    spill_file::{SpillFile, Spilled},
};

/// Kept rows stay for long, so they may take only this fraction of what an operator may.
const MEMORY_DIVISOR: usize = 4;

/// Replaces each [`SharedExec`] in a plan that is otherwise ready to run. The first of each id keeps its input
/// as a child, so that its metrics count once.
pub fn lower_shared(plan: Plan) -> Result<Plan> {
    let mut known: HashMap<u32, Shared> = HashMap::new();
    plan.transform_up(|node| {
        let Some(SharedExec { id, input }) = node.downcast_ref() else { return Ok(Transformed::no(node)) };
        let children = if known.contains_key(id) { Vec::new() } else { vec![Arc::clone(input)] };
        let shared = known.entry(*id).or_insert_with(|| Shared {
            input: Arc::clone(input),
            partitions: (0..input.output_partitioning().partition_count()).map(|_| OnceLock::new()).collect(),
        });
        let lowered = OperatorExec::plan(shared.clone(), children, &node);
        OperatorExec::note_replaced(&lowered, node);
        Ok(Transformed::yes(lowered))
    })
    .data()
}

#[derive(Clone)]
struct Shared {
    input: Plan,
    partitions: Arc<[OnceLock<Computing>]>,
}

type Computing = future::Shared<BoxFuture<'static, Result<Arc<CachedRows>, Arc<DataFusionError>>>>;

/// The rows of one partition.
enum CachedRows {
    InMemory(BufferedBatches),
    OnDisk(Spilled),
}

impl BatchOperator for Shared {
    fn name(&self) -> &'static str {
        "Shared"
    }

    fn start(&self, _: &[Plan], run: Run) -> Result<Batches> {
        let kept = self.partitions[run.partition].get_or_init(|| compute(Arc::clone(&self.input), run));
        Ok(kept
            .clone()
            .map_ok(|kept| kept.read())
            .map_err(DataFusionError::Shared)
            .try_flatten_stream()
            .boxed())
    }
}

fn compute(input: Plan, run: Run) -> Computing {
    // In a task of its own it goes on when a reader stops. Other partitions may be waiting for this one.
    let computed = async move {
        let ended = SpawnedTask::spawn(CachedRows::of(input, run)).join_unwind().await;
        ended.map_err(|error| DataFusionError::ExecutionJoin(Box::new(error)))?
    };
    computed.map_ok(Arc::new).map_err(Arc::new).boxed().shared()
}

impl CachedRows {
    async fn of(input: Plan, run: Run) -> Result<Self> {
        let (mut batches, mut held) = (open(&input, &run)?, BufferedBatches::new(input.schema(), 0, &run));
        while run.may_keep(held.bytes() * MEMORY_DIVISOR) {
            let Some(batch) = batches.try_next().await? else { return Ok(Self::InMemory(held)) };
            held.push(&batch)?;
        }
        let mut spilled = Spilled::new(&SpillFile::create(input.schema(), &run)?);
        let mut batches = held.into_stream().chain(batches);
        while let Some(batch) = batches.try_next().await? {
            spilled.append(&batch)?;
        }
        Ok(Self::OnDisk(spilled))
    }

    fn read(&self) -> Batches {
        match self {
            Self::InMemory(held) => stream::iter(held.batches().to_vec()).map(Ok).boxed(),
            Self::OnDisk(spilled) => spilled.read(),
        }
    }
}
