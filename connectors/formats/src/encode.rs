//! Encodes batches as files for sinks. Encoders do no I/O: the caller takes the bytes and writes them.

use arrow::datatypes::SchemaRef;
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

pub use crate::encode_file::EncodeFile;
use crate::{
    FileFormat,
    avro::AvroEncoder,
    csv::CsvWriter,
    encode_file::text_encoder,
    hive_text::{self, HiveTextWriter},
    json::{self, JsonWriter},
    orc::OrcEncoder,
    parquet::writer::ParquetEncoder,
    sequence_file::SequenceFileEncoder,
};

/// Creates an encoder for one file. Fails if an option or a column does not suit the format.
pub fn encoder(
    format: FileFormat,
    options: TableOptions<'_>,
    schema: &SchemaRef,
) -> Result<Box<dyn EncodeFile>> {
    match format {
        FileFormat::Parquet => Ok(Box::new(ParquetEncoder::new(options, schema)?)),
        FileFormat::Csv => {
            let (writer, mut needs_header) = (CsvWriter::new(options), options.is_set("csv.header"));
            Ok(text_encoder(move |batch, out| {
                if std::mem::take(&mut needs_header) {
                    writer.write_header(batch.schema_ref(), out);
                }
                writer.write(batch, out).map_err(rows)
            }))
        }
        FileFormat::Json => {
            let writer = JsonWriter::of(options, "json");
            Ok(text_encoder(move |batch, out| writer.write(batch, out).map_err(rows)))
        }
        FileFormat::Avro => Ok(Box::new(AvroEncoder::new(options, schema)?)),
        FileFormat::Orc => Ok(Box::new(OrcEncoder::new(options, schema)?)),
        FileFormat::SequenceFile if hive_text::is_in_sequence_file(options) => Err(Error::Unsupported(
            "SequenceFiles of Hive's text rows can be read but not written; use another format".to_owned(),
        )),
        FileFormat::SequenceFile => Ok(Box::new(SequenceFileEncoder::new(options, schema)?)),
        FileFormat::HiveText => {
            let writer = HiveTextWriter::new(options, schema)?;
            Ok(text_encoder(move |batch, out| writer.write(batch, out)))
        }
    }
}

fn rows(error: impl Into<datafusion::error::DataFusionError>) -> Error {
    Error::Rows(error.into())
}

/// Returns the chrono format that the option `name` selects: `SQL` (the default) or `ISO-8601`.
pub fn json_timestamp_format(options: TableOptions<'_>, name: &str) -> &'static str {
    json::timestamp_format(options, name)
}
