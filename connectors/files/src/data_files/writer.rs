//! Writes rows into the data files of their partitions.
//!
//! The first few partitions have open files. The rows of all others wait in a backlog, which may spill, and
//! are written one partition after another.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch, UInt32Array},
    compute::take_record_batch,
    row::{Row, RowConverter, SortField},
};
use datafusion::{
    common::{HashMap, ScalarValue},
    execution::{
        memory_pool::{MemoryConsumer, MemoryReservation},
        runtime_env::RuntimeEnv,
    },
};
use futures::future::BoxFuture;
use thalweg_connector_core::{
    error::{Error, Result},
    storage::Location,
};
use uuid::Uuid;

use super::file::{FileSettings, ParquetFile, WrittenFile};
use crate::{job_folders::inside, partition, sink::backlog::Backlog};

/// Each open file costs the memory of a row group and, on HDFS, a DataNode pipeline.
const OPEN_FILES_MAX: u32 = 8;
/// Less memory than this is not worth a spill file or the end of a row group.
const FREED_BYTES_MIN: usize = 1 << 20;

/// Returns the directory of a partition relative to the table's, given its values.
pub type FolderOf = Box<dyn Fn(&[ScalarValue]) -> Result<String> + Send + Sync>;

/// Writes the data files of one task.
pub struct DataFileWriter {
    runtime: Arc<RuntimeEnv>,
    root: Location,
    /// The prefix of the files' names, which is unique to this writer.
    prefix: String,
    settings: FileSettings,
    target_file_bytes: u64,
    folder_of: FolderOf,
    /// The values of each partition since the last flush, in the order of their first rows.
    partitions: Vec<Vec<ScalarValue>>,
    number_by_key: HashMap<Box<[u8]>, u32>,
    open: BTreeMap<u32, ParquetFile>,
    backlog: Option<Backlog>,
    closed: Vec<WrittenFile>,
    /// The paths of the files that [`flush`](Self::flush) has not returned yet.
    unreturned: Vec<String>,
    next_file: u64,
    memory: MemoryReservation,
}

impl DataFileWriter {
    /// Creates a writer of files named `<root>/<folder>/<prefix>-<uuid>-<n>.parquet`.
    pub fn new(
        runtime: &Arc<RuntimeEnv>,
        root: Location,
        prefix: &str,
        settings: FileSettings,
        target_file_bytes: u64,
        folder_of: FolderOf,
    ) -> Self {
        Self {
            runtime: Arc::clone(runtime),
            root,
            prefix: format!("{prefix}-{}", Uuid::new_v4()),
            settings,
            target_file_bytes,
            folder_of,
            partitions: Vec::new(),
            number_by_key: HashMap::new(),
            open: BTreeMap::new(),
            backlog: None,
            closed: Vec::new(),
            unreturned: Vec::new(),
            next_file: 0,
            memory: MemoryConsumer::new("data file writer")
                .with_can_spill(true)
                .register(&runtime.memory_pool),
        }
    }

    /// Writes rows. `partition` has a column for each partition field, or none if the table has no
    /// partitions.
    pub fn write<'a>(
        &'a mut self,
        rows: &'a RecordBatch,
        partition: &'a [ArrayRef],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let numbers = self.numbers(partition, rows.num_rows())?;
            let mut groups = vec![Vec::new(); OPEN_FILES_MAX as usize + 1];
            (0..)
                .zip(&numbers)
                .for_each(|(row, number)| groups[OPEN_FILES_MAX.min(*number) as usize].push(row));
            for (number, group) in (0..).zip(groups).filter(|(_, group)| !group.is_empty()) {
                let group = UInt32Array::from(group);
                let rows = match group.len() == rows.num_rows() {
                    true => rows.clone(),
                    false => take_record_batch(rows, &group).map_err(|error| Error::Rows(error.into()))?,
                };
                if number < OPEN_FILES_MAX {
                    self.append(number, &rows).await?;
                    continue;
                }
                let numbers =
                    UInt32Array::from_iter_values(group.values().iter().map(|row| numbers[*row as usize]));
                let backlog = self
                    .backlog
                    .get_or_insert_with(|| Backlog::new(Arc::clone(&self.runtime), rows.schema_ref()));
                backlog.push(numbers, &rows)?;
            }
            if self.backlog.as_ref().is_some_and(Backlog::is_full) {
                self.close_all().await?;
            }
            self.reserve_memory(0).await
        })
    }

    /// Closes all files, and returns the files written since the last call. More rows may follow.
    pub fn flush(&mut self) -> BoxFuture<'_, Result<Vec<WrittenFile>>> {
        Box::pin(async move {
            self.close_all().await?;
            self.unreturned.clear();
            Ok(std::mem::take(&mut self.closed))
        })
    }

    /// Deletes the files that [`flush`](Self::flush) has not returned.
    pub async fn abort(self) {
        let Self { open, unreturned, root, .. } = self;
        drop(open);
        for path in unreturned {
            if let Err(error) = root.file_system.delete(&path).await {
                tracing::warn!(path, error = %error.chain(), "cannot remove a file of a failed attempt");
            }
        }
    }

    /// Returns the number of each row's partition.
    fn numbers(&mut self, columns: &[ArrayRef], rows: usize) -> Result<Vec<u32>> {
        if columns.is_empty() {
            self.partitions.resize(1, Vec::new());
            return Ok(vec![0; rows]);
        }
        let fields = columns.iter().map(|column| SortField::new(column.data_type().clone())).collect();
        let keys = RowConverter::new(fields).and_then(|converter| converter.convert_columns(columns));
        let keys = keys.map_err(|error| Error::Rows(error.into()))?;
        let number = |(row, key): (usize, Row<'_>)| {
            if let Some(number) = self.number_by_key.get(key.data()) {
                return Ok(*number);
            }
            let values = columns.iter().map(|column| ScalarValue::try_from_array(column, row));
            let number = self.partitions.len() as u32;
            self.partitions.push(values.collect::<Result<_, _>>()?);
            self.number_by_key.insert(key.data().into(), number);
            Ok(number)
        };
        keys.iter().enumerate().map(number).collect()
    }

    async fn append(&mut self, number: u32, rows: &RecordBatch) -> Result<()> {
        let mut file = match self.open.remove(&number) {
            Some(file) => file,
            None => self.create(number)?,
        };
        file.write(rows).await?;
        let is_full = file.bytes() >= self.target_file_bytes;
        self.open.insert(number, file);
        if is_full { self.close(number).await } else { Ok(()) }
    }

    fn create(&mut self, number: u32) -> Result<ParquetFile> {
        let folder = (self.folder_of)(&self.partitions[number as usize])?;
        partition::check_length(&folder)?;
        let path = format!("{}/{}-{}.parquet", inside(&self.root.path, &folder), self.prefix, self.next_file);
        self.next_file += 1;
        self.unreturned.push(path.clone());
        ParquetFile::new(Location { path, ..self.root.clone() }, &self.settings)
    }

    async fn close(&mut self, number: u32) -> Result<()> {
        if let Some(file) = self.open.remove(&number) {
            let partition = self.partitions[number as usize].clone();
            self.closed.push(WrittenFile { partition, ..file.close().await? });
        }
        Ok(())
    }

    async fn close_all(&mut self) -> Result<()> {
        for number in 0..OPEN_FILES_MAX {
            self.close(number).await?;
        }
        if let Some(mut backlog) = self.backlog.take() {
            let mut sorted = backlog.take().await?;
            for number in OPEN_FILES_MAX..self.partitions.len() as u32 {
                while let Some(rows) = sorted.next_of(number).await? {
                    self.append(number, &rows).await?;
                    self.reserve_memory(sorted.held_bytes).await?;
                }
                self.close(number).await?;
            }
        }
        self.partitions.clear();
        self.number_by_key.clear();
        self.memory.free();
        Ok(())
    }

    /// Reserves what the writer holds, plus `other_bytes`. If the pool refuses, empties the largest buffer.
    async fn reserve_memory(&mut self, other_bytes: usize) -> Result<()> {
        if self.memory.try_resize(self.held_bytes() + other_bytes).is_ok() {
            return Ok(());
        }
        let largest = self.open.values_mut().max_by_key(|file| file.row_group_bytes());
        let file_bytes = largest.as_ref().map_or(0, |file| file.row_group_bytes());
        match (&mut self.backlog, largest) {
            (Some(backlog), _) if backlog.held_bytes() >= file_bytes.max(FREED_BYTES_MIN) => {
                backlog.spill().await?
            }
            (_, Some(file)) if file_bytes >= FREED_BYTES_MIN => file.flush().await?,
            _ => {}
        }
        self.memory.resize(self.held_bytes() + other_bytes);
        Ok(())
    }

    fn held_bytes(&self) -> usize {
        self.open.values().map(ParquetFile::held_bytes).sum::<usize>()
            + self.backlog.as_ref().map_or(0, Backlog::held_bytes)
    }
}
