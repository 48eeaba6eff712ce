//! Partition specs, which say how a table's rows are grouped into files, and the partition values of a file.

use arrow::util::display::array_value_to_string;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::error::{Error, Result};
use thalweg_plan::partition_field::PartitionField as Declared;
use url::form_urlencoded::byte_serialize;

use super::{
    datum::Datum,
    schema::{Primitive, Schema},
    transform::Transform,
};

/// The id of a table's first partition field.
pub const FIRST_FIELD_ID: i32 = 1000;
/// Keeps a directory's name within the limit of file systems. Readers take no values from paths.
const FOLDER_NAME_BYTES_MAX: usize = 200;

/// A file's value for each field of its spec.
pub type Partition = Vec<Option<Datum>>;

/// One version of a table's partitioning.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionSpec {
    pub spec_id: i32,
    pub fields: Vec<PartitionField>,
}

/// A transform of one column, whose result is one of a file's partition values.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionField {
    pub name: String,
    pub transform: Transform,
    /// 0 for a transform of several columns.
    #[serde(default)]
    pub source_id: i32,
    /// Format version 1 may lack it.
    #[serde(default)]
    pub field_id: i32,
}

impl PartitionSpec {
    /// Creates the spec of a new table from its `PARTITIONED BY`.
    pub fn new(declared: &[Declared], schema: &Schema) -> Result<Self> {
        let mut fields: Vec<PartitionField> = Vec::new();
        for (field_id, declared) in (FIRST_FIELD_ID..).zip(declared) {
            let field = PartitionField::new(declared, field_id, schema).ok_or_else(|| {
                Error::Invalid(format!(
                    "an Iceberg table cannot be partitioned by `{declared}`: use a column that is not nested, \
                     `year`, `month`, `day` or `hour` of a time, `bucket(N, column)` or `truncate(N, column)`"
                ))
            })?;
            let is_column = field.transform != Transform::Identity && schema.column(&field.name).is_some();
            let repeats = |other: &PartitionField| {
                other.name == field.name
                    || (other.source_id == field.source_id && other.is_time() && field.is_time())
            };
            if is_column || fields.iter().any(repeats) {
                let message =
                    format!("`{declared}` repeats a partition field, or a column is named `{}`", field.name);
                return Err(Error::Invalid(message));
            }
            fields.push(field);
        }
        Ok(Self { spec_id: 0, fields })
    }

    /// Returns whether all rows are in one partition.
    pub fn is_unpartitioned(&self) -> bool {
        self.fields.iter().all(|field| field.transform == Transform::Void)
    }
}

impl PartitionField {
    fn new(declared: &Declared, field_id: i32, schema: &Schema) -> Option<Self> {
        let source = schema.column(&declared.column)?;
        let argument = declared.argument.map(|argument| format!("[{argument}]")).unwrap_or_default();
        // Spark writes `days` for `day`.
        let name = declared.transform.as_deref().map_or("identity", |name| name.trim_end_matches('s'));
        let transform = Transform::from(format!("{name}{argument}"));
        transform.result_type(source.primitive()?)?;
        let name = match transform {
            Transform::Identity => source.name.clone(),
            Transform::Truncate(_) => format!("{}_trunc", source.name),
            _ => format!("{}_{name}", source.name),
        };
        Some(Self { name, transform, source_id: source.id, field_id })
    }

    /// Returns the field as in `PARTITIONED BY`, unless it is void or its column is nested or gone.
    pub fn declared(&self, schema: &Schema) -> Option<Declared> {
        let (transform, argument) = match &self.transform {
            Transform::Void => return None,
            Transform::Identity => (None, None),
            Transform::Bucket(count) => (Some("bucket".to_owned()), Some(*count)),
            Transform::Truncate(width) => (Some("truncate".to_owned()), Some(*width)),
            other => (Some(other.to_string()), None),
        };
        Some(Declared { column: schema.column_by_id(self.source_id)?.name.clone(), transform, argument })
    }

    /// Returns whether the transform is `year`, `month`, `day` or `hour`.
    pub fn is_time(&self) -> bool {
        matches!(self.transform, Transform::Year | Transform::Month | Transform::Day | Transform::Hour)
    }
}

/// A spec with the type of each field's values. A type is `None` if the transform or the column is unknown.
#[derive(Debug, Clone)]
pub struct TypedSpec {
    pub spec: PartitionSpec,
    pub types: Vec<Option<Primitive>>,
}

impl TypedSpec {
    /// Pairs each field with the type of its values.
    pub fn fields(&self) -> impl Iterator<Item = (&PartitionField, Option<&Primitive>)> {
        self.spec.fields.iter().zip(self.types.iter().map(Option::as_ref))
    }

    /// Refuses a spec whose manifests have two encodings. Iceberg 1.12 writes and expects a length before a
    /// `fixed` partition value. Avro and the specification have none, and a manifest does not show which it
    /// has.
    pub fn check_encoding(&self) -> Result<()> {
        let is_ambiguous = |(field, primitive): &(&PartitionField, Option<&Primitive>)| {
            field.transform == Transform::Identity && matches!(primitive, Some(Primitive::Fixed(_)))
        };
        let Some((field, _)) = self.fields().find(is_ambiguous) else { return Ok(()) };
        Err(Error::Unsupported(format!(
            "the partition field `{}` has Iceberg's type `fixed`, which engines store in incompatible ways; \
             partition by `bucket(N, column)` or by a `binary` column",
            field.name
        )))
    }

    /// Returns the type of each field, or refuses a spec that cannot be written.
    pub fn writable_types(&self) -> Result<Vec<&Primitive>> {
        self.check_encoding()?;
        let known = self.fields().map(|(PartitionField { name, transform, .. }, primitive)| {
            primitive.ok_or_else(|| {
                Error::Unsupported(format!(
                    "the partition field `{name}` with transform `{transform}` cannot be written"
                ))
            })
        });
        known.collect()
    }

    /// Returns the directory of a partition's files, such as `ts_day=2025-01-31/id_bucket=3`.
    pub fn folder(&self, partition: &Partition) -> String {
        let names = self.fields().zip(partition).map(|((field, primitive), value)| {
            let text =
                value.as_ref().zip(primitive).and_then(|(value, primitive)| text(field, value, primitive));
            let escaped =
                |text: &str| byte_serialize(text.as_bytes()).collect::<String>().replace('*', "%2A");
            let mut name = format!("{}={}", escaped(&field.name), escaped(text.as_deref().unwrap_or("null")));
            name.truncate(FOLDER_NAME_BYTES_MAX);
            name
        });
        names.collect::<Vec<_>>().join("/")
    }
}

fn text(field: &PartitionField, value: &Datum, primitive: &Primitive) -> Option<String> {
    match (&field.transform, value) {
        (Transform::Year, Datum::Integer(years)) => Some((1970 + years).to_string()),
        (Transform::Month, Datum::Integer(months)) => {
            Some(format!("{}-{:02}", 1970 + months.div_euclid(12), months.rem_euclid(12) + 1))
        }
        (Transform::Hour, Datum::Integer(hours)) => {
            let time = chrono::DateTime::from_timestamp(i64::try_from(hours * 3600).ok()?, 0)?;
            Some(time.format("%Y-%m-%d-%H").to_string())
        }
        _ => array_value_to_string(&value.to_scalar(primitive)?.to_array().ok()?, 0).ok(),
    }
}
