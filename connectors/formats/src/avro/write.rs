//! Encodes batches as an Avro object container file.
//!
//! `arrow-avro` encodes the rows. Its own container would replace our schema, and make a block of each batch.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, RecordBatch},
    datatypes::{DataType, Field, FieldRef, Schema, SchemaRef},
    error::ArrowError,
};
use arrow_avro::{
    schema::SCHEMA_METADATA_KEY,
    writer::{Encoder, WriterBuilder, format::AvroBinaryFormat},
};
use bytes::Bytes;
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

use super::{binary::put_long, calendar::Calendar, header, lengths, mapping::derive};
use crate::{
    block_codec::{BlockCodec, failed},
    compress::Compressor,
    compression::Compression,
    encode_file::EncodeFile,
    schema,
};

/// The uncompressed size at which a block ends, as in Avro's Java library.
const BLOCK_BYTES: usize = 64_000;

/// The encoder of the `avro` format of files.
pub struct AvroEncoder {
    encoder: Encoder,
    /// The columns with the keys of their maps as strings.
    stored: SchemaRef,
    calendar: Calendar,
    /// Whether a `TIMESTAMP` is declared as an instant.
    is_legacy: bool,
    codec: Codec,
    marker: [u8; header::MARKER_BYTES],
    block: Vec<u8>,
    block_rows: usize,
    output: Vec<u8>,
}

enum Codec {
    None,
    /// Is followed by the checksum of the uncompressed bytes.
    Snappy(BlockCodec),
    Block(BlockCodec),
    Stream(Compression),
}

impl AvroEncoder {
    /// Starts a file with the table's `avro.*` options.
    pub fn new(options: TableOptions<'_>, columns: &Schema) -> Result<Self> {
        let is_legacy = options.value("avro.timestamp_mapping.legacy").unwrap_or(true);
        let (json, calendar) = (derive(columns.fields(), is_legacy)?, Calendar::of(options));
        let codec_name = options.text("avro.codec").unwrap_or("snappy").to_ascii_lowercase();
        let codec = Codec::named(&codec_name)?;
        let marker = rand::random();
        let for_hive = lengths::declared(&json, options);
        let output = header::encode(for_hive.as_ref().unwrap_or(&json), &codec_name, calendar, &marker);
        let stored = Schema::new(columns.fields().iter().map(with_string_keys).collect::<Vec<_>>());
        let declared = stored.clone().with_metadata(HashMap::from([(SCHEMA_METADATA_KEY.to_owned(), json)]));
        let encoder = WriterBuilder::new(declared).build_encoder::<AvroBinaryFormat>().map_err(unwritable)?;
        Ok(Self {
            encoder,
            stored: Arc::new(stored),
            calendar,
            is_legacy,
            codec,
            marker,
            block: Vec::new(),
            block_rows: 0,
            output,
        })
    }

    fn stored_values(&self, array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        let array: ArrayRef = match to {
            // In a list or a map, the library would subtract the offset of a slice from its positions.
            DataType::Boolean if array.offset() > 0 => {
                Arc::new(array.as_boolean().iter().collect::<BooleanArray>())
            }
            // Readers do not rebase local timestamps.
            DataType::Timestamp(_, None) if !self.is_legacy => Arc::clone(array),
            DataType::Date32 | DataType::Timestamp(..) => self.calendar.write(array)?,
            _ => Arc::clone(array),
        };
        schema::cast(&array, to)
    }
}

impl EncodeFile for AvroEncoder {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let stored = schema::convert_batch(batch, &self.stored, &|array, to| self.stored_values(array, to));
        self.encoder.encode(&stored.map_err(unwritable)?).map_err(unwritable)?;
        let rows = self.encoder.flush();
        let mut start = 0;
        for &end in &rows.offsets()[1..] {
            self.block_rows += 1;
            if self.block.len() + end - start >= BLOCK_BYTES {
                self.block.extend_from_slice(&rows.bytes()[start..end]);
                self.flush()?;
                start = end;
            }
        }
        self.block.extend_from_slice(&rows.bytes()[start..]);
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        if self.block_rows == 0 {
            return Ok(());
        }
        let (plain, output) = (&self.block[..], &mut self.output);
        put_long(output, std::mem::take(&mut self.block_rows) as i64);
        let mut put = |bytes: &[u8], checksum: &[u8]| {
            put_long(output, (bytes.len() + checksum.len()) as i64);
            [bytes, checksum, &self.marker].into_iter().for_each(|part| output.extend_from_slice(part));
        };
        match &mut self.codec {
            Codec::None => put(plain, &[]),
            Codec::Snappy(codec) => {
                put(codec.compress(plain).map_err(failed)?, &crc32fast::hash(plain).to_be_bytes());
            }
            Codec::Block(codec) => put(codec.compress(plain).map_err(failed)?, &[]),
            Codec::Stream(compression) => put(&Compressor::whole(*compression, plain)?, &[]),
        }
        self.block.clear();
        Ok(())
    }

    fn take(&mut self) -> Bytes {
        std::mem::take(&mut self.output).into()
    }

    fn held_bytes(&self) -> usize {
        self.block.len() + self.output.len()
    }

    fn finish(mut self: Box<Self>) -> Result<Bytes> {
        self.flush()?;
        Ok(self.take())
    }
}

impl Codec {
    /// Tables that are only read may name any codec, so the option is checked here.
    fn named(name: &str) -> Result<Self> {
        Ok(match name {
            "null" => Codec::None,
            "snappy" => Codec::Snappy(BlockCodec::snappy()),
            "deflate" => Codec::Block(BlockCodec::deflate()),
            "zstandard" => Codec::Block(BlockCodec::zstd().map_err(failed)?),
            "bzip2" => Codec::Stream(Compression::Bzip2),
            "xz" => Codec::Stream(Compression::Xz),
            other => {
                return Err(Error::InvalidOption(format!(
                    "option `avro.codec` cannot be `{other}`: expected one of `null`, `snappy`, `deflate`, \
                     `zstandard`, `bzip2`, `xz`"
                )));
            }
        })
    }
}

fn with_string_keys(field: &FieldRef) -> FieldRef {
    let mut children: Vec<_> = schema::children(field.data_type()).iter().map(with_string_keys).collect();
    if let DataType::Map(..) = field.data_type() {
        children[0] = Arc::new(Field::new(children[0].name(), DataType::Utf8, false));
    }
    Arc::new(Field::clone(field).with_data_type(schema::with_children(field.data_type(), children)))
}

fn unwritable(error: impl Into<ArrowError>) -> Error {
    Error::Rows(error.into().into())
}
