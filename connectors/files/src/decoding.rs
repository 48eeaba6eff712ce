//! Chooses the decoder for the splits of every format but Parquet.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::SchemaRef;
use futures::{StreamExt as _, TryStreamExt as _, stream::BoxStream};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_formats::{
    FileFormat, avro,
    csv::CsvDecoder,
    hive_text,
    json::JsonDecoder,
    legacy_rows,
    malformed::Decoded,
    options::HIVE_SERDE,
    orc::OrcScan,
    sequence_file,
    text::{self, DamagePolicy, TextRange},
};

/// Decodes the same columns of several splits.
pub struct SplitDecoder {
    pub format: FileFormat,
    options: BTreeMap<String, String>,
    /// The columns stored in the files, in table order.
    stored: SchemaRef,
    /// The indices in `stored` of the columns to read, in ascending order.
    projection: Vec<usize>,
    wanted: SchemaRef,
    batch_rows: usize,
    pub policy: DamagePolicy,
    pub orc: Arc<OrcScan>,
}

impl SplitDecoder {
    /// Prepares to read the columns `projection` of `stored`.
    pub fn new(
        format: FileFormat,
        options: BTreeMap<String, String>,
        stored: SchemaRef,
        projection: Vec<usize>,
        batch_rows: usize,
        policy: DamagePolicy,
    ) -> Result<Self> {
        let wanted = Arc::new(stored.project(&projection).map_err(|error| Error::Rows(error.into()))?);
        let is_hive = TableOptions(&options).is_set(HIVE_SERDE.name);
        let orc = OrcScan::new(Arc::clone(&stored), Arc::clone(&wanted), batch_rows, is_hive);
        Ok(Self { format, options, stored, projection, wanted, batch_rows, policy, orc })
    }

    /// Reads the rows that start in the range of `file`.
    pub fn decode(&self, file: TextRange) -> Result<BoxStream<'static, Result<Decoded>>> {
        let Self { stored, projection, wanted, batch_rows, policy, .. } = self;
        let options = TableOptions(&self.options);
        let of_text = |file, decoder: Box<dyn text::DecodeRecords>| {
            Ok(text::decode(file, legacy_rows::keep(decoder, options, stored, wanted), *policy))
        };
        let rows = match self.format {
            FileFormat::Csv => return of_text(file, Box::new(CsvDecoder::of(options, stored, projection)?)),
            FileFormat::Json => {
                return of_text(file, Box::new(JsonDecoder::of(options, stored, projection)?));
            }
            FileFormat::HiveText => return hive_text::read(file, options, stored, projection, *policy),
            FileFormat::SequenceFile if hive_text::is_in_sequence_file(options) => {
                return hive_text::read_sequence_file(file, options, stored, projection, *batch_rows);
            }
            FileFormat::SequenceFile => {
                sequence_file::read(file, Arc::clone(stored), Arc::clone(wanted), *batch_rows)
            }
            FileFormat::Avro => {
                let calendar = avro::Calendar::of(options);
                avro::read(file, Arc::clone(stored), Arc::clone(wanted), calendar, *batch_rows)
            }
            FileFormat::Orc => Arc::clone(&self.orc).read(file.clone().into(), file.range),
            FileFormat::Parquet => return Err(Error::Internal("Parquet has its own scan".to_owned())),
        };
        Ok(rows.map_ok(Decoded::Rows).boxed())
    }
}
