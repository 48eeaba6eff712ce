//! Tests a blocking exchange with thousands of subpartitions and a stream's row credit, within a worker and
//! between two.

use std::{fs, ops::Range, pin::pin, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, Int64Array, RecordBatch},
    datatypes::Int64Type,
};
use datafusion::{
    error::Result,
    execution::{
        TaskContext,
        memory_pool::{MemoryPool, UnboundedMemoryPool},
    },
    physical_expr::expressions::col,
};
use futures::{TryStreamExt as _, poll};
use tempfile::TempDir;
use thalweg_graph::{
    Attempt, EdgeId, JobId, SubtaskId, VertexId, WorkerId,
    exchange::{
        ExchangeKind, InputGate, Partitioning, ResultPartitionDescriptor, ResultPartitionId,
        ResultPartitionLocation, SubpartitionRange,
    },
};
use thalweg_plan::exec::{Channel, OpenExchange as _, codec};
use thalweg_rpc::Security;
use tokio::{net::TcpListener, runtime::Handle};

use super::{
    Exchange, data_client::DataClient, data_server::DataServer, fetch_failed::FetchFailed,
    input_gate::InputGates, partition_store::PartitionStore, reservation, result_partition::ResultPartition,
    shuffle_input,
};

const JOB: JobId = JobId(1);
const EDGE: EdgeId = EdgeId(0);
const SUBPARTITIONS: u32 = 2000;
const BUFFER_BYTES: usize = 256 << 10;

/// A worker with shuffle files, and another that can read them.
struct Shuffle {
    workers: [Arc<Exchange>; 2],
    pool: Arc<dyn MemoryPool>,
    address: String,
    producers: Vec<ResultPartitionLocation>,
    _server: DataServer,
    folder: TempDir,
}

impl Shuffle {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        let workers = ["holder", "other"].map(|name| {
            Arc::new(Exchange {
                worker: WorkerId(name.to_owned()),
                store: Arc::new(PartitionStore::default()),
                client: DataClient::new(Handle::current(), reservation(&pool), Security::default()),
                shuffle_dirs: vec![folder.path().to_owned()],
                memory: reservation(&pool),
                queued_bytes: BUFFER_BYTES,
            })
        });
        let store = Arc::clone(&workers[0].store);
        store.open_job(JOB);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let _server = DataServer::start(listener, store, Handle::current(), Security::default());
        Self { workers, pool, address, producers: Vec::new(), _server, folder }
    }

    /// Runs one more producer, and returns the sizes of its subpartitions.
    async fn produce(&mut self, batches: impl IntoIterator<Item = RecordBatch>) -> Vec<u64> {
        let subtask = SubtaskId { vertex: VertexId(0), index: self.producers.len() as u32 };
        let id = ResultPartitionId { producer: Attempt { job: JOB, subtask, number: 0 }, edge: EDGE };
        let schema = batch(0..0, None).schema();
        let expressions = vec![codec::encode_expr(&col("key", &schema).unwrap()).unwrap()];
        let partitioning = Partitioning::Hash { expressions, display: String::new() };
        let output = ResultPartitionDescriptor {
            id,
            partitioning,
            kind: ExchangeKind::Blocking,
            subpartitions: SUBPARTITIONS,
        };
        let output =
            Arc::new(ResultPartition::create(&output, &schema, &self.workers[0], &Arc::default()).unwrap());
        let mut writer = output.writer(&TaskContext::default()).unwrap();
        for batch in batches {
            writer.write(batch).await.unwrap();
            assert!(self.pool.reserved() <= BUFFER_BYTES);
        }
        writer.flush().await.unwrap();
        drop(writer);
        let (worker, data_address) = (self.workers[0].worker.clone(), self.address.clone());
        self.producers.push(ResultPartitionLocation { id, worker, data_address });
        Arc::into_inner(output).unwrap().finish().unwrap()
    }

    fn gate(&self, range: SubpartitionRange) -> InputGate {
        let (kind, producers) = (ExchangeKind::Blocking, self.producers.iter().cloned().collect());
        InputGate { edge: EDGE, kind, subpartitions: vec![range], producers, edge_bytes: None }
    }

    async fn consume(&self, worker: usize, range: SubpartitionRange) -> Result<Vec<RecordBatch>> {
        let exchange = Arc::clone(&self.workers[worker]);
        let gates = InputGates {
            gates: vec![self.gate(range)],
            exchange,
            counters: Arc::default(),
            opened: Arc::default(),
        };
        gates.open(EDGE, Channel::All, batch(0..0, None).schema())?.try_collect().await
    }

    fn open_files(&self) -> usize {
        let targets =
            fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
        targets.filter(|target| target.starts_with(self.folder.path())).count()
    }
}

/// Each row's key is its number, unless one is given for all.
fn batch(rows: Range<i64>, key: Option<i64>) -> RecordBatch {
    let keys: ArrayRef = Arc::new(Int64Array::from_iter_values(rows.clone().map(|row| key.unwrap_or(row))));
    RecordBatch::try_from_iter([("key", keys), ("row", Arc::new(Int64Array::from_iter_values(rows)))])
        .unwrap()
}

fn batches(rows: Range<i64>, key: Option<i64>) -> impl Iterator<Item = RecordBatch> {
    rows.step_by(1000).map(move |start| batch(start..start + 1000, key))
}

fn sorted_rows(batches: &[RecordBatch]) -> Vec<i64> {
    let rows = batches.iter().flat_map(|batch| batch.column(1).as_primitive::<Int64Type>().values());
    let mut rows: Vec<_> = rows.copied().collect();
    rows.sort_unstable();
    rows
}

#[tokio::test]
async fn a_streaming_producer_waits_until_its_rows_are_processed_or_the_consumer_is_gone() {
    for consumer in 0..2_usize {
        let mut shuffle = Shuffle::start().await;
        let subtask = SubtaskId { vertex: VertexId(0), index: 0 };
        let id = ResultPartitionId { producer: Attempt { job: JOB, subtask, number: 0 }, edge: EDGE };
        let schema = batch(0..0, None).schema();
        let kind = ExchangeKind::Pipelined;
        let output =
            ResultPartitionDescriptor { id, partitioning: Partitioning::Single, kind, subpartitions: 1 };
        let output = Arc::new(
            ResultPartition::create(&output, &schema, &shuffle.workers[0], &Arc::default()).unwrap(),
        );
        let mut writer = output.writer(&TaskContext::default()).unwrap();
        writer.limit_rows(1);
        let worker = shuffle.workers[0].worker.clone();
        let data_address = shuffle.address.clone();
        shuffle.producers.push(ResultPartitionLocation { id, worker, data_address });
        let gates = InputGates {
            gates: vec![InputGate { kind, ..shuffle.gate(SubpartitionRange::single(0)) }],
            exchange: Arc::clone(&shuffle.workers[consumer]),
            counters: Arc::default(),
            opened: Arc::default(),
        };
        gates.counters.input_limit_rows.store(3, std::sync::atomic::Ordering::Relaxed);
        let mut events = gates.events(EDGE, &schema, Some(Default::default())).unwrap().remove(0);

        let _demand = writer.write(batch(0..3, None)).await.unwrap();
        let mut first = Box::pin(writer.wait_for_room());
        assert!(poll!(first.as_mut()).is_pending());
        assert!(events.try_next().await.unwrap().is_some());
        assert!(poll!(first.as_mut()).is_pending());
        assert!(poll!(events.try_next()).is_pending());
        first.await;

        // Only a local queue is sure to have all of them ready.
        if consumer == 0 {
            for ends_merge in [false, true, false] {
                let _demand = writer.write(batch(0..1, None)).await.unwrap();
                writer.flush().await.unwrap();
                if ends_merge {
                    writer.signal(super::event::Signal::Idle).await.unwrap();
                }
            }
            tokio::task::yield_now().await;
            for taken_rows in [5, 5, 6] {
                assert!(events.try_next().await.unwrap().is_some());
                assert_eq!(gates.counters.records_in.get(), taken_rows);
            }
        }

        let _demand = writer.write(batch(3..9, None)).await.unwrap();
        let mut second = pin!(writer.wait_for_room());
        assert!(poll!(second.as_mut()).is_pending());
        drop(events);
        second.await;
    }
}

#[tokio::test]
async fn files_requests_and_batches_do_not_grow_with_the_pairs_of_tasks() {
    let mut shuffle = Shuffle::start().await;
    let sizes = shuffle.produce(batches(0..60_000, None)).await;
    assert_eq!(sizes.iter().sum::<u64>(), 60_000 * 16);
    for start in (60_000..63_000).step_by(10) {
        shuffle.produce([batch(start..start + 10, None)]).await;
    }
    let files: Vec<_> =
        fs::read_dir(shuffle.folder.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!((files.len(), shuffle.open_files()), (301, 0));
    assert_eq!(files.iter().filter(|path| path.to_str().unwrap().ends_with(".merged.shuffle")).count(), 1);
    let gate = shuffle.gate(SubpartitionRange::whole(0..SUBPARTITIONS));
    assert_eq!(shuffle_input::requests(&gate, &gate.producers, 1).len(), 2);

    for worker in 0..2 {
        let one = shuffle.consume(worker, SubpartitionRange::single(0)).await.unwrap();
        let others = shuffle.consume(worker, SubpartitionRange::whole(1..SUBPARTITIONS)).await.unwrap();
        assert_eq!((one.len(), others.len()), (1, 8));
        assert!(sorted_rows(&[one, others].concat()).into_iter().eq(0..63_000));
    }
    assert_eq!(shuffle.open_files(), 0);
}

#[tokio::test]
async fn the_shares_of_a_hot_key_have_all_of_its_rows_once() {
    let mut shuffle = Shuffle::start().await;
    shuffle.produce(batches(0..400_000, Some(7))).await;
    let sizes = shuffle.produce(batches(400_000..800_000, Some(7))).await;
    let hot =
        SubpartitionRange::single(sizes.iter().position(|bytes| *bytes == 400_000 * 16).unwrap() as u32);
    let mut all = Vec::new();
    for share in 0..3 {
        let batches = shuffle
            .consume(share % 2, SubpartitionRange { share: share as u32, shares: 3, ..hot })
            .await
            .unwrap();
        let rows: usize = batches.iter().map(RecordBatch::num_rows).sum();
        assert!((150_000..400_000).contains(&rows), "{rows}");
        all.extend(batches);
    }
    assert!(sorted_rows(&all).into_iter().eq(0..800_000));
}

#[tokio::test]
async fn a_failed_request_names_the_producer_whose_file_is_lost() {
    let mut shuffle = Shuffle::start().await;
    for start in 0..3 {
        shuffle.produce([batch(start..start + 1, None)]).await;
    }
    let lost = shuffle.producers[1].id;
    let name = format!("{}_{EDGE}.shuffle", lost.producer);
    fs::write(shuffle.folder.path().join(name), [0; 1000]).unwrap();
    for reason in ["is corrupt", "does not hold it"] {
        for worker in 0..2 {
            let error =
                shuffle.consume(worker, SubpartitionRange::whole(0..SUBPARTITIONS)).await.unwrap_err();
            let failed = std::error::Error::source(&error).unwrap().downcast_ref::<FetchFailed>().unwrap();
            assert!(failed.partition == lost && failed.why.contains(reason), "{failed}");
        }
        shuffle.workers[0].store.release(lost);
    }
}
