//! Converts rows to Kafka records, encoding the key and the value with their formats.

use arrow::{
    array::{AsArray as _, Int64Array, RecordBatch},
    datatypes::{Int64Type, Schema},
};
use thalweg_connector_core::{
    error::{Error, Result},
    last_rows::last_of_each_key,
};
use thalweg_formats::record::EncodeRecords;
use thalweg_graph::table::SinkDescriptor;
use thalweg_plan::stream::changelog::is_updating;

use super::{producer::Record, written_metadata::WrittenMetadata};
use crate::{
    columns::{ColumnSource, RecordSchemas},
    options::KafkaOptions,
};

/// Encodes batches as records for the sink's topic.
pub struct RecordEncoder {
    kind: Kind,
    /// The indices of the key columns, and their encoder.
    key: Option<(Vec<usize>, Box<dyn EncodeRecords>)>,
    value: (Vec<usize>, Box<dyn EncodeRecords>),
    metadata: WrittenMetadata,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Rows,
    Changes,
    Upserts,
}

impl RecordEncoder {
    /// Creates an encoder for rows with the sink's physical columns and its written metadata columns.
    pub async fn new(sink: &SinkDescriptor, schema: &Schema, options: &KafkaOptions) -> Result<Self> {
        let schemas = RecordSchemas::of(&sink.table, options)?;
        let (topic, timeout) = (options.sink_topic()?, options.properties.api_timeout());
        let metadata = WrittenMetadata::of(&sink.table, schema)?;
        let positions = metadata.physical_positions(sink.table.columns.len());
        let column = |name: &str| {
            let position = sink.table.columns.iter().position(|column| column.name == name);
            let position = position.map(|position| positions[position]);
            position.ok_or_else(|| Error::Internal(format!("column `{name}` is not in the table")))
        };
        let key = match &options.key {
            None => None,
            Some(format) => {
                let columns =
                    options.key_fields.iter().map(|name| column(name)).collect::<Result<Vec<_>>>()?;
                let encoder = format.encoder(&schemas.key, topic, timeout).await?;
                Some((columns, encoder))
            }
        };
        let value = &options.value;
        let encoder = value.encoder(&schemas.value, topic, timeout).await?;
        let in_value = |(position, source): (usize, &ColumnSource)| {
            matches!(source, ColumnSource::Value(_)).then_some(positions[position])
        };
        let columns = schemas.physical.iter().enumerate().filter_map(in_value).collect();
        let kind = match value.format.is_changelog() {
            true => Kind::Changes,
            false if options.is_upsert() => Kind::Upserts,
            false => Kind::Rows,
        };
        Ok(Self { kind, key, value: (columns, encoder), metadata })
    }

    /// Encodes a batch in row order. An updating batch has its weights in the last column.
    pub fn encode(&mut self, rows: &RecordBatch) -> Result<Vec<Record>> {
        let weights = match is_updating(&rows.schema()) {
            true => Some(rows.column(rows.num_columns() - 1).as_primitive::<Int64Type>().clone()),
            false => None,
        };
        match self.kind {
            Kind::Rows => self.rows(rows, weights.as_ref()),
            Kind::Changes => self.changes(rows, weights.as_ref()),
            Kind::Upserts => self.upserts(rows, weights.as_ref()),
        }
    }

    /// Returns a record for each row, with its key and metadata but no value.
    fn tombstones(&mut self, rows: &RecordBatch) -> Result<Vec<Record>> {
        let mut records = vec![Record::default(); rows.num_rows()];
        if let Some((columns, encoder)) = &mut self.key {
            for (record, key) in records.iter_mut().zip(encoder.encode(&project(rows, columns)?, None)?) {
                record.key = Some(key);
            }
        }
        self.metadata.apply(rows, &mut records)?;
        Ok(records)
    }

    fn rows(&mut self, rows: &RecordBatch, weights: Option<&Int64Array>) -> Result<Vec<Record>> {
        if weights.is_some_and(|weights| weights.values().iter().any(|weight| *weight < 0)) {
            return Err(Error::Invalid(
                "the query retracts rows, which connector `kafka` cannot write in this format; use \
                 `upsert-kafka` or the format `debezium-json`"
                    .to_owned(),
            ));
        }
        self.changes(rows, None)
    }

    /// Returns a record for each row, or with `weights` for each unit of a row's weight.
    fn changes(&mut self, rows: &RecordBatch, weights: Option<&Int64Array>) -> Result<Vec<Record>> {
        let mut records = self.tombstones(rows)?;
        if let Some(weights) = weights {
            let repeated = |(record, weight): (Record, &i64)| {
                std::iter::repeat_n(record, weight.unsigned_abs() as usize)
            };
            records = records.into_iter().zip(weights.values()).flat_map(repeated).collect();
        }
        let values = self.value.1.encode(&project(rows, &self.value.0)?, weights)?;
        for (record, value) in records.iter_mut().zip(values) {
            record.value = Some(value);
        }
        Ok(records)
    }

    /// Compacts an updating batch to one record per key: the new row, or a tombstone.
    fn upserts(&mut self, rows: &RecordBatch, weights: Option<&Int64Array>) -> Result<Vec<Record>> {
        let mut records = self.changes(rows, None)?;
        if weights.is_none() {
            return Ok(records);
        }
        let keys: Vec<Option<&[u8]>> = records.iter().map(|record| record.key.as_deref()).collect();
        let last = last_of_each_key(&keys, &records, weights);
        let take = |(row, exists): (usize, bool)| {
            let record = std::mem::take(&mut records[row]);
            if exists { record } else { Record { value: None, ..record } }
        };
        Ok(last.into_iter().map(take).collect())
    }
}

fn project(rows: &RecordBatch, columns: &[usize]) -> Result<RecordBatch> {
    rows.project(columns).map_err(|error| Error::Rows(error.into()))
}
