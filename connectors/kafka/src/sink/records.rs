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

use super::{producer::ProducerRecords, written_metadata::WrittenMetadata};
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
    pub fn encode(&mut self, rows: &RecordBatch) -> Result<ProducerRecords> {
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

    fn rows(&mut self, rows: &RecordBatch, weights: Option<&Int64Array>) -> Result<ProducerRecords> {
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
    fn changes(&mut self, rows: &RecordBatch, weights: Option<&Int64Array>) -> Result<ProducerRecords> {
        let mut records = ProducerRecords::default();
        if let Some((columns, encoder)) = &mut self.key {
            records.keys = Some(encoder.encode_all(&project(rows, columns)?, None)?);
        }
        self.metadata.apply(rows, &mut records)?;
        records.values = self.value.1.encode_all(&project(rows, &self.value.0)?, weights)?;
        records.selection = weights.map(|weights| {
            let repeated = |row| std::iter::repeat_n(row, weights.value(row).unsigned_abs() as usize);
            (0..weights.len()).flat_map(repeated).zip((0..).map(Some)).collect()
        });
        // Without this, an encoder that drops rows would pair keys with the values of other rows.
        let expected = records.selection.as_ref().map_or(rows.num_rows(), Vec::len);
        if records.values.count() != expected
            || records.keys.as_ref().is_some_and(|keys| keys.count() != rows.num_rows())
        {
            return Err(Error::Internal("the format has not written one record for each row".to_owned()));
        }
        Ok(records)
    }

    /// Compacts an updating batch to one record per key: the new row, or a tombstone.
    fn upserts(&mut self, rows: &RecordBatch, weights: Option<&Int64Array>) -> Result<ProducerRecords> {
        let mut records = self.changes(rows, None)?;
        if weights.is_none() {
            return Ok(records);
        }
        let keys: Vec<Option<&[u8]>> = records.iter().map(|record| record.key).collect();
        let last = last_of_each_key(&keys, &Vec::from_iter(records.iter()), weights);
        records.selection =
            Some(last.into_iter().map(|(row, exists)| (row, exists.then_some(row))).collect());
        Ok(records)
    }
}

fn project(rows: &RecordBatch, columns: &[usize]) -> Result<RecordBatch> {
    rows.project(columns).map_err(|error| Error::Rows(error.into()))
}
