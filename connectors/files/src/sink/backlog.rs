//! Holds the rows of partitions that a writer does not encode at once, and returns them partition by
//! partition.
//!
//! This is a stable external sort by partition number: if memory is short, sorted runs go to local disk.
//! Rows are first sorted in chunks while they are in the CPU's cache, so that a partition is later gathered
//! from a few stretches of memory instead of row by row.

use std::sync::Arc;

use arrow::{
    array::{AsArray, RecordBatch, UInt32Array},
    compute::interleave_record_batch,
    datatypes::{DataType, Field, Schema, SchemaRef, UInt32Type},
};
use datafusion::{
    common::Result,
    execution::{
        SendableRecordBatchStream, SpillFile,
        memory_pool::{MemoryConsumer, MemoryPool, UnboundedMemoryPool},
        runtime_env::RuntimeEnv,
    },
    physical_expr::{PhysicalSortExpr, expressions::Column},
    physical_plan::{
        SpillManager,
        metrics::{BaselineMetrics, ExecutionPlanMetricsSet, SpillMetrics},
        sorts::streaming_merge::StreamingMergeBuilder,
        spill::get_record_batch_memory_size,
        stream::RecordBatchStreamAdapter,
    },
};
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, Fuse},
};

use crate::reader::compact_slice;

const NAME: &str = "filesystem sink";
/// The first column of the backlog's batches.
const PARTITION: &str = "$partition";
/// This many runs of one level are merged into a run of the next.
const FAN_IN: usize = 32;
/// The size at which the newest batches become a sorted chunk.
const CHUNK_BYTES: usize = 16 << 20;
const BATCH_ROWS_MIN: usize = 64;
const BATCH_ROWS_MAX: usize = 8192;

/// The index of a batch and of a row within it.
type RowIndex = (u32, u32);

/// The rows that wait for their files.
pub struct Backlog {
    runtime: Arc<RuntimeEnv>,
    spills: SpillManager,
    schema: SchemaRef,
    chunks: Vec<RecordBatch>,
    chunk_bytes: usize,
    /// The batches since the last chunk, as they arrived.
    newest: Vec<RecordBatch>,
    newest_bytes: usize,
    /// Oldest first.
    runs: Vec<Run>,
    /// The batch size within runs, chosen so that merging them needs no more memory than one of them did.
    run_batch_rows: usize,
}

struct Run {
    file: Arc<dyn SpillFile>,
    /// How often its rows have been merged.
    level: u32,
}

impl Backlog {
    /// Creates an empty backlog for rows of `schema`.
    pub fn new(runtime: Arc<RuntimeEnv>, schema: &Schema) -> Self {
        let partition = Arc::new(Field::new(PARTITION, DataType::UInt32, false));
        let schema = Arc::new(Schema::new([&[partition], &schema.fields()[..]].concat()));
        let metrics = SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0);
        let spills = SpillManager::new(Arc::clone(&runtime), metrics, Arc::clone(&schema));
        Self {
            runtime,
            spills,
            schema,
            chunks: Vec::new(),
            chunk_bytes: 0,
            newest: Vec::new(),
            newest_bytes: 0,
            runs: Vec::new(),
            run_batch_rows: BATCH_ROWS_MAX,
        }
    }

    /// Adds rows, with the number of each one's partition.
    pub fn push(&mut self, partitions: UInt32Array, rows: &RecordBatch) -> Result<()> {
        let columns = [&[Arc::new(partitions) as _], rows.columns()].concat();
        let batch = RecordBatch::try_new(Arc::clone(&self.schema), columns)?;
        self.newest_bytes += held_bytes(&batch);
        self.newest.push(batch);
        if self.newest_bytes >= CHUNK_BYTES { self.end_chunk() } else { Ok(()) }
    }

    fn end_chunk(&mut self) -> Result<()> {
        let batches = std::mem::take(&mut self.newest);
        let sorted = gather(&batches, &counting_sort(&batches))?;
        let chunk = compact_slice(&sorted, 0, sorted.num_rows());
        self.newest_bytes = 0;
        self.chunk_bytes += held_bytes(&chunk);
        self.chunks.push(chunk);
        Ok(())
    }

    /// Returns the memory needed to hold and sort the rows that are not spilled.
    pub fn held_bytes(&self) -> usize {
        self.chunk_bytes + self.newest_bytes
    }

    /// Frees memory. Ending the chunk may be enough, because a batch can be a slice of a much larger one.
    pub async fn shrink(&mut self) -> Result<()> {
        if self.newest.is_empty() { self.spill().await } else { self.end_chunk() }
    }

    fn has_spilled(&self) -> bool {
        !self.runs.is_empty()
    }

    /// Returns whether the rows should be written now, because a merge might exceed the limit for spill
    /// files.
    pub fn is_full(&self) -> bool {
        let disks = &self.runtime.disk_manager;
        self.has_spilled() && disks.used_disk_space() > disks.max_temp_directory_size() / 2
    }

    /// Moves the rows from memory to disk.
    pub async fn spill(&mut self) -> Result<()> {
        let rows: usize = self.chunks.iter().chain(&self.newest).map(RecordBatch::num_rows).sum();
        if !self.has_spilled() {
            self.run_batch_rows = (rows / (2 * FAN_IN)).clamp(BATCH_ROWS_MIN, BATCH_ROWS_MAX);
        }
        let sorted = self.sort(self.run_batch_rows);
        self.write_run(sorted, 0).await?;
        while let Some([first, .., last]) = self.runs.last_chunk::<FAN_IN>()
            && first.level == last.level
        {
            let level = last.level + 1;
            let merged = self.merge(self.runs.len() - FAN_IN)?;
            self.write_run(merged, level).await?;
        }
        Ok(())
    }

    /// Removes all rows and returns them in the order of their partitions.
    pub async fn take(&mut self) -> Result<SortedRows> {
        let (held_bytes, rest) = match self.has_spilled() {
            false => (self.held_bytes(), self.sort(BATCH_ROWS_MAX)),
            true => {
                self.spill().await?;
                (0, self.merge(0)?)
            }
        };
        Ok(SortedRows {
            held_bytes,
            rest: rest.fuse(),
            batch: RecordBatch::new_empty(Arc::clone(&self.schema)),
        })
    }

    fn sort(&mut self, batch_rows: usize) -> SendableRecordBatchStream {
        (self.chunk_bytes, self.newest_bytes) = (0, 0);
        let batches: Vec<_> = self.chunks.drain(..).chain(self.newest.drain(..)).collect();
        let order = counting_sort(&batches);
        let sorted = (0..order.len())
            .step_by(batch_rows)
            .map(move |start| gather(&batches, &order[start..order.len().min(start + batch_rows)]));
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), stream::iter(sorted)))
    }

    async fn write_run(&mut self, mut rows: SendableRecordBatchStream, level: u32) -> Result<()> {
        let mut file = self.spills.create_in_progress_file(NAME)?;
        while let Some(batch) = rows.try_next().await? {
            file.append_batch(&batch)?;
        }
        self.runs.extend(file.finish()?.map(|file| Run { file, level }));
        Ok(())
    }

    /// Removes the runs from `first` on and merges them.
    fn merge(&mut self, first: usize) -> Result<SendableRecordBatchStream> {
        let runs =
            self.runs.drain(first..).map(|run| self.spills.read_spill_as_stream_unbuffered(run.file, None));
        // The batch size bounds the merge, which could only fail if it were refused memory.
        let unbounded: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        StreamingMergeBuilder::new()
            .with_streams(runs.collect::<Result<_>>()?)
            .with_schema(Arc::clone(&self.schema))
            .with_expressions(&[PhysicalSortExpr::new_default(Arc::new(Column::new(PARTITION, 0)))].into())
            .with_round_robin_tie_breaker(false)
            .with_batch_size(self.run_batch_rows)
            .with_metrics(BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), 0))
            .with_reservation(MemoryConsumer::new(NAME).register(&unbounded))
            .build()
    }
}

/// The rows of a backlog, sorted by partition.
pub struct SortedRows {
    /// The memory that they occupy until they are dropped.
    pub held_bytes: usize,
    batch: RecordBatch,
    rest: Fuse<SendableRecordBatchStream>,
}

impl SortedRows {
    /// Returns the next rows of a partition. Partitions must be read to their ends, in ascending order.
    pub async fn next_of(&mut self, partition: u32) -> Result<Option<RecordBatch>> {
        while self.batch.num_rows() == 0 {
            let Some(batch) = self.rest.try_next().await? else { return Ok(None) };
            self.batch = batch;
        }
        let count = partitions(&self.batch).partition_point(|other| *other == partition);
        if count == 0 {
            return Ok(None);
        }
        let mut rows = self.batch.slice(0, count);
        rows.remove_column(0);
        self.batch = self.batch.slice(count, self.batch.num_rows() - count);
        Ok(Some(rows))
    }
}

fn held_bytes(batch: &RecordBatch) -> usize {
    get_record_batch_memory_size(batch) + batch.num_rows() * size_of::<RowIndex>()
}

fn gather(batches: &[RecordBatch], rows: &[RowIndex]) -> Result<RecordBatch> {
    let rows: Vec<_> = rows.iter().map(|(batch, row)| (*batch as usize, *row as usize)).collect();
    Ok(interleave_record_batch(&batches.iter().collect::<Vec<_>>(), &rows)?)
}

fn partitions(batch: &RecordBatch) -> &[u32] {
    batch.column(0).as_primitive::<UInt32Type>().values()
}

fn counting_sort(batches: &[RecordBatch]) -> Vec<RowIndex> {
    let all = || batches.iter().flat_map(partitions).map(|partition| *partition as usize);
    let mut next = vec![0; all().max().map_or(0, |last| last + 1)];
    all().for_each(|partition| next[partition] += 1);
    let rows = next.iter_mut().fold(0, |start, count| start + std::mem::replace(count, start));
    let mut order = vec![(0, 0); rows];
    for (index, batch) in (0..).zip(batches) {
        for (row, partition) in (0..).zip(partitions(batch)) {
            order[next[*partition as usize]] = (index, row);
            next[*partition as usize] += 1;
        }
    }
    order
}
