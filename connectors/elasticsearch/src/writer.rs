//! Turns rows into documents with their index and id, and passes them to a buffer.
//!
//! The buffer's key is the index and the id. So an update that changes a row's index deletes the old document.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, LargeStringArray, RecordBatch},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use async_trait::async_trait;
use datafusion::error::Result as RowsResult;
use serde_json::{Map, Value};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    guarantees::LossPolicy,
    options::TableOptions,
    writer::{OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_database::buffer::{BufferedWriter, written_columns};
use thalweg_formats::{
    options::session_zone,
    record::{EncodeRecords as _, JsonRecordEncoder},
};
use thalweg_graph::{CheckpointId, table::Committable};
use thalweg_plan::{
    functions::zone::Zone,
    stream::changelog::{is_updating, with_weight},
};

use crate::{
    bulk::{BulkTarget, COLUMNS},
    client::BulkClient,
    document_id::java_texts,
    index_pattern::IndexPattern,
    options::{self, KEY_DELIMITER, SinkOptions},
};

/// Writes the rows of one subtask.
pub struct DocumentWriter {
    index: IndexPattern,
    zone: Zone,
    /// The positions of the primary key's columns.
    key: Vec<usize>,
    key_delimiter: String,
    /// Warns of ids that two keys may share. `None` after the warning, and if the key has fewer than two strings.
    ambiguity_policy: Option<LossPolicy>,
    /// The positions of all columns but the weight.
    columns: Vec<usize>,
    json: JsonRecordEncoder,
    buffered_schema: SchemaRef,
    buffer: Box<dyn SinkWriter>,
}

impl DocumentWriter {
    /// Starts the buffer. Nothing connects before the first flush.
    pub fn open(env: &Environment, request: &OpenWriter<'_>) -> Result<Self> {
        let table = &request.sink.table;
        let given = TableOptions(&table.options);
        let options = SinkOptions::of(env, &*env.keyring.revealed(table)?)?;
        let (columns, key) = written_columns(table, &request.schema)?;
        let policy = LossPolicy::of(table);
        let is_updating = is_updating(&request.schema);
        let string_count = key.iter().filter(|at| columns.field(**at).data_type().is_string()).count();
        let key_delimiter = options.key_delimiter.clone();
        let limits = options::flush(table);
        let target = BulkTarget {
            client: BulkClient::new(&options, request.partition)?,
            options,
            limits,
            policy: policy.clone(),
            has_key: !key.is_empty(),
            // Who omits NULLs wants the server to merge.
            cleared_maps: cleared_maps(&columns).filter(|_| !given.is_set("json.encode.ignore-null-fields")),
        };
        let documents =
            Arc::new(Schema::new(COLUMNS.map(|name| Field::new(name, DataType::LargeUtf8, false)).to_vec()));
        let buffer_key = if key.is_empty() { Vec::new() } else { vec![0, 1] };
        Ok(Self {
            index: options::index(table)?,
            zone: session_zone(given),
            key,
            key_delimiter,
            ambiguity_policy: (string_count > 1).then_some(policy),
            columns: (0..columns.fields().len()).collect(),
            json: JsonRecordEncoder::new(given),
            buffered_schema: if is_updating { with_weight(&documents) } else { Arc::clone(&documents) },
            buffer: BufferedWriter::start(table, (documents, buffer_key), limits, target),
        })
    }

    fn documents(&mut self, batch: &RecordBatch) -> RowsResult<RecordBatch> {
        let rows = batch.project(&self.columns)?;
        let json = self.json.encode_all(&rows, None)?;
        let documents = (0..json.count()).map(|row| String::from_utf8_lossy(json.record(row)));
        let mut columns: Vec<ArrayRef> = vec![
            Arc::new(LargeStringArray::from(self.index.names(&rows, self.zone)?)),
            Arc::new(LargeStringArray::from(self.ids(&rows)?)),
            Arc::new(LargeStringArray::from_iter_values(documents)),
        ];
        columns.extend_from_slice(&batch.columns()[self.columns.len()..]);
        Ok(RecordBatch::try_new(Arc::clone(&self.buffered_schema), columns)?)
    }

    /// Without a primary key, the ids are empty.
    fn ids(&mut self, rows: &RecordBatch) -> RowsResult<Vec<String>> {
        let parts = self.key.iter().map(|at| java_texts(rows.column(*at))).collect::<RowsResult<Vec<_>>>()?;
        let delimiter = self.key_delimiter.as_str();
        if self.ambiguity_policy.is_some()
            && parts.iter().flatten().any(|part| part.contains(delimiter))
            && let Some(policy) = self.ambiguity_policy.take()
        {
            policy.possible(format!(
                "a primary key has `{delimiter}` in a value, so two keys may share one document; set \
                 `{KEY_DELIMITER}` to a text that no key has"
            ));
        }
        let id = |row: usize| Vec::from_iter(parts.iter().map(|texts| texts[row].as_str())).join(delimiter);
        Ok((0..rows.num_rows()).map(id).collect())
    }
}

#[async_trait]
impl SinkWriter for DocumentWriter {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let documents = self.documents(&batch).map_err(Error::from)?;
        self.buffer.write(documents).await
    }

    async fn prepare(&mut self, checkpoint: CheckpointId) -> Result<Option<Committable>> {
        self.buffer.prepare(checkpoint).await
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        self.buffer.finish().await
    }

    async fn abort(self: Box<Self>) {
        self.buffer.abort().await;
    }
}

/// Returns a document with NULL for each column that has a map, if there is one.
fn cleared_maps(columns: &Schema) -> Option<String> {
    let maps = columns.fields().iter().filter(|field| has_map(field.data_type()));
    let nulls: Map<String, Value> = maps.map(|field| (field.name().clone(), Value::Null)).collect();
    (!nulls.is_empty()).then(|| Value::Object(nulls).to_string())
}

/// An update replaces an array whole, so the maps in it do not count.
fn has_map(data_type: &DataType) -> bool {
    match data_type {
        DataType::Map(..) => true,
        DataType::Struct(fields) => fields.iter().any(|field| has_map(field.data_type())),
        _ => false,
    }
}
