//! Writes the header of an Avro file, or reads it and amends it for `arrow-avro`.
//!
//! Flink's schema is a union of null and the record, but the library needs a record. A union is encoded as
//! its branch number and then the value, so the same bytes are a record that begins with one more field.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::{Value, json};
use thalweg_plan::functions::zone::Zone;

pub use super::binary::MARKER_BYTES;
use super::{
    binary::{file_header, take_metadata},
    calendar::Calendar,
    schema::Schema,
};
use crate::{
    rebase::{self, SPARK_LEGACY, SPARK_VERSION},
    schema::StoredField,
};

const SCHEMA: &[u8] = b"avro.schema";
const CODEC: &[u8] = b"avro.codec";
/// The key by which Hive states whether a file's calendar is Gregorian.
const HIVE_GREGORIAN: &str = "writer.proleptic";

/// What a file states about its rows.
#[derive(Debug, Clone)]
pub struct Header {
    /// The encoded header, with a record as its schema.
    pub amended: Bytes,
    pub codec: String,
    /// If the schema is a union, the record's branch. Each row then has its branch as the first field.
    pub record_branch: Option<i64>,
    /// Whether early dates are [Julian](rebase), if the writer is known.
    is_julian: Option<bool>,
    /// Whether early instants assume the offsets of Java's old classes, if their dates are Julian.
    has_java_offsets: bool,
}

impl Header {
    /// Parses a whole header. Returns `None` if it is malformed.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes;
        let mut entries = take_metadata(&mut rest).ok()?;
        let text = |key: &str| str::from_utf8(entries.get(key.as_bytes())?).ok();
        let codec =
            entries.get(CODEC).map_or("null".into(), |name| String::from_utf8_lossy(name).into_owned());
        let has_zone = text("writer.time.zone").is_some();
        let is_julian = match (text(HIVE_GREGORIAN), text(SPARK_VERSION)) {
            (Some(is_gregorian), _) => Some(is_gregorian == "false"),
            (_, Some(version)) => Some(rebase::is_before(version, [3, 0]) || text(SPARK_LEGACY).is_some()),
            // Hive 3.1 is Gregorian, and names its zone but no calendar.
            (None, None) => has_zone.then_some(false),
        };
        let has_java_offsets = text("writer.zone.conversion.legacy").map_or(!has_zone, |set| set == "true");
        let (record_branch, record) = record_of_union(entries.get(SCHEMA)?).unzip();
        entries.extend(record.as_ref().map(|record| (SCHEMA, record.as_bytes())));
        let amended = file_header(&entries, rest.get(..MARKER_BYTES)?).into();
        Some(Self { amended, codec, record_branch, is_julian, has_java_offsets })
    }

    /// Returns the file's calendar. The table's fills in what the file does not state.
    pub fn calendar(&self, table: Calendar) -> Calendar {
        Calendar {
            is_julian: self.is_julian.unwrap_or(table.is_julian),
            zone: if self.has_java_offsets { table.zone } else { Zone::UTC },
        }
    }

    /// Returns the amended schema.
    fn schema(&self) -> Option<&str> {
        str::from_utf8(take_metadata(&mut &self.amended[..]).ok()?.get(SCHEMA)?).ok()
    }

    /// Parses the amended schema, and checks the limits that `arrow-avro` lacks.
    pub fn checked_schema(&self) -> Result<Schema, String> {
        let schema = Schema::parse(self.schema().ok_or("it is not UTF-8")?, &[])?;
        schema.check_expanded().map(|()| schema)
    }

    /// Returns the names and field ids of the record's fields.
    pub fn stored_columns(&self) -> Option<Vec<StoredField>> {
        let mut fields = stored_fields(&serde_json::from_str(self.schema()?).ok()?);
        Some(fields.split_off(usize::from(self.record_branch.is_some())))
    }

    /// Returns the sync marker, with which the header and every block end.
    pub fn marker(&self) -> &[u8] {
        &self.amended[self.amended.len() - MARKER_BYTES..]
    }
}

/// Returns the parts of a type: the fields of a record, the element of an array, or the key and value of a
/// map.
fn stored_fields(declared: &Value) -> Vec<StoredField> {
    let part = |declared| StoredField { children: stored_fields(declared), ..StoredField::default() };
    let field = |field: &Value| StoredField {
        name: field["name"].as_str().unwrap_or_default().to_owned(),
        id: field["field-id"].as_i64().and_then(|id| id.try_into().ok()),
        children: stored_fields(&field["type"]),
    };
    match (declared.as_array(), declared["type"].as_str()) {
        (Some(union), _) => union.iter().flat_map(stored_fields).collect(),
        (_, Some("record")) => declared["fields"].as_array().into_iter().flatten().map(field).collect(),
        (_, Some("array")) => vec![part(&declared["items"])],
        (_, Some("map")) => vec![StoredField::default(), part(&declared["values"])],
        _ => Vec::new(),
    }
}

/// Returns the header of a new file.
pub fn encode(schema: &str, codec: &str, calendar: Calendar, marker: &[u8; MARKER_BYTES]) -> Vec<u8> {
    let is_gregorian = (!calendar.is_julian).to_string();
    let entries = BTreeMap::from([
        (SCHEMA, schema.as_bytes()),
        (CODEC, codec.as_bytes()),
        (HIVE_GREGORIAN.as_bytes(), is_gregorian.as_bytes()),
    ]);
    file_header(&entries, marker)
}

/// Returns the record's branch and its amended schema, if `schema` is a union with a record.
fn record_of_union(schema: &[u8]) -> Option<(i64, String)> {
    let branches: Vec<Value> = serde_json::from_slice(schema).ok()?;
    let (branch, mut record) = (0..).zip(branches).find(|(_, branch)| branch["type"] == "record")?;
    record["fields"].as_array_mut()?.insert(0, json!({"name": "__union_branch", "type": "long"}));
    Some((branch, record.to_string()))
}
