//! Encodes manifests of format version 2.

use serde_json::{Value as Json, json};
use thalweg_connector_core::error::Result;

use super::{
    avro_writer::{Encoder, list, map, optional, record, required},
    entry::{EntryStatus, FileContent, ManifestEntry},
    list::{FieldSummary, Manifest, ManifestCounts},
};
use crate::spec::{
    datum::Datum,
    metadata::{Snapshot, WRITTEN_VERSION},
    partition::{PartitionField, TypedSpec},
    schema::{Primitive, Schema},
};

/// Returns a manifest for `snapshot`, and its bytes. The entries are all of data files, or all of delete
/// files.
pub fn encode(
    path: String,
    snapshot: &Snapshot,
    table: &Schema,
    spec: &TypedSpec,
    entries: &[ManifestEntry],
) -> Result<(Manifest, Vec<u8>)> {
    let types = spec.writable_types()?;
    let has_deletes = entries.iter().any(|entry| entry.file.content != FileContent::Data);
    let (mut out, mut counts) = (Encoder::default(), ManifestCounts::default());
    for entry in entries {
        write_entry(&mut out, entry, &types);
        let position = match entry.status {
            EntryStatus::Added => 0,
            EntryStatus::Existing => 1,
            EntryStatus::Deleted => 2,
        };
        counts.files[position] += 1;
        counts.rows[position] += entry.file.rows;
    }
    let metadata = [
        ("schema", json!(table).to_string()),
        ("schema-id", table.schema_id.to_string()),
        ("partition-spec", json!(spec.spec.fields).to_string()),
        ("partition-spec-id", spec.spec.spec_id.to_string()),
        ("format-version", WRITTEN_VERSION.to_string()),
        ("content", if has_deletes { "deletes" } else { "data" }.to_owned()),
    ];
    let file = out.into_file(entries.len(), &schema(&spec.spec.fields, &types), &metadata);
    let live = entries.iter().filter(|entry| entry.status != EntryStatus::Deleted);
    let manifest = Manifest {
        path,
        bytes: file.len() as i64,
        spec_id: spec.spec.spec_id,
        has_deletes,
        sequence: snapshot.sequence_number,
        sequence_min: live.map(|entry| entry.sequence).min().unwrap_or(snapshot.sequence_number),
        added_snapshot_id: snapshot.snapshot_id,
        counts: Some(counts),
        partitions: summaries(entries, &types),
    };
    Ok((manifest, file))
}

fn summaries(entries: &[ManifestEntry], types: &[&Primitive]) -> Vec<FieldSummary> {
    // A `Datum` orders neither of these as Java does, and a summary without bounds would say that all are
    // null.
    if types
        .iter()
        .any(|primitive| matches!(primitive, Primitive::Float | Primitive::Double | Primitive::Uuid))
    {
        return Vec::new();
    }
    let summary = |(position, primitive): (usize, &&Primitive)| {
        let values = || entries.iter().map(move |entry| entry.file.partition[position].as_ref());
        FieldSummary {
            contains_null: values().any(|value| value.is_none()),
            contains_nan: Some(false),
            lower_bound: values().flatten().min().map(|value| value.to_bound(primitive)),
            upper_bound: values().flatten().max().map(|value| value.to_bound(primitive)),
        }
    };
    types.iter().enumerate().map(summary).collect()
}

fn write_entry(out: &mut Encoder, entry: &ManifestEntry, types: &[&Primitive]) {
    let (file, metrics) = (&entry.file, &entry.file.metrics);
    out.long(entry.status as i64);
    for number in [Some(entry.snapshot_id), Some(entry.sequence), entry.file_sequence] {
        out.optional(number, Encoder::long);
    }
    out.long(file.content as i64);
    out.bytes(&file.path);
    out.bytes(&file.format);
    for (value, primitive) in file.partition.iter().zip(types) {
        out.optional(value.as_ref(), |out, value| write_datum(out, value, primitive));
    }
    out.long(file.rows);
    out.long(file.bytes);
    for counts in [&metrics.column_bytes, &metrics.values, &metrics.nulls, &metrics.nans] {
        out.optional_array(counts, |out, (id, count)| {
            out.long((*id).into());
            out.long(*count);
        });
    }
    for bounds in [&metrics.lower_bounds, &metrics.upper_bounds] {
        out.optional_array(bounds, |out, (id, bound)| {
            out.long((*id).into());
            out.bytes(bound);
        });
    }
    out.optional_array(&file.split_offsets, |out, offset| out.long(*offset));
    out.optional_array(&file.equality_ids, |out, id| out.long((*id).into()));
    out.optional(file.sort_order_id, Encoder::long);
    out.optional(file.referenced_file.as_ref(), Encoder::bytes);
}

fn write_datum(out: &mut Encoder, value: &Datum, primitive: &Primitive) {
    match (value, primitive) {
        (_, Primitive::Boolean | Primitive::Float | Primitive::Double | Primitive::Uuid) => {
            out.fixed(&value.to_bound(primitive));
        }
        (Datum::Integer(value), Primitive::Decimal(precision, _)) => {
            out.fixed(&value.to_be_bytes()[16 - decimal_bytes(*precision)..]);
        }
        (Datum::Integer(value), _) => out.long(*value as i64),
        _ => out.bytes(value.to_bound(primitive)),
    }
}

fn decimal_bytes(precision: u8) -> usize {
    let bits_with_sign = (10_u128.pow(precision.into()) - 1).ilog2() + 2;
    bits_with_sign.div_ceil(8) as usize
}

fn schema(fields: &[PartitionField], types: &[&Primitive]) -> Json {
    let partition = fields.iter().zip(types).map(|(field, primitive)| {
        optional(field.field_id, &avro_name(&field.name), avro_type(primitive, field.field_id))
    });
    let file = vec![
        required(134, "content", "int"),
        required(100, "file_path", "string"),
        required(101, "file_format", "string"),
        required(102, "partition", record("r102", partition.collect())),
        required(103, "record_count", "long"),
        required(104, "file_size_in_bytes", "long"),
        optional(108, "column_sizes", map(117, "long")),
        optional(109, "value_counts", map(119, "long")),
        optional(110, "null_value_counts", map(121, "long")),
        optional(137, "nan_value_counts", map(138, "long")),
        optional(125, "lower_bounds", map(126, "bytes")),
        optional(128, "upper_bounds", map(129, "bytes")),
        optional(132, "split_offsets", list(133, "long")),
        optional(135, "equality_ids", list(136, "int")),
        optional(140, "sort_order_id", "int"),
        optional(143, "referenced_data_file", "string"),
    ];
    let entry = vec![
        required(0, "status", "int"),
        optional(1, "snapshot_id", "long"),
        optional(3, "sequence_number", "long"),
        optional(4, "file_sequence_number", "long"),
        required(2, "data_file", record("r2", file)),
    ];
    record("manifest_entry", entry)
}

fn avro_type(primitive: &Primitive, id: i32) -> Json {
    let name = format!("fixed_{id}");
    match primitive {
        Primitive::Date => json!({"type": "int", "logicalType": "date"}),
        Primitive::Time => json!({"type": "long", "logicalType": "time-micros"}),
        Primitive::Timestamp | Primitive::TimestampTz => {
            let is_utc = *primitive == Primitive::TimestampTz;
            json!({"type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": is_utc})
        }
        Primitive::Decimal(precision, scale) => json!({
            "type": "fixed", "name": name, "size": decimal_bytes(*precision),
            "logicalType": "decimal", "precision": precision, "scale": scale,
        }),
        Primitive::Uuid => json!({"type": "fixed", "name": name, "size": 16, "logicalType": "uuid"}),
        // Only a void partition field is `fixed`.
        Primitive::Fixed(_) | Primitive::Binary => json!("bytes"),
        other => json!(other),
    }
}

/// Escapes the characters that Avro does not allow in a name, as Iceberg's Java library does.
fn avro_name(name: &str) -> String {
    let escaped = name.char_indices().map(|(position, character)| match character {
        '0'..='9' if position == 0 => format!("_{character}"),
        'a'..='z' | 'A'..='Z' | '0'..='9' | '_' => character.to_string(),
        _ => format!("_x{:X}", u32::from(character)),
    });
    escaped.collect()
}
