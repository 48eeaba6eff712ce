//! The sink writer of every operation. At each checkpoint and at the end of its input, it closes its files
//! and stages their list.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{Array, AsArray, RecordBatch},
    datatypes::{Int64Type, SchemaRef},
    error::ArrowError,
};
use async_trait::async_trait;
use thalweg_connector_core::{
    Environment, committable,
    error::{Error, Result},
    guarantees::LossPolicy,
    options::TableOptions,
    writer::{OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_formats::schema::{cast, convert_batch};
use thalweg_graph::{
    CheckpointId,
    table::{Committable, TableDescriptor},
};
use thalweg_plan::{
    external_catalog::ExternalTable,
    row_changes::{self, Changes},
    stream::changelog::{WEIGHT, is_updating},
};

use super::{files::PartitionedWriter, positions::write_position_deletes, upserts::UpsertBuffer};
use crate::{
    commit::{SinkCommittable, SinkId, StagedFiles},
    definition::new_table,
    manifest::entry::FileContent,
    operation::Operation,
    options::{
        TABLE_UUID, TARGET_FILE_BYTES, TableName, UPSERT, UPSERT_HINT, add_catalog_properties, is_property,
    },
    position_deletes::PositionsByFile,
    spec::{
        schema::{Field, Schema},
        sql_types::{Access, arrow_schema, key_fields, resolve},
    },
    storage::Storage,
    table::{Table, catalog_of},
};

/// The columns that row changes have besides those of the table.
const ROW_CHANGE_COLUMNS: usize = 3;

/// Opens the writer of one plan partition.
pub async fn open_writer(env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
    let OpenWriter { sink, schema: input, attempt, stream, .. } = request;
    let (operation, table) = (Operation::of(sink)?, load_or_create(env, &sink.table).await?);
    table.check_writable()?;
    if operation == Operation::Overwrite && stream.is_some() {
        return Err(Error::Unsupported(
            "INSERT OVERWRITE needs `execution.runtime-mode` = `BATCH`".to_owned(),
        ));
    }
    let (given, metadata) = (TableOptions(&sink.table.options), table.metadata());
    let configured_bytes = given
        .value("target-file-size-bytes")
        .or(given.value(TARGET_FILE_BYTES))
        .unwrap_or(metadata.target_file_bytes());
    let (schema, target_file_bytes) = match &operation {
        Operation::RowChanges(pin) => (pin.schema(&table)?, configured_bytes),
        // A group slightly exceeds the target, and should not end in a small file.
        Operation::Compaction(compaction) => {
            (compaction.pin.schema(&table)?, compaction.target_file_bytes.saturating_mul(2))
        }
        _ => (metadata.current_schema(), configured_bytes),
    };
    let changes_rows = matches!(operation, Operation::RowChanges(_));
    let only_deletes = changes_rows && input.fields().len() == ROW_CHANGE_COLUMNS;
    if !only_deletes {
        check_columns(&table, schema, &sink.table, changes_rows)?;
    }
    // A change that deletes a key may have no other values. The files still refuse NULL in a required column.
    let optional: Vec<_> =
        schema.fields.iter().map(|field| Field { required: false, ..field.clone() }).collect();
    let columns = arrow_schema(&optional)?;
    let is_enabled = given.value(UPSERT_HINT).or(given.value(UPSERT)).or(metadata.property(UPSERT));
    let upserts = is_updating(&input) || is_enabled.unwrap_or(false);
    let by_key = || -> Result<BufferedDeletes> {
        let key = upsert_key(&table, schema, &sink.table)?;
        let writer = PartitionedWriter::new(
            env,
            &table,
            &key,
            FileContent::EqualityDeletes,
            target_file_bytes,
            given,
        )?;
        Ok(BufferedDeletes::Keys(UpsertBuffer::new(env, &columns, &key).map_err(rows_error)?, writer))
    };
    let deletes = match operation {
        Operation::RowChanges(_) => BufferedDeletes::Positions(PositionsByFile::default()),
        Operation::Insert if upserts => by_key()?,
        // A table whose key does not allow upserts can still be overwritten.
        Operation::Overwrite if upserts => by_key().unwrap_or_else(|error| {
            LossPolicy::of(&sink.table)
                .possible(format!("the overwrite keeps all rows of a repeated key: {error}"));
            BufferedDeletes::None
        }),
        _ => BufferedDeletes::None,
    };
    Ok(Box::new(IcebergWriter {
        data: PartitionedWriter::new(
            env,
            &table,
            &schema.fields,
            FileContent::Data,
            target_file_bytes,
            given,
        )?,
        sink_id: SinkId { job: attempt.job, vertex: attempt.subtask.vertex.0 },
        is_streaming: stream.is_some(),
        removes_files: matches!(operation, Operation::Overwrite | Operation::Compaction(_)),
        staged: StagedFiles::default(),
        last_checkpoint: 0,
        bytes_written: 0,
        table,
        columns,
        deletes,
    }))
}

/// Returns the fields of the declared primary key, or else the table's identifier fields.
fn upsert_key(table: &Table, schema: &Schema, descriptor: &TableDescriptor) -> Result<Vec<Field>> {
    let identifiers = schema.primary_key();
    match [&descriptor.primary_key, &identifiers].into_iter().find(|names| !names.is_empty()) {
        Some(names) => key_fields(schema, names),
        None => Err(Error::Invalid(format!("upserts into `{}` need a PRIMARY KEY", table.name))),
    }
}

/// As in Flink, the first write to a declared table creates it in its catalog.
async fn load_or_create(env: &Environment, descriptor: &TableDescriptor) -> Result<Table> {
    if let Some(table) = Table::find(env, descriptor).await? {
        return Ok(table);
    }
    if !descriptor.options.contains_key(TABLE_UUID) {
        let (name, catalog) = (TableName::of(descriptor)?, catalog_of(env, descriptor)?);
        let mut definition = ExternalTable::new(descriptor.clone());
        definition.descriptor.options.retain(|option, _| is_property(option));
        add_catalog_properties(&mut definition.descriptor.options, &descriptor.options);
        let definition = new_table(&Storage::of(env), &definition)?;
        catalog.check_writable()?;
        if !catalog.has_database(&name.database).await? {
            catalog.create_database(&name.database, BTreeMap::new()).await?;
        }
        catalog.create(&name, &definition).await?;
    }
    Table::load(env, descriptor).await
}

/// An update rewrites whole rows, so it would lose what the declared columns cannot hold.
fn check_columns(
    table: &Table,
    schema: &Schema,
    descriptor: &TableDescriptor,
    updates_rows: bool,
) -> Result<()> {
    let written =
        thalweg_plan::sql_type::schema(&descriptor.columns).map_err(|error| Error::Invalid(error.message))?;
    for column in written.fields() {
        let field = resolve(&table.name.to_string(), schema, column, Access::Write)?;
        if updates_rows && field.to_arrow()?.data_type() != column.data_type() {
            let (name, column) = (&table.name, column.name());
            return Err(Error::Invalid(format!(
                "an update of `{name}` needs column `{column}` declared with the table's own type"
            )));
        }
    }
    let is_lacking =
        |field: &&Field| (field.required || updates_rows) && written.index_of(&field.name).is_err();
    let Some(field) = schema.fields.iter().find(is_lacking) else { return Ok(()) };
    let (name, column) = (&table.name, &field.name);
    Err(Error::Invalid(format!("this write to `{name}` needs the column `{column}`, which is not declared")))
}

struct IcebergWriter {
    table: Table,
    /// All columns of the table.
    columns: SchemaRef,
    data: PartitionedWriter,
    deletes: BufferedDeletes,
    sink_id: SinkId,
    is_streaming: bool,
    /// Whether there is something to commit even without rows.
    removes_files: bool,
    /// The closed files since the last checkpoint.
    staged: StagedFiles,
    last_checkpoint: u64,
    bytes_written: u64,
}

/// The deletes that the writer has buffered since its last flush.
enum BufferedDeletes {
    None,
    Positions(PositionsByFile),
    Keys(UpsertBuffer, PartitionedWriter),
}

impl IcebergWriter {
    /// Closes all files, as one delta.
    async fn flush(&mut self) -> Result<()> {
        let delta = self.staged.deltas.push_mut(Vec::new());
        match &mut self.deletes {
            BufferedDeletes::None => {}
            BufferedDeletes::Positions(by_file) => {
                for (data_file, positions) in std::mem::take(&mut by_file.0) {
                    delta.push(write_position_deletes(&self.table, data_file, &positions).await?);
                }
            }
            BufferedDeletes::Keys(upserts, writer) => {
                let (keys, rows) = upserts.take().map_err(rows_error)?;
                for batch in &keys {
                    writer.write(batch).await?;
                }
                delta.extend(writer.flush().await?);
                for batch in &rows {
                    self.data.write(batch).await?;
                }
            }
        }
        delta.extend(self.data.flush().await?);
        Ok(())
    }

    /// Writes the list of the files since the last checkpoint, unless there is nothing to commit.
    async fn stage(&mut self, epoch: u64) -> Result<Option<Committable>> {
        self.flush().await?;
        self.staged.deltas.retain(|delta| !delta.is_empty());
        if self.staged.deltas.is_empty() && !self.removes_files {
            return Ok(None);
        }
        let list = self.sink_id.new_list(&self.table);
        let json = serde_json::to_vec(&self.staged).map_err(|error| Error::Internal(error.to_string()))?;
        self.table.storage.write(&list, json).await?;
        let files = std::mem::take(&mut self.staged).deltas.concat();
        let bytes = files.iter().map(|file| file.bytes as u64).sum();
        self.bytes_written += bytes;
        let (table_uuid, files) = (self.table.metadata().table_uuid.clone(), files.len() as u64);
        let (sink_id, is_streaming) = (self.sink_id, self.is_streaming);
        committable::encode(&SinkCommittable { table_uuid, sink_id, is_streaming, epoch, list, files, bytes })
            .map(Some)
    }
}

#[async_trait]
impl SinkWriter for IcebergWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let columns = Arc::clone(&self.columns);
        let converted = move |rows: &RecordBatch| convert_batch(rows, &columns, &cast).map_err(rows_error);
        match &mut self.deletes {
            BufferedDeletes::None => self.data.write(&converted(&batch)?).await,
            BufferedDeletes::Positions(positions) => {
                let Changes { deleted, inserted } = row_changes::split(&batch).map_err(rows_error)?;
                positions.add(&deleted)?;
                let Some(inserted) = inserted else { return Ok(()) };
                let matched = batch.column_by_name(row_changes::POSITION_COLUMN);
                self.staged.has_unmatched_rows |= matched.is_some_and(|positions| positions.null_count() > 0);
                self.data.write(&converted(&inserted)?).await
            }
            BufferedDeletes::Keys(upserts, _) => {
                let weights = batch.column_by_name(WEIGHT).map(|weights| weights.as_primitive::<Int64Type>());
                match upserts.add(converted(&batch)?, weights).map_err(rows_error)? {
                    true => self.flush().await,
                    false => Ok(()),
                }
            }
        }
    }

    async fn prepare(&mut self, checkpoint: CheckpointId) -> Result<Option<Committable>> {
        self.last_checkpoint = checkpoint.0;
        self.stage(checkpoint.0).await
    }

    async fn finish(mut self: Box<Self>) -> Result<SinkOutcome> {
        match self.stage(self.last_checkpoint + 1).await {
            Ok(committable) => Ok(SinkOutcome { committable, bytes_written: self.bytes_written }),
            Err(error) => {
                self.abort().await;
                Err(error)
            }
        }
    }

    async fn abort(self: Box<Self>) {
        self.data.abort().await;
        if let BufferedDeletes::Keys(_, writer) = self.deletes {
            writer.abort().await;
        }
        self.table.storage.discard(&self.staged.paths()).await;
    }
}

fn rows_error(error: ArrowError) -> Error {
    Error::Rows(error.into())
}
