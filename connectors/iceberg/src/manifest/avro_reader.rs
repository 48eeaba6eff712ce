//! Reads an Avro file record by record, and finds fields by their Iceberg ids.
//!
//! Values borrow from the file's blocks, and arrays are decoded only when asked for. So the column metrics of
//! a file that a filter excludes by its partition cost no allocation.

use std::{borrow::Cow, collections::HashMap, io::Read};

use serde_json::Value as Json;
use thalweg_connector_core::error::Cause;
use thalweg_formats::avro::binary::{
    MARKER_BYTES, TRUNCATED, take, take_bytes, take_items, take_long, take_metadata,
};

/// The result of decoding. The caller adds the file's name to an error.
pub type Decoded<T> = Result<T, Cause>;

const BLOCK_BYTES_MAX: u64 = 1 << 30;
/// Three bytes of Snappy give at most 64.
const SNAPPY_RATIO_MAX: usize = 22;

/// An Avro type, reduced to how its values are encoded.
#[derive(Debug, Clone)]
pub enum Encoding {
    Null,
    Boolean,
    Long,
    Float,
    Double,
    Bytes,
    Fixed(usize),
    Union(Vec<Encoding>),
    Array(Box<Encoding>),
    /// The fields with their ids.
    Record(Vec<(i64, Encoding)>),
}

/// A decoded value. A boolean is a `Long`, and a string is `Bytes`.
#[derive(Debug)]
pub enum Value<'a> {
    Null,
    Long(i64),
    Double(f64),
    Bytes(&'a [u8]),
    /// The encoding of the items, and the array's bytes.
    Array(&'a Encoding, &'a [u8]),
    Record(Vec<(i64, Value<'a>)>),
}

impl<'a> Value<'a> {
    /// Returns a record's field, which is null if the record lacks it.
    pub fn field(&self, id: i64) -> &Value<'a> {
        let Value::Record(fields) = self else { return &Value::Null };
        fields.iter().find(|(own, _)| *own == id).map_or(&Value::Null, |(_, value)| value)
    }

    /// Returns the key and the value of an entry of a map whose keys are field ids.
    pub fn entry(&self) -> Option<(i32, &Value<'a>)> {
        let Value::Record(fields) = self else { return None };
        let [(_, key), (_, value)] = fields.as_slice() else { return None };
        Some((key.long()? as i32, value))
    }

    /// Returns an `int`, a `long` or a boolean.
    pub fn long(&self) -> Option<i64> {
        if let Value::Long(value) = self { Some(*value) } else { None }
    }

    /// Returns a `bytes`, a `fixed` or a string.
    pub fn bytes(&self) -> Option<&'a [u8]> {
        if let Value::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    /// Returns a string, unless it is not UTF-8.
    pub fn text(&self) -> Option<String> {
        str::from_utf8(self.bytes()?).ok().map(str::to_owned)
    }

    /// Converts each item of an array. Null has no items.
    pub fn items<T>(&self, convert: impl Fn(Value<'a>) -> Option<T>) -> Decoded<Vec<T>> {
        let mut items = Vec::new();
        if let Value::Array(encoding, mut input) = *self {
            take_items::<Cause>(&mut input, |input| {
                items.push(
                    convert(take_value(input, encoding)?).ok_or("an item of an array has the wrong type")?,
                );
                Ok(())
            })?;
        }
        Ok(items)
    }
}

/// Calls `each` for every record of a file.
pub fn for_each_record(file: &[u8], mut each: impl FnMut(Value<'_>) -> Decoded<()>) -> Decoded<()> {
    let mut input = file;
    let header = take_metadata(&mut input)?;
    let schema = serde_json::from_slice(header.get(&b"avro.schema"[..]).ok_or("it has no schema")?)?;
    let encoding = parse_schema(&schema, &mut HashMap::new()).ok_or("its schema is not supported")?;
    let codec = header.get(&b"avro.codec"[..]).copied().unwrap_or(b"null");
    let marker = take(&mut input, MARKER_BYTES)?;
    while !input.is_empty() {
        let count = take_long(&mut input)?;
        let block = decompress(codec, take_bytes(&mut input)?)?;
        if take(&mut input, MARKER_BYTES)? != marker {
            return Err("a block ends without the sync marker".into());
        }
        let mut records = &block[..];
        for _ in 0..count {
            let before = records.len();
            each(take_value(&mut records, &encoding)?)?;
            // Otherwise a count alone could give records for ever.
            if records.len() == before {
                return Err("its records take no bytes".into());
            }
        }
        if !records.is_empty() {
            return Err("a block has more bytes than its records take".into());
        }
    }
    Ok(())
}

fn decompress<'a>(codec: &[u8], block: &'a [u8]) -> Decoded<Cow<'a, [u8]>> {
    let mut plain = Vec::new();
    match codec {
        b"null" => return Ok(block.into()),
        b"deflate" => {
            _ = flate2::bufread::DeflateDecoder::new(block).take(BLOCK_BYTES_MAX).read_to_end(&mut plain)?
        }
        b"zstandard" => {
            _ = zstd::Decoder::with_buffer(block)?.take(BLOCK_BYTES_MAX).read_to_end(&mut plain)?
        }
        b"snappy" => {
            let (compressed, checksum) = block.split_last_chunk::<4>().ok_or(TRUNCATED)?;
            if snap::raw::decompress_len(compressed)? > compressed.len() * SNAPPY_RATIO_MAX {
                return Err("a block states an impossible length".into());
            }
            plain = snap::raw::Decoder::new().decompress_vec(compressed)?;
            let mut found = flate2::Crc::new();
            found.update(&plain);
            if found.sum().to_be_bytes() != *checksum {
                return Err("a block does not match its checksum".into());
            }
        }
        other => {
            return Err(format!("the codec `{}` is not supported", String::from_utf8_lossy(other)).into());
        }
    }
    Ok(plain.into())
}

fn parse_schema(schema: &Json, named: &mut HashMap<String, Encoding>) -> Option<Encoding> {
    if let Some(branches) = schema.as_array() {
        return branches
            .iter()
            .map(|branch| parse_schema(branch, named))
            .collect::<Option<_>>()
            .map(Encoding::Union);
    }
    Some(match schema.as_str().or(schema["type"].as_str())? {
        "null" => Encoding::Null,
        "boolean" => Encoding::Boolean,
        "int" | "long" => Encoding::Long,
        "float" => Encoding::Float,
        "double" => Encoding::Double,
        "string" | "bytes" => Encoding::Bytes,
        "array" => Encoding::Array(Box::new(parse_schema(schema.get("items")?, named)?)),
        "fixed" => {
            let fixed = Encoding::Fixed(usize::try_from(schema["size"].as_u64()?).ok()?);
            named.insert(schema["name"].as_str()?.to_owned(), fixed.clone());
            fixed
        }
        "record" => {
            let field = |field: &Json| {
                // BigQuery gives no ids to the keys and values of maps.
                let is_of_map = field["name"] == "key" || field["name"] == "value";
                let id = field["field-id"].as_i64().or(is_of_map.then_some(-1))?;
                Some((id, parse_schema(&field["type"], named)?))
            };
            Encoding::Record(schema["fields"].as_array()?.iter().map(field).collect::<Option<_>>()?)
        }
        name => named.get(name)?.clone(),
    })
}

fn take_value<'a>(input: &mut &'a [u8], encoding: &'a Encoding) -> Decoded<Value<'a>> {
    Ok(match encoding {
        Encoding::Null => Value::Null,
        Encoding::Boolean => Value::Long(take(input, 1)?[0].into()),
        Encoding::Long => Value::Long(take_long(input)?),
        Encoding::Float => Value::Double(f32::from_le_bytes(take(input, 4)?.try_into()?).into()),
        Encoding::Double => Value::Double(f64::from_le_bytes(take(input, 8)?.try_into()?)),
        Encoding::Bytes => Value::Bytes(take_bytes(input)?),
        Encoding::Fixed(length) => Value::Bytes(take(input, *length)?),
        Encoding::Union(branches) => {
            let branch = branches.get(take_long(input)? as usize).ok_or("a union has no such branch")?;
            take_value(input, branch)?
        }
        Encoding::Array(item) => {
            let array = Value::Array(item, input);
            take_items(input, |input| skip(input, item))?;
            array
        }
        Encoding::Record(fields) => {
            let mut values = Vec::with_capacity(fields.len());
            for (id, field) in fields {
                values.push((*id, take_value(input, field)?));
            }
            Value::Record(values)
        }
    })
}

fn skip<'a>(input: &mut &'a [u8], encoding: &'a Encoding) -> Decoded<()> {
    match encoding {
        Encoding::Long => take_long(input).map(drop).map_err(Cause::from),
        Encoding::Bytes => take_bytes(input).map(drop).map_err(Cause::from),
        Encoding::Record(fields) => fields.iter().try_for_each(|(_, field)| skip(input, field)),
        other => take_value(input, other).map(drop),
    }
}

#[cfg(test)]
mod tests {
    use thalweg_formats::avro::binary::{file_header, put_bytes, put_long};

    use super::*;

    /// Returns the number of records in a file of one block, or the error.
    fn count(schema: &str, codec: &str, stated: i64, block: &[u8]) -> String {
        let marker = [7; MARKER_BYTES];
        let metadata = [(&b"avro.schema"[..], schema.as_bytes()), (b"avro.codec", codec.as_bytes())];
        let mut file = file_header(&metadata.into(), &marker);
        put_long(&mut file, stated);
        put_bytes(&mut file, block);
        file.extend(marker);
        let mut records = 0;
        let read = for_each_record(&file, |_| {
            records += 1;
            Ok(())
        });
        read.map_or_else(|error| error.to_string(), |()| records.to_string())
    }

    #[test]
    fn a_wrong_count_is_noticed() {
        assert_eq!(count(r#""int""#, "null", 2, &[2, 4]), "2");
        for stated in [1, -2] {
            assert_eq!(
                count(r#""int""#, "null", stated, &[2, 4]),
                "a block has more bytes than its records take"
            );
        }
        assert_eq!(count(r#""null""#, "null", i64::MAX, &[]), "its records take no bytes");
    }

    #[test]
    fn a_damaged_snappy_block_is_noticed() {
        let read = |block: &[u8]| count(r#""int""#, "snappy", 1, block);
        assert_eq!(read(b"\x01\0\x02\x3c\x0c\x8e\xa1"), "1");
        assert_eq!(read(b"\x01\0\x04\x3c\x0c\x8e\xa1"), "a block does not match its checksum");
        assert_eq!(read(b"\xff\xff\xff\xff\x0f\0\0\0\0"), "a block states an impossible length");
    }
}
