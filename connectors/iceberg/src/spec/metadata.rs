//! Table metadata: the JSON document with a table's schemas, partition specs and snapshots.
//!
//! Members that this crate does not use are kept as they are, so that a commit loses nothing.

use std::{
    collections::{BTreeMap, HashMap},
    iter::successors,
    str::FromStr,
};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json, value::RawValue};
use thalweg_connector_core::error::{Cause, Error, Result};

use super::{
    partition::{FIRST_FIELD_ID, PartitionField, PartitionSpec, TypedSpec},
    schema::{Field, Schema},
};

/// The branch that holds the table's current state.
pub const MAIN: &str = "main";
/// The only format version that is written.
pub const WRITTEN_VERSION: u8 = 2;
/// The member with the highest field id that any schema has had.
pub const LAST_COLUMN_ID: &str = "last-column-id";
const READ_VERSION_MAX: u8 = 3;

/// One version of a table's metadata.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Metadata {
    pub format_version: u8,
    pub table_uuid: String,
    pub location: String,
    pub last_sequence_number: i64,
    pub last_updated_ms: i64,
    pub current_schema_id: i32,
    pub schemas: Vec<Schema>,
    pub default_spec_id: i32,
    pub partition_specs: Vec<PartitionSpec>,
    pub properties: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_snapshot_id: Option<i64>,
    pub refs: BTreeMap<String, SnapshotRef>,
    pub snapshots: Vec<Snapshot>,
    pub snapshot_log: Vec<SnapshotLogEntry>,
    pub metadata_log: Vec<MetadataLogEntry>,
    pub statistics: Vec<StatisticsFile>,
    pub partition_statistics: Vec<StatisticsFile>,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// The state of a table after one commit.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Snapshot {
    pub snapshot_id: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent_snapshot_id: Option<i64>,
    #[serde(default)]
    pub sequence_number: i64,
    pub timestamp_ms: i64,
    /// The first releases of Iceberg wrote none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest_list: Option<String>,
    /// Summaries are most of a table's metadata, and few are ever needed, so they are parsed on demand.
    #[serde(rename = "summary", skip_serializing_if = "Option::is_none")]
    pub summary_json: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

impl Snapshot {
    /// Parses the summary. Format version 1 may lack it.
    pub fn summary(&self) -> BTreeMap<String, String> {
        self.summary_json.as_ref().and_then(|json| serde_json::from_str(json.get()).ok()).unwrap_or_default()
    }

    /// Returns `append`, `replace`, `delete` or `overwrite`. A snapshot that does not say may have done
    /// anything.
    pub fn operation(&self) -> String {
        self.summary().remove("operation").unwrap_or_else(|| "overwrite".to_owned())
    }
}

/// A branch or a tag, with its own retention.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SnapshotRef {
    pub snapshot_id: i64,
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_snapshots_to_keep: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_snapshot_age_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_ref_age_ms: Option<i64>,
}

impl SnapshotRef {
    /// Creates a branch that has the table's retention.
    pub fn branch(snapshot_id: i64) -> Self {
        let kind = "branch".to_owned();
        Self {
            snapshot_id,
            kind,
            min_snapshots_to_keep: None,
            max_snapshot_age_ms: None,
            max_ref_age_ms: None,
        }
    }
}

/// The time at which a snapshot became the current one.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SnapshotLogEntry {
    pub timestamp_ms: i64,
    pub snapshot_id: i64,
}

/// An earlier version of the metadata.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MetadataLogEntry {
    pub timestamp_ms: i64,
    pub metadata_file: String,
}

/// A file of statistics that another engine has written for a snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StatisticsFile {
    pub snapshot_id: i64,
    pub statistics_path: String,
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// What `CREATE TABLE` asks a catalog for.
#[derive(Debug)]
pub struct NewTable {
    pub schema: Schema,
    pub last_column_id: i32,
    pub spec: PartitionSpec,
    pub properties: BTreeMap<String, String>,
    /// `None` leaves the choice to the catalog.
    pub location: Option<String>,
}

impl Metadata {
    /// Creates the first version of a table's metadata.
    pub fn new(table: &NewTable, location: String, now_ms: i64) -> Self {
        let other = [
            (LAST_COLUMN_ID, json!(table.last_column_id)),
            ("last-partition-id", json!(FIRST_FIELD_ID - 1 + table.spec.fields.len() as i32)),
            ("default-sort-order-id", json!(0)),
            ("sort-orders", json!([{"order-id": 0, "fields": []}])),
        ];
        Self {
            format_version: WRITTEN_VERSION,
            table_uuid: uuid::Uuid::new_v4().to_string(),
            location,
            last_updated_ms: now_ms,
            schemas: vec![table.schema.clone()],
            partition_specs: vec![table.spec.clone()],
            properties: table.properties.clone(),
            other: other.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            ..Self::default()
        }
    }

    /// Fills in what older writers leave out, and checks what the other methods rely on.
    pub fn normalized(mut self) -> Result<Self, Cause> {
        if self.schemas.is_empty() {
            self.schemas
                .push(serde_json::from_value(self.other.remove("schema").ok_or("it has no schema")?)?);
            self.current_schema_id = self.schemas[0].schema_id;
        }
        if self.partition_specs.is_empty() {
            let fields = serde_json::from_value(self.other.remove("partition-spec").unwrap_or(json!([])))?;
            self.partition_specs.push(PartitionSpec { spec_id: 0, fields });
        }
        for (id, field) in
            self.partition_specs.iter_mut().flat_map(|spec| (FIRST_FIELD_ID..).zip(&mut spec.fields))
        {
            if field.field_id == 0 {
                field.field_id = id;
            }
        }
        self.location.truncate(self.location.trim_end_matches('/').len());
        self.current_snapshot_id = self.current_snapshot_id.filter(|id| *id != -1);
        if let Some(id) = self.current_snapshot_id {
            self.snapshot(id).ok_or("its current snapshot is missing")?;
            self.refs.entry(MAIN.to_owned()).or_insert_with(|| SnapshotRef::branch(id));
        }
        self.schema(self.current_schema_id).ok_or("its current schema is missing")?;
        Ok(self)
    }

    /// Refuses a table that has a feature which changes how it must be read.
    pub fn check_readable(&self, table: &str) -> Result<()> {
        let feature = match self.format_version {
            _ if self.properties.contains_key("encryption.key-id") => "encryption".to_owned(),
            1..=READ_VERSION_MAX => return Ok(()),
            version => format!("format version {version}"),
        };
        Err(Error::Unsupported(format!("the Iceberg table `{table}` uses {feature}, which is not supported")))
    }

    /// Finds a schema, which may have been removed with the last snapshot that used it.
    pub fn schema(&self, id: i32) -> Option<&Schema> {
        self.schemas.iter().find(|schema| schema.schema_id == id)
    }

    /// Returns the schema for writes, and for reads of a branch.
    pub fn current_schema(&self) -> &Schema {
        self.schema(self.current_schema_id).expect("`normalized` has checked it")
    }

    /// Finds the newest version of a field, which may have been dropped since.
    pub fn field(&self, id: i32) -> Option<&Field> {
        let mut schemas = [self.current_schema()].into_iter().chain(self.schemas.iter().rev());
        schemas.find_map(|schema| Some(schema.find(id)?.1))
    }

    /// Finds a partition spec, and gives its fields the types that their columns have now.
    pub fn spec(&self, id: i32) -> Result<TypedSpec> {
        let spec = self.partition_specs.iter().find(|spec| spec.spec_id == id).ok_or_else(|| {
            Error::Invalid(format!(
                "the metadata of the Iceberg table at `{}` lacks partition spec {id}",
                self.location
            ))
        })?;
        let typed =
            |field: &PartitionField| field.transform.result_type(self.field(field.source_id)?.primitive()?);
        Ok(TypedSpec { spec: spec.clone(), types: spec.fields.iter().map(typed).collect() })
    }

    /// Returns whether the spec with this id has all rows in one partition.
    pub fn is_unpartitioned(&self, spec_id: i32) -> bool {
        self.partition_specs.iter().any(|spec| spec.spec_id == spec_id && spec.is_unpartitioned())
    }

    /// Returns the snapshot with this id, unless it has expired.
    pub fn snapshot(&self, id: i64) -> Option<&Snapshot> {
        self.snapshots.iter().rfind(|snapshot| snapshot.snapshot_id == id)
    }

    /// Returns the head of the main branch. A table that was never written has none.
    pub fn current_snapshot(&self) -> Option<&Snapshot> {
        self.snapshot(self.current_snapshot_id?)
    }

    /// Returns a snapshot and its ancestors that have not expired, newest first.
    pub fn ancestors(&self, head: Option<i64>) -> Vec<&Snapshot> {
        let mut by_id: HashMap<_, _> =
            self.snapshots.iter().map(|snapshot| (snapshot.snapshot_id, snapshot)).collect();
        let head = head.and_then(|id| by_id.remove(&id));
        successors(head, |snapshot| by_id.remove(&snapshot.parent_snapshot_id?)).collect()
    }

    /// Parses a table property. A value that does not parse counts as unset.
    pub fn property<T: FromStr>(&self, name: &str) -> Option<T> {
        self.properties.get(name)?.trim().to_ascii_lowercase().parse().ok()
    }

    /// Returns the size at which a writer starts a new data file.
    pub fn target_file_bytes(&self) -> u64 {
        self.property("write.target-file-size-bytes").unwrap_or(512 << 20)
    }

    /// Returns the URL of the directory for new manifests and metadata files.
    pub fn metadata_folder(&self) -> String {
        self.folder("write.metadata.path", "metadata")
    }

    /// Returns the URL of the directory for new data files.
    pub fn data_folder(&self) -> String {
        self.folder("write.data.path", "data")
    }

    fn folder(&self, property: &str, default: &str) -> String {
        let given = self.properties.get(property).map(|path| path.trim_end_matches('/').to_owned());
        given.unwrap_or_else(|| format!("{}/{default}", self.location))
    }
}
