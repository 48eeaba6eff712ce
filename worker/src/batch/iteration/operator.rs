//! The batch operator that starts the subtasks of an iteration, and passes their rows on.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    common::internal_err,
    error::{DataFusionError, Result},
    physical_plan::ExecutionPlanProperties as _,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use thalweg_graph::{Failure, FailureKind};
use thalweg_library::{Iteration, Subtask};
use tokio::{runtime::Handle, sync::mpsc};

use super::{
    peers::{PeerFailed, Peers},
    round_files::RoundFiles,
    runtime::{SubtaskRuntime, wait},
    task::IterationTask,
};
use crate::{
    batch::{
        node::{BatchOperator, Plan},
        run::{Batches, Run},
    },
    cpu_time,
    library::{LibraryServices, engine_error},
    panic,
};

/// Creates one subtask's instance of the algorithm, on that subtask's thread. It gets the node's inputs, of
/// which the subtask reads only the first, and the channel with which [`wait`] notices a cancellation.
pub type CreateIteration =
    Arc<dyn Fn(&[Plan], &Run, &mpsc::Sender<()>) -> Result<Box<dyn Iteration>> + Send + Sync>;

/// Runs an iteration. A consumer may open its partitions one after the other, so the first starts them all.
pub struct Iterate {
    name: String,
    arguments: Vec<usize>,
    schema: SchemaRef,
    create: CreateIteration,
    /// `None` before the start, and then the output of each partition that has not been opened.
    outputs: Mutex<Option<Vec<Option<Output>>>>,
    /// The first error of any subtask, other than [`PeerFailed`].
    cause: Arc<Mutex<Option<Arc<DataFusionError>>>>,
}

struct Output {
    rows: mpsc::Receiver<Result<RecordBatch>>,
    /// The subtasks are cancelled when all partitions have dropped this receiver.
    _wanted: Arc<mpsc::Receiver<()>>,
}

impl Iterate {
    /// Creates the operator. The algorithm reads the `arguments` of the input, and returns rows of `schema`.
    pub fn new(name: String, arguments: Vec<usize>, schema: SchemaRef, create: CreateIteration) -> Self {
        Self { name, arguments, schema, create, outputs: Mutex::default(), cause: Arc::default() }
    }

    fn start_all(&self, inputs: &[Plan], run: &Run) -> Result<Vec<Option<Output>>> {
        let config = run.context.session_config();
        let (Some(task), Some(services)) =
            (config.get_extension::<IterationTask>(), config.get_extension::<LibraryServices>())
        else {
            return internal_err!("`{}` is run outside of a task", self.name);
        };
        let descriptor = &task.descriptor;
        let (subtasks, parallelism): (Vec<_>, _) = match descriptor.feedback_edge() {
            Some(edge) => {
                let own =
                    (run.partition, descriptor.attempt.subtask.index as usize, Peers::of_edge(&task, edge)?);
                (vec![own], descriptor.parallelism as usize)
            }
            None => {
                let all = Peers::of_threads(run.peers).into_iter().enumerate();
                (all.map(|(index, peers)| (index, index, peers)).collect(), run.peers)
            }
        };
        let (wanted, is_wanted) = mpsc::channel(1);
        let (is_wanted, mut outputs) = (Arc::new(is_wanted), Vec::from_iter((0..run.peers).map(|_| None)));
        for (partition, index, peers) in subtasks {
            let (output, rows) = mpsc::channel(2);
            let mut run = run.clone();
            run.partition = partition;
            let runtime = SubtaskRuntime {
                handle: Handle::current(),
                input: share_of(&inputs[0], &run),
                arguments: self.arguments.clone(),
                peers: Arc::new(peers.into()),
                output,
                wanted: wanted.clone(),
                schema: Arc::clone(&self.schema),
                files: RoundFiles::of(descriptor, &services.connectors),
                counters: Arc::clone(&task.gates.counters),
                memory: [run.reserve(), run.reserve()],
                run,
            };
            self.spawn(runtime, inputs.to_vec(), index, parallelism);
            outputs[partition] = Some(Output { rows, _wanted: Arc::clone(&is_wanted) });
        }
        Ok(outputs)
    }

    fn spawn(&self, runtime: SubtaskRuntime, inputs: Vec<Plan>, index: usize, parallelism: usize) {
        let (create, cause, span) =
            (Arc::clone(&self.create), Arc::clone(&self.cause), tracing::Span::current());
        tokio::task::spawn_blocking(cpu_time::inherit(move || {
            let _entered = span.enter();
            let (handle, run, output) = (runtime.handle.clone(), runtime.run.clone(), runtime.output.clone());
            let (peers, wanted, _busy) = (Arc::clone(&runtime.peers), runtime.wanted.clone(), run.busy());
            let working = AssertUnwindSafe(|| {
                let mut subtask = Subtask::new(Box::new(runtime), index, parallelism);
                create(&inputs, &run, &wanted)?.run(&mut subtask).map_err(engine_error)?;
                drop(subtask);
                wait(&handle, &wanted, async { peers.lock().await.finish().await }).map_err(engine_error)
            });
            let result = catch_unwind(working).unwrap_or_else(|payload| {
                let failure = Failure::new(FailureKind::Panic, panic::message(payload.as_ref()));
                Err(DataFusionError::External(Box::new(failure)))
            });
            let Err(error) = result else { return };
            // The other subtasks fail when `peers` is dropped, and then find the cause.
            let is_peer_failure =
                matches!(&error, DataFusionError::External(inner) if inner.is::<PeerFailed>());
            let error = Arc::new(error);
            let error = if is_peer_failure {
                cause.lock().clone().unwrap_or(error)
            } else {
                Arc::clone(cause.lock().get_or_insert(error))
            };
            drop(peers);
            drop(output.blocking_send(Err(DataFusionError::Shared(error))));
        }));
    }
}

/// Reads the partitions of the input that belong to a subtask. They are read at once, because one may have to
/// advance before another can.
fn share_of(input: &Plan, run: &Run) -> Batches {
    let partitions = (run.partition..input.output_partitioning().partition_count()).step_by(run.peers);
    let (input, context) = (Arc::clone(input), Arc::clone(&run.context));
    let opened = partitions.map(move |partition| input.execute(partition, Arc::clone(&context)));
    stream::iter(opened).try_flatten_unordered(None).boxed()
}

impl BatchOperator for Iterate {
    fn name(&self) -> &'static str {
        "Iteration"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let mut outputs = self.outputs.lock();
        let outputs = match &mut *outputs {
            Some(outputs) => outputs,
            unstarted => unstarted.insert(self.start_all(inputs, &run)?),
        };
        let Some(output) = outputs[run.partition].take() else {
            return internal_err!("partition {} of `{}` is read twice", run.partition, self.name);
        };
        Ok(stream::unfold(output, |mut output| async move { Some((output.rows.recv().await?, output)) })
            .boxed())
    }
}
