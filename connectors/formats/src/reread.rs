//! Reads back a file that an encoder wrote, so that a streaming sink can merge its small ones.

use std::sync::Arc;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use crate::{
    FileFormat, avro,
    blocks::{CHUNK_BYTES, TextRange},
    orc, sequence_file,
};

const BATCH_ROWS: usize = 8192;

/// Reads all rows of an Avro file, an ORC file or a SequenceFile that occupies the range of `part`.
pub fn rows(
    format: FileFormat,
    options: TableOptions<'_>,
    part: TextRange,
    schema: &SchemaRef,
) -> BoxStream<'static, Result<RecordBatch>> {
    let (chunks, schema) = (part.stored(part.range.clone(), CHUNK_BYTES), Arc::clone(schema));
    match format {
        FileFormat::Avro => avro::read_chunks(
            part.url,
            chunks,
            Arc::clone(&schema),
            schema,
            avro::Calendar::of(options),
            BATCH_ROWS,
        ),
        FileFormat::SequenceFile => sequence_file::read_chunks(&part.url, chunks, schema, BATCH_ROWS),
        FileFormat::Orc => {
            let (offset, file_bytes) = (part.range.start, part.range.end - part.range.start);
            orc::read(orc::OrcFile { offset, file_bytes, ..part.into() }, 0..file_bytes, schema, BATCH_ROWS)
        }
        other => {
            stream::iter([Err(Error::Internal(format!("`{}` is not merged by rows", other.name())))]).boxed()
        }
    }
}
