//! The sink writer, which writes data files to their final paths. Only a commit makes them part of the table.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    datatypes::{DataType, SchemaRef},
    error::ArrowError,
};
use async_trait::async_trait;
use chrono::Utc;
use datafusion::common::ScalarValue;
use thalweg_connector_core::{
    Environment, committable,
    error::{Error, Result},
    storage::{Location, listing},
    writer::{OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_files::{
    data_files::{DataFileWriter, FileSettings, FolderOf},
    partition,
};
use thalweg_formats::{
    options::SESSION_ZONE,
    schema::{cast, convert_batch, listed, type_text},
};
use thalweg_graph::{
    CheckpointId,
    table::{Committable, TableDescriptor},
};

use crate::{
    committable::{NewFile, NewFiles, Transaction, WrittenTable},
    features, log,
    options::DeltaOptions,
    partition_values::{self, PartitionValues},
    schema::{Access, TableSchema, declared_columns},
    statistics,
};

/// The prefix of the names of our data files.
const FILE_PREFIX: &str = "part-thalweg";

/// Writes one plan partition of one attempt.
pub struct DeltaWriter {
    files: DataFileWriter,
    location: Location,
    schema: TableSchema,
    table: WrittenTable,
    declared: SchemaRef,
    /// The indices in `schema` of the columns that files store.
    stored: Vec<usize>,
    statistics_columns: usize,
    /// The transaction id of the job's sink. All subtasks share it, because a checkpoint is committed as a
    /// whole. The transaction's version is the checkpoint's id.
    app_id: String,
    /// The transaction of the files that follow the last checkpoint.
    final_transaction: Transaction,
    is_stream: bool,
    zone: Option<String>,
    bytes_written: u64,
}

impl DeltaWriter {
    /// Checks the declared columns and the table's features against its newest snapshot.
    pub async fn open(env: &Environment, request: OpenWriter<'_>) -> Result<Self> {
        let OpenWriter { sink, attempt, partition, stream, .. } = request;
        let options = DeltaOptions::of(&sink.table)?;
        let location = env.file_systems.locate(&options.path)?;
        let (url, snapshot) = (location.url(), log::latest(&location).await?);
        let schema = match &snapshot {
            Some(snapshot) => {
                features::check_writable(&url, snapshot, sink.overwrite)?;
                TableSchema::of(&url, snapshot)?
            }
            None => {
                check_empty(&location).await?;
                TableSchema::declared(&url, &sink.table)?
            }
        };
        check_columns(&url, &schema, &sink.table)?;
        let table = WrittenTable::new(snapshot.as_ref(), &schema)?;
        let statistics_columns = statistics::indexed_columns(snapshot.as_ref());

        let stored: Vec<_> =
            (0..table.columns.len()).filter(|index| !schema.partition_columns.contains(index)).collect();
        let file_schema = Arc::new(schema.physical.project(&stored).map_err(unwritable)?);
        let settings = FileSettings { schema: file_schema, options: sink.table.options.clone() };
        let (root, folder_of) =
            (location.clone(), folder_of(schema.clone(), table.partition_columns.clone()));
        let files = DataFileWriter::new(
            &env.runtime,
            root,
            FILE_PREFIX,
            settings,
            options.target_file_bytes,
            folder_of,
        );

        let app_id = format!("thalweg-{}-{}", attempt.job, attempt.subtask.vertex.0);
        // The subtasks of a stream may end at different checkpoints, whose ids they do not learn.
        let final_transaction = match stream {
            Some(_) => {
                Transaction { app_id: format!("{app_id}-end-{partition}"), version: attempt.number.into() }
            }
            None => Transaction { app_id: app_id.clone(), version: 0 },
        };
        let zone = sink.table.options.get(SESSION_ZONE.name).cloned();
        let (declared, is_stream) = (Arc::new(declared_columns(&sink.table)?), stream.is_some());
        Ok(Self {
            files,
            location,
            schema,
            table,
            declared,
            stored,
            statistics_columns,
            app_id,
            final_transaction,
            is_stream,
            zone,
            bytes_written: 0,
        })
    }

    /// Closes all files. A batch job commits even without files, to create or to empty the table.
    async fn committable(&mut self, transaction: Transaction) -> Result<Option<Committable>> {
        let mut files = Vec::new();
        for file in self.files.flush().await? {
            let values = partition_texts(&self.schema, &file.partition)?;
            self.bytes_written += file.bytes;
            files.push(NewFile {
                path: file.location.path[self.location.path.len()..].trim_start_matches('/').to_owned(),
                partition_values: PartitionValues::from_iter(
                    self.table.partition_columns.iter().cloned().zip(values),
                ),
                bytes: file.bytes,
                rows: file.rows,
                modified_ms: Utc::now().timestamp_millis(),
                statistics: statistics::of(&file, self.statistics_columns),
            });
        }
        let is_needed = !files.is_empty() || !self.is_stream;
        is_needed
            .then(|| {
                committable::encode(&NewFiles {
                    transaction,
                    table: self.table.clone(),
                    zone: self.zone.clone(),
                    files,
                })
            })
            .transpose()
    }

    /// Gives rows the table's columns. Columns that are not declared are NULL.
    fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let columns = batch.columns().iter().zip(self.declared.fields());
        let columns =
            columns.map(|(column, field)| cast(column, field.data_type())).collect::<Result<_, _>>()?;
        convert_batch(
            &RecordBatch::try_new(Arc::clone(&self.declared), columns)?,
            &self.schema.logical,
            &cast,
        )
    }
}

#[async_trait]
impl SinkWriter for DeltaWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let rows = self.convert(&batch).map_err(|error| {
            Error::Invalid(format!("a row does not fit the Delta table `{}`: {error}", self.location.url()))
        })?;
        let partition = rows.project(&self.schema.partition_columns).map_err(unwritable)?;
        self.files.write(&rows.project(&self.stored).map_err(unwritable)?, partition.columns()).await
    }

    async fn prepare(&mut self, checkpoint: CheckpointId) -> Result<Option<Committable>> {
        self.committable(Transaction { app_id: self.app_id.clone(), version: checkpoint.0 as i64 }).await
    }

    async fn finish(mut self: Box<Self>) -> Result<SinkOutcome> {
        let committable = self.committable(self.final_transaction.clone()).await?;
        Ok(SinkOutcome { committable, bytes_written: self.bytes_written })
    }

    async fn abort(self: Box<Self>) {
        self.files.abort().await;
    }
}

fn partition_texts(schema: &TableSchema, values: &[ScalarValue]) -> Result<Vec<Option<String>>> {
    let values = schema.partition_columns.iter().zip(values);
    values.map(|(index, value)| partition_values::format(schema.logical.field(*index), value)).collect()
}

fn folder_of(schema: TableSchema, keys: Vec<String>) -> FolderOf {
    Box::new(move |values| {
        Ok(partition::folder(&keys, &partition_texts(&schema, values)?, "__HIVE_DEFAULT_PARTITION__"))
    })
}

/// Refuses a directory with other programs' files, which VACUUM would delete. A file with our prefix is from
/// a failed or concurrent job.
async fn check_empty(table: &Location) -> Result<()> {
    let files = match listing::list_files(table).await {
        Err(Error::NotFound { .. }) => Vec::new(),
        listed => listed?,
    };
    match files.iter().find(|file| !file.name().starts_with(FILE_PREFIX)) {
        Some(file) => Err(Error::Invalid(format!(
            "cannot create a Delta table at `{}`, which already has the file `{}`; choose an empty directory",
            table.url(),
            file.path
        ))),
        None => Ok(()),
    }
}

fn check_columns(url: &str, schema: &TableSchema, declared: &TableDescriptor) -> Result<()> {
    let refuse =
        |reason: String| Err(Error::Invalid(format!("cannot write the Delta table `{url}`: {reason}")));
    let indices = schema.find(&declared_columns(declared)?, Access::Write)?;
    if let Some(column) = schema.unsupported().next() {
        return refuse(format!(
            "the type `{}` of its column `{}` is not supported",
            column.data_type, column.name
        ));
    }
    for (index, column) in schema.logical.fields().iter().enumerate() {
        let (name, data_type) = (column.name(), column.data_type());
        if !column.is_nullable() && !indices.contains(&index) {
            return refuse(format!("its column `{name}` is NOT NULL, but is not declared; declare it"));
        }
        if schema.partition_columns.contains(&index)
            && (data_type.is_nested() || *data_type == DataType::Binary)
        {
            return refuse(format!(
                "the partition column `{name}` cannot have the type {}",
                type_text(data_type)
            ));
        }
    }
    if schema.partition_columns.len() == schema.logical.fields().len() {
        return refuse("it is partitioned by all its columns; leave at least one for the files".to_owned());
    }
    let keys = schema.partition_keys();
    let same = |(own, declared): (&String, &String)| own.eq_ignore_ascii_case(declared);
    let declared = &declared.partition_keys;
    if !declared.is_empty() && (keys.len() != declared.len() || !keys.iter().zip(declared).all(same)) {
        let own = if keys.is_empty() { "nothing".to_owned() } else { listed(keys.iter()) };
        return refuse(format!("it is partitioned by {own}; declare that, or no PARTITIONED BY"));
    }
    Ok(())
}

fn unwritable(error: ArrowError) -> Error {
    Error::Rows(error.into())
}
