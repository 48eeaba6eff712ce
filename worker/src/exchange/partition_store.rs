//! The registry of a worker's result partitions: queues of running producers and shuffle files of finished
//! ones.
//!
//! The consumer of a pipelined partition may arrive before its producer, and then waits with a timeout. A
//! partition is removed when consumers have taken all its queues, or when the JobManager releases it or tells
//! the worker to forget its job.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
pub use thalweg_graph::failure::chain;
use thalweg_graph::{
    Attempt, JobId,
    exchange::{ResultPartitionId, SubpartitionRange},
};
use tokio::sync::Notify;

use super::{
    fetch_failed::FetchFailed,
    frame::{FetchRequest, OpenRequest},
    shuffle_file::ShuffleFile,
    shuffle_reader::ShuffleReader,
    subpartition_queue::QueueReader,
};

/// How long a consumer waits for a producer that is being deployed.
const PRODUCER_WAIT: Duration = Duration::from_secs(30);

/// The result partitions that one worker holds.
pub struct PartitionStore {
    state: Mutex<State>,
    registered: Notify,
    producer_wait: Duration,
}

impl Default for PartitionStore {
    fn default() -> Self {
        Self::with_producer_wait(PRODUCER_WAIT)
    }
}

#[derive(Default)]
struct State {
    jobs: HashSet<JobId>,
    partitions: HashMap<ResultPartitionId, Stored>,
}

enum Stored {
    /// One queue per subpartition, set to `None` once a consumer has taken it.
    Pipelined {
        queues: Vec<Option<QueueReader>>,
        is_broadcast: bool,
    },
    Blocking {
        file: Arc<ShuffleFile>,
        is_broadcast: bool,
    },
    /// The producer failed with this message. A late consumer gets the error at once instead of timing out.
    Failed(String),
}

/// The error for registering a partition after its job was forgotten.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("job `{0}` has ended on this worker")]
pub struct JobEnded(pub JobId);

impl PartitionStore {
    /// Creates a store in which consumers wait up to `producer_wait` for their producer to register.
    pub fn with_producer_wait(producer_wait: Duration) -> Self {
        Self { state: Mutex::default(), registered: Notify::new(), producer_wait }
    }

    /// Allows the job's tasks to register partitions.
    pub fn open_job(&self, job: JobId) {
        self.state.lock().jobs.insert(job);
    }

    /// Drops the job's partitions and rejects new ones.
    pub fn forget_job(&self, job: JobId) {
        self.drop_where(|state| {
            state.jobs.remove(&job);
            state.take_where(|id| id.producer.job == job)
        });
    }

    /// Registers the queues of a starting producer. With `is_broadcast` set, all carry the same rows, so a
    /// consumer may take any free queue.
    pub fn register_queues(
        &self,
        id: ResultPartitionId,
        queues: Vec<QueueReader>,
        is_broadcast: bool,
    ) -> Result<(), JobEnded> {
        self.register(id, Stored::Pipelined { queues: queues.into_iter().map(Some).collect(), is_broadcast })
    }

    /// Registers the file of a finished producer. With `is_broadcast` set, all consumers read its single
    /// subpartition.
    pub fn register_file(
        &self,
        id: ResultPartitionId,
        file: ShuffleFile,
        is_broadcast: bool,
    ) -> Result<(), JobEnded> {
        self.register(id, Stored::Blocking { file: Arc::new(file), is_broadcast })
    }

    /// Marks a partition as failed. Consumers that have already taken a queue must be notified through its
    /// writer.
    pub fn give_up(&self, id: ResultPartitionId, why: String) -> Result<(), JobEnded> {
        self.register(id, Stored::Failed(why))
    }

    fn register(&self, id: ResultPartitionId, stored: Stored) -> Result<(), JobEnded> {
        let mut state = self.state.lock();
        if !state.jobs.contains(&id.producer.job) {
            return Err(JobEnded(id.producer.job));
        }
        let replaced = state.partitions.insert(id, stored);
        drop(state);
        drop(replaced);
        self.registered.notify_waiters();
        Ok(())
    }

    /// Drops a partition that no task needs any more.
    pub fn release(&self, id: ResultPartitionId) {
        self.drop_where(|state| state.partitions.remove(&id).into_iter().collect());
    }

    /// Drops all partitions of an attempt that did not finish.
    pub fn release_attempt(&self, producer: Attempt) {
        self.drop_where(|state| state.take_where(|id| id.producer == producer));
    }

    /// Drops the removed partitions after releasing the lock, because deleting files can be slow.
    fn drop_where(&self, take: impl FnOnce(&mut State) -> Vec<Stored>) {
        let taken = take(&mut self.state.lock());
        drop(taken);
    }

    /// Returns the finished blocking partitions, for a registration with the leader.
    pub fn files(&self) -> Vec<ResultPartitionId> {
        let state = self.state.lock();
        let is_file = |stored: &Stored| matches!(stored, Stored::Blocking { .. });
        state.partitions.iter().filter(|(_, stored)| is_file(stored)).map(|(id, _)| *id).collect()
    }

    /// Returns the number of partitions in the store.
    pub fn held(&self) -> usize {
        self.state.lock().partitions.len()
    }

    /// Returns a reader for the requested shuffle files. It does no I/O yet.
    pub fn fetch(&self, request: &FetchRequest) -> Result<ShuffleReader, FetchFailed> {
        let (state, mut reader) = (self.state.lock(), ShuffleReader::default());
        for &partition in &request.partitions {
            let Some(Stored::Blocking { file, is_broadcast }) = state.partitions.get(&partition) else {
                return Err(FetchFailed {
                    partition,
                    why: "this worker does not hold it (any more)".to_owned(),
                });
            };
            let range = if *is_broadcast { SubpartitionRange::single(0) } else { request.range };
            reader.add(partition, Arc::clone(file), range)?;
        }
        Ok(reader)
    }

    /// Takes the requested queue, and waits for its producer to register. The producer may have finished with
    /// rows still queued.
    pub async fn take(&self, request: &OpenRequest) -> Result<QueueReader, FetchFailed> {
        let failed = |why: String| FetchFailed { partition: request.partition, why };
        let wait = async {
            loop {
                let registered = self.registered.notified();
                tokio::pin!(registered);
                registered.as_mut().enable();
                if let Some(taken) = self.try_take(request) {
                    return taken;
                }
                registered.await;
            }
        };
        match tokio::time::timeout(self.producer_wait, wait).await {
            Ok(taken) => taken.map_err(failed),
            Err(_) => {
                Err(failed(format!("its task did not start within {} ms", self.producer_wait.as_millis())))
            }
        }
    }

    fn try_take(&self, request: &OpenRequest) -> Option<Result<QueueReader, String>> {
        let mut state = self.state.lock();
        let subpartition = request.subpartition as usize;
        match state.partitions.get_mut(&request.partition)? {
            Stored::Failed(why) => Some(Err(why.clone())),
            Stored::Blocking { .. } => Some(Err("it is not pipelined".to_owned())),
            Stored::Pipelined { queues, is_broadcast } => {
                let mut queue = queues.get_mut(subpartition).and_then(Option::take);
                if *is_broadcast && queue.is_none() {
                    queue = queues.iter_mut().find_map(Option::take);
                }
                if queues.iter().all(Option::is_none) {
                    state.partitions.remove(&request.partition);
                }
                let missing = || format!("its subpartition {subpartition} was read before or does not exist");
                Some(queue.ok_or_else(missing))
            }
        }
    }
}

impl State {
    fn take_where(&mut self, wanted: impl Fn(&ResultPartitionId) -> bool) -> Vec<Stored> {
        self.partitions.extract_if(|id, _| wanted(id)).map(|(_, stored)| stored).collect()
    }
}

#[cfg(test)]
mod tests {
    use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, UnboundedMemoryPool};
    use thalweg_graph::{EdgeId, SubtaskId, VertexId};

    use super::*;
    use crate::exchange::subpartition_queue::queue;

    const JOB: JobId = JobId(1);

    fn request(subpartition: u32) -> OpenRequest {
        let producer = Attempt { job: JOB, subtask: SubtaskId { vertex: VertexId(0), index: 0 }, number: 0 };
        OpenRequest {
            partition: ResultPartitionId { producer, edge: EdgeId(0) },
            subpartition,
            window_bytes: 1,
        }
    }

    fn queue_reader() -> QueueReader {
        let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        queue(1, &MemoryConsumer::new("test").register(&pool)).1
    }

    #[tokio::test]
    async fn a_consumer_may_come_before_its_producer_but_not_wait_for_ever() {
        let store = PartitionStore::with_producer_wait(Duration::from_millis(20));
        store.open_job(JOB);
        let request = request(0);
        let (taken, registered) = tokio::join!(store.take(&request), async {
            tokio::task::yield_now().await;
            store.register_queues(request.partition, vec![queue_reader()], false)
        });
        assert!(taken.is_ok() && registered.is_ok());
        assert_eq!(store.held(), 0, "a partition whose queues are all taken is not held");

        let failed = store.take(&request).await.err().unwrap();
        assert!(failed.to_string().contains("did not start within 20 ms"), "{failed}");
    }

    #[tokio::test]
    async fn consumed_or_forgotten_partitions_fail_at_once() {
        let store = PartitionStore::default();
        store.open_job(JOB);
        let first = request(0);
        store.register_queues(first.partition, vec![queue_reader(), queue_reader()], false).unwrap();
        assert!(store.take(&first).await.is_ok());
        assert!(store.take(&first).await.is_err());

        store.register_queues(first.partition, vec![queue_reader(), queue_reader()], true).unwrap();
        assert!(store.take(&first).await.is_ok());
        assert!(store.take(&first).await.is_ok(), "any copy of a broadcast will do");

        store.forget_job(JOB);
        assert_eq!(store.held(), 0);
        assert_eq!(store.register_queues(first.partition, vec![queue_reader()], false), Err(JobEnded(JOB)));
        let range = SubpartitionRange::single(0);
        assert!(
            store.fetch(&FetchRequest { partitions: vec![first.partition], range, window_bytes: 1 }).is_err()
        );
    }
}
