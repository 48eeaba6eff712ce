//! Encodes batches of one or two columns as a SequenceFile.

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch},
    datatypes::{
        ArrowPrimitiveType, DataType, Field, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type,
        Int64Type, Schema,
    },
};
use bytes::Bytes;
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_graph::options::MemorySize;

use super::{
    codec,
    columns::{self, KEY, PARTS, VALUE},
    header::Header,
    records::BUFFER_BYTES_MAX,
    writable::{Writable, put_text, put_vlong},
};
use crate::{compression::Compression, encode_file::EncodeFile, schema};

/// The default `sequence-file.block.size`, which is Hadoop's.
const BLOCK_BYTES: u64 = 1_000_000;
/// The bytes of records between two sync markers, as in Hadoop 3.
const SYNC_INTERVAL_BYTES: usize = 100 << 10;
/// Keeps a block of two such values, and of the records before them, within what the reader accepts.
const VALUE_BYTES_MAX: usize = BUFFER_BYTES_MAX / 4;

/// The encoder of the `sequence-file` format.
pub struct SequenceFileEncoder {
    header: Header,
    /// The position of the key's column and the value's. A part without a column is a `NullWritable`.
    positions: [Option<usize>; 2],
    codec: Option<codec::Encoder>,
    /// The size at which a block ends, or a sync marker is written.
    segment_bytes: usize,
    bytes_since_sync: usize,
    /// The lengths of the block's keys, its keys, and the same for its values.
    block: [Vec<u8>; 4],
    block_rows: i64,
    rows: usize,
    output: Vec<u8>,
}

impl SequenceFileEncoder {
    /// Starts a file with the table's `sequence-file.*` options.
    pub fn new(options: TableOptions<'_>, table: &Schema) -> Result<Self> {
        let chosen =
            PARTS.map(|part| options.text(&format!("sequence-file.{part}.class")).and_then(Writable::named));
        let parts = columns::parts(table, if chosen[VALUE] == Some(Writable::Null) { KEY } else { VALUE })?;
        let positions = [KEY, VALUE].map(|part| parts.iter().position(|other| *other == part));
        let class_of =
            |part: usize| class(part, chosen[part], positions[part].map(|position| table.field(position)));
        let compression =
            options.text("sequence-file.compression").map_or(Compression::None, Compression::named);
        let is_compressed = compression != Compression::None;
        let by_record = options
            .text("sequence-file.compression.type")
            .is_some_and(|kind| kind.eq_ignore_ascii_case("record"));
        let header = Header {
            classes: [class_of(KEY)?, class_of(VALUE)?],
            compression,
            has_blocks: is_compressed && !by_record,
            marker: rand::random(),
        };
        let default_bytes = if header.has_blocks { BLOCK_BYTES } else { SYNC_INTERVAL_BYTES as u64 };
        let MemorySize(segment_bytes) =
            options.value("sequence-file.block.size").unwrap_or(MemorySize(default_bytes));
        Ok(Self {
            output: header.encode(),
            header,
            positions,
            codec: is_compressed.then(|| codec::Encoder::new(compression)).transpose()?,
            segment_bytes: segment_bytes.min(VALUE_BYTES_MAX as u64) as usize,
            bytes_since_sync: 0,
            block: Default::default(),
            block_rows: 0,
            rows: 0,
        })
    }

    fn serialize(&self, batch: &RecordBatch, part: usize) -> Result<Serialized> {
        let Some(position) = self.positions[part] else {
            return Ok(Serialized { bytes: Vec::new(), offsets: vec![0; batch.num_rows() + 1] });
        };
        let (class, array) = (self.header.classes[part], batch.column(position));
        let refuse = |row: usize, problem: &str| {
            let (name, row) = (batch.schema_ref().field(position).name(), self.rows + row + 1);
            Err(Error::Invalid(format!("column `{name}` in row {row} of a SequenceFile {problem}")))
        };
        if let Some(row) = array.nulls().and_then(|nulls| nulls.iter().position(|is_valid| !is_valid)) {
            let name = class.name();
            return refuse(
                row,
                &format!("is NULL, which {name} cannot hold; use COALESCE, or filter such rows out"),
            );
        }
        let stored = schema::cast(array, &class.data_type()).map_err(|error| Error::Rows(error.into()))?;
        let serialized = Serialized::of(class, &stored);
        let too_long = serialized.iter().position(|value| value.len() > VALUE_BYTES_MAX);
        match too_long {
            Some(row) => refuse(row, "is longer than 128 MB; shorten it, or write `parquet`"),
            None => Ok(serialized),
        }
    }

    fn add_to_block(&mut self, record: [&[u8]; 2]) -> Result<()> {
        for (part, bytes) in record.into_iter().enumerate() {
            put_vlong(&mut self.block[2 * part], bytes.len() as i64);
            self.block[2 * part + 1].extend_from_slice(bytes);
        }
        self.block_rows += 1;
        if self.block_bytes() >= self.segment_bytes { self.flush() } else { Ok(()) }
    }

    fn add_record(&mut self, [key, value]: [&[u8]; 2]) -> Result<()> {
        if self.bytes_since_sync >= self.segment_bytes {
            self.output.extend(self.header.sync());
            self.bytes_since_sync = 0;
        }
        // The record's length is known only once its value is compressed.
        let start = self.output.len();
        self.output.extend((key.len() as u64).to_be_bytes());
        self.output.extend_from_slice(key);
        match &mut self.codec {
            Some(codec) => codec.compress(value, &mut self.output)?,
            None => self.output.extend_from_slice(value),
        }
        let bytes = self.output.len() - start;
        self.output[start..start + 4].copy_from_slice(&(bytes as u32 - 8).to_be_bytes());
        self.bytes_since_sync += bytes;
        Ok(())
    }

    fn block_bytes(&self) -> usize {
        self.block.iter().map(Vec::len).sum()
    }
}

impl EncodeFile for SequenceFileEncoder {
    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let (keys, values) = (self.serialize(batch, KEY)?, self.serialize(batch, VALUE)?);
        for (key, value) in keys.iter().zip(values.iter()) {
            match self.header.has_blocks {
                true => self.add_to_block([key, value])?,
                false => self.add_record([key, value])?,
            }
        }
        self.rows += batch.num_rows();
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        let (Some(codec), 1..) = (&mut self.codec, self.block_rows) else { return Ok(()) };
        self.output.extend(self.header.sync());
        put_vlong(&mut self.output, std::mem::take(&mut self.block_rows));
        for buffer in &mut self.block {
            let mut compressed = Vec::new();
            codec.compress(&std::mem::take(buffer), &mut compressed)?;
            put_text(&mut self.output, &compressed);
        }
        Ok(())
    }

    fn take(&mut self) -> Bytes {
        std::mem::take(&mut self.output).into()
    }

    fn held_bytes(&self) -> usize {
        self.block_bytes() + self.output.len()
    }

    fn finish(mut self: Box<Self>) -> Result<Bytes> {
        self.flush()?;
        Ok(self.take())
    }
}

/// Returns the class of a part. The table must be able to read what it writes.
fn class(part: usize, chosen: Option<Writable>, column: Option<&Field>) -> Result<Writable> {
    let part = PARTS[part];
    let Some(column) = column else {
        return match chosen {
            None | Some(Writable::Null) => Ok(Writable::Null),
            Some(_) => Err(Error::InvalidOption(format!(
                "option `sequence-file.{part}.class` needs a column for the {part}; declare two columns"
            ))),
        };
    };
    let (name, data_type) = (column.name(), column.data_type());
    match chosen.or_else(|| Writable::of_type(data_type)) {
        Some(Writable::Bytes) if *data_type == DataType::Utf8View => Ok(Writable::Bytes),
        Some(class) if class != Writable::Null && class.data_type() == *data_type => Ok(class),
        Some(class) => Err(Error::InvalidOption(format!(
            "option `sequence-file.{part}.class` cannot be `{}` for column `{name}` of type {}; change the \
             column's type, or omit the option",
            class.name(),
            schema::type_text(data_type)
        ))),
        None => Err(Error::Unsupported(format!(
            "format `sequence-file` cannot hold the type {} of column `{name}`; declare it as STRING, BYTES, \
             BOOLEAN, an integer, FLOAT or DOUBLE",
            schema::type_text(data_type)
        ))),
    }
}

/// The keys or the values of a batch, as their class writes them.
struct Serialized {
    bytes: Vec<u8>,
    offsets: Vec<usize>,
}

impl Serialized {
    /// `array` has the type of the class, and no NULL.
    fn of(class: Writable, array: &ArrayRef) -> Self {
        fn numbers<T: ArrowPrimitiveType>(array: &ArrayRef) -> impl Iterator<Item = T::Native> {
            array.as_primitive::<T>().values().iter().copied()
        }
        match class {
            Writable::Text => Self::each(array.as_string_view().bytes_iter(), put_text),
            Writable::Bytes => Self::each(array.as_binary::<i32>().iter().flatten(), |bytes, value| {
                bytes.extend((value.len() as u32).to_be_bytes());
                bytes.extend_from_slice(value);
            }),
            Writable::Null => Self::each(0..array.len(), |_, _| {}),
            Writable::Boolean => {
                Self::fixed(array.as_boolean().values().iter().map(|value| [u8::from(value)]))
            }
            Writable::Byte => Self::fixed(numbers::<Int8Type>(array).map(i8::to_be_bytes)),
            Writable::Short => Self::fixed(numbers::<Int16Type>(array).map(i16::to_be_bytes)),
            Writable::Int => Self::fixed(numbers::<Int32Type>(array).map(i32::to_be_bytes)),
            Writable::Long => Self::fixed(numbers::<Int64Type>(array).map(i64::to_be_bytes)),
            Writable::VInt => Self::each(numbers::<Int32Type>(array).map(i64::from), put_vlong),
            Writable::VLong => Self::each(numbers::<Int64Type>(array), put_vlong),
            Writable::Float => Self::fixed(numbers::<Float32Type>(array).map(f32::to_be_bytes)),
            Writable::Double => Self::fixed(numbers::<Float64Type>(array).map(f64::to_be_bytes)),
        }
    }

    fn fixed<const N: usize>(values: impl Iterator<Item = [u8; N]>) -> Self {
        Self::each(values, |bytes, value| bytes.extend(value))
    }

    fn each<T>(values: impl Iterator<Item = T>, put: impl Fn(&mut Vec<u8>, T)) -> Self {
        let (mut bytes, mut offsets) = (Vec::new(), vec![0]);
        offsets.extend(values.map(|value| {
            put(&mut bytes, value);
            bytes.len()
        }));
        Self { bytes, offsets }
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.offsets.windows(2).map(|ends| &self.bytes[ends[0]..ends[1]])
    }
}
