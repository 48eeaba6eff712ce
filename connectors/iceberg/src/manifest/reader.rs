//! Decodes manifests of format versions 1 to 3. The numbers are the field ids of the specification.

use super::{
    avro_reader::{Decoded, Value, for_each_record},
    entry::{ContentFile, EntryStatus, FileContent, ManifestEntry, Metrics},
    list::Manifest,
};
use crate::spec::{
    datum::{Datum, unscaled},
    partition::{Partition, TypedSpec},
    schema::Primitive,
};

const INCOMPLETE: &str = "an entry lacks a required field";

/// Returns the live entries in the partitions that are `wanted`.
pub fn decode(
    file: &[u8],
    manifest: &Manifest,
    spec: &TypedSpec,
    wanted: impl Fn(&Partition) -> bool,
) -> Decoded<Vec<ManifestEntry>> {
    let (mut entries, mut live_files) = (Vec::new(), 0);
    for_each_record(file, |record| {
        let status = match record.field(0).long().ok_or(INCOMPLETE)? {
            0 => EntryStatus::Existing,
            1 => EntryStatus::Added,
            2 => return Ok(()),
            other => return Err(format!("an entry has the unknown status {other}").into()),
        };
        live_files += 1;
        let partition = partition(record.field(2).field(102), spec)?;
        if wanted(&partition) {
            let inherited =
                (status == EntryStatus::Added || manifest.sequence == 0).then_some(manifest.sequence);
            entries.push(ManifestEntry {
                status,
                snapshot_id: record.field(1).long().unwrap_or(manifest.added_snapshot_id),
                sequence: record.field(3).long().or(inherited).unwrap_or(0),
                file_sequence: record.field(4).long().or(inherited),
                file: content_file(record.field(2), manifest.spec_id, partition)?,
            });
        }
        Ok(())
    })?;
    // An Avro file that is cut after a block looks whole.
    match manifest.live_files() {
        Some(listed) if listed > live_files => {
            Err(format!("it has {live_files} of its {listed} entries").into())
        }
        _ => Ok(entries),
    }
}

fn partition(record: &Value<'_>, spec: &TypedSpec) -> Decoded<Partition> {
    let mut values = Vec::with_capacity(spec.types.len());
    for (field, primitive) in spec.fields() {
        values.push(match (record.field(field.field_id.into()), primitive) {
            (Value::Long(value), _) => Some(Datum::Integer((*value).into())),
            (Value::Double(value), _) => Some(Datum::float(*value)),
            (Value::Bytes(bytes), Some(Primitive::Decimal(..))) => {
                Some(Datum::Integer(unscaled(bytes).ok_or("a decimal has more than 16 bytes")?))
            }
            (Value::Bytes(bytes), _) => Some(Datum::Bytes(bytes.to_vec())),
            _ => None,
        });
    }
    Ok(values)
}

fn content_file(record: &Value<'_>, spec_id: i32, partition: Partition) -> Decoded<ContentFile> {
    let long = |id: i64| record.field(id).long();
    let counts = |id: i64| {
        record.field(id).items(|pair| pair.entry().and_then(|(key, count)| Some((key, count.long()?))))
    };
    let bounds = |id: i64| {
        record
            .field(id)
            .items(|pair| pair.entry().and_then(|(key, bound)| Some((key, bound.bytes()?.to_vec()))))
    };
    if record.field(131).bytes().is_some_and(|key| !key.is_empty()) {
        return Err("it lists an encrypted file, and encryption is not supported".into());
    }
    Ok(ContentFile {
        content: match long(134).unwrap_or(0) {
            0 => FileContent::Data,
            1 => FileContent::PositionDeletes,
            2 => FileContent::EqualityDeletes,
            other => return Err(format!("an entry has the unknown content type {other}").into()),
        },
        path: record.field(100).text().ok_or(INCOMPLETE)?,
        format: record.field(101).text().ok_or(INCOMPLETE)?.to_ascii_uppercase(),
        spec_id,
        partition,
        rows: long(103).ok_or(INCOMPLETE)?,
        bytes: long(104).ok_or(INCOMPLETE)?,
        metrics: Metrics {
            column_bytes: counts(108)?,
            values: counts(109)?,
            nulls: counts(110)?,
            nans: counts(137)?,
            lower_bounds: bounds(125)?,
            upper_bounds: bounds(128)?,
        },
        split_offsets: record.field(132).items(|offset| offset.long())?,
        equality_ids: record.field(135).items(|id| Some(id.long()? as i32))?,
        sort_order_id: long(140),
        referenced_file: record.field(143).text(),
        deletion_vector: long(144).zip(long(145)).map(|(offset, length)| (offset as u64, length as u64)),
    })
}
