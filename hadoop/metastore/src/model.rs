//! The metastore's databases, tables and partitions, with the field ids of `hive_metastore.thrift`.
//!
//! An empty text is an absent one. `other` keeps the remaining fields, so that an object which is read, changed
//! and written back loses nothing.

use std::collections::BTreeMap;

use crate::value::{Decode, Encode, Struct, Value, kind};

/// A database. Its `location` is the default parent directory of its tables.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Database {
    pub name: String,
    pub description: String,
    pub location: String,
    pub parameters: BTreeMap<String, String>,
    pub owner: String,
    pub other: Struct,
}

/// A table or a view.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Table {
    pub database: String,
    pub name: String,
    pub owner: String,
    /// `MANAGED_TABLE`, `EXTERNAL_TABLE`, `VIRTUAL_VIEW` or `MATERIALIZED_VIEW`.
    pub kind: String,
    pub storage: StorageDescriptor,
    pub partition_keys: Vec<Column>,
    pub parameters: BTreeMap<String, String>,
    pub view_text: String,
    /// The view's query with qualified names.
    pub expanded_view_text: String,
    pub other: Struct,
}

impl Table {
    /// Returns whether a server before Hive 3 has sent the table. Later ones add `catName`.
    pub fn is_from_hive_2(&self) -> bool {
        !self.other.0.contains_key(&17)
    }
}

/// A partition of a table, which may have its own location, format and columns.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Partition {
    /// One for each partition key.
    pub values: Vec<String>,
    pub database: String,
    pub table: String,
    pub storage: StorageDescriptor,
    pub parameters: BTreeMap<String, String>,
    pub other: Struct,
}

/// Where and how the rows of a table or partition are stored.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct StorageDescriptor {
    /// Without the partition keys.
    pub columns: Vec<Column>,
    pub location: String,
    pub input_format: String,
    pub output_format: String,
    pub buckets: i32,
    pub bucket_columns: Vec<String>,
    pub serde: SerDe,
    pub other: Struct,
}

/// The Java class that encodes rows, with its properties.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SerDe {
    pub class: String,
    pub parameters: BTreeMap<String, String>,
    pub other: Struct,
}

/// A column or a partition key.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Column {
    pub name: String,
    /// In Hive's spelling, such as `array<string>`.
    pub type_name: String,
    pub comment: String,
}

impl Partition {
    /// Returns when the partition was added, in seconds since the Unix epoch.
    pub fn created_s(&self) -> i32 {
        self.other.0.get(&4).cloned().map(i32::decode).unwrap_or_default()
    }
}

impl StorageDescriptor {
    /// Returns whether skewed values have directories of their own, which Hive calls list bucketing.
    pub fn has_list_buckets(&self) -> bool {
        self.other.0.get(&12) == Some(&Value::Bool(true))
    }
}

impl Encode for Database {
    const KIND: u8 = kind::STRUCT;
    fn encode(&self) -> Value {
        let fields = self.other.clone().with(1, &self.name).with_optional(2, &self.description);
        Value::Struct(
            fields.with_optional(3, &self.location).with(4, &self.parameters).with_optional(6, &self.owner),
        )
    }
}

impl Decode for Database {
    fn decode(value: Value) -> Self {
        let mut fields = Struct::decode(value);
        Self {
            name: fields.take(1),
            description: fields.take(2),
            location: fields.take(3),
            parameters: fields.take(4),
            owner: fields.take(6),
            other: fields,
        }
    }
}

impl Encode for Table {
    const KIND: u8 = kind::STRUCT;
    fn encode(&self) -> Value {
        let fields = (self.other.clone())
            .with(1, &self.name)
            .with(2, &self.database)
            .with_optional(3, &self.owner)
            .with(7, &self.storage)
            .with(8, self.partition_keys.as_slice())
            .with(9, &self.parameters)
            .with_optional(10, &self.view_text)
            .with_optional(11, &self.expanded_view_text)
            .with_optional(12, &self.kind);
        Value::Struct(fields)
    }
}

impl Decode for Table {
    fn decode(value: Value) -> Self {
        let mut fields = Struct::decode(value);
        Self {
            name: fields.take(1),
            database: fields.take(2),
            owner: fields.take(3),
            storage: fields.take(7),
            partition_keys: fields.take(8),
            parameters: fields.take(9),
            view_text: fields.take(10),
            expanded_view_text: fields.take(11),
            kind: fields.take(12),
            other: fields,
        }
    }
}

impl Encode for Partition {
    const KIND: u8 = kind::STRUCT;
    fn encode(&self) -> Value {
        let fields =
            self.other.clone().with(1, self.values.as_slice()).with(2, &self.database).with(3, &self.table);
        Value::Struct(fields.with(6, &self.storage).with(7, &self.parameters))
    }
}

impl Decode for Partition {
    fn decode(value: Value) -> Self {
        let mut fields = Struct::decode(value);
        Self {
            values: fields.take(1),
            database: fields.take(2),
            table: fields.take(3),
            storage: fields.take(6),
            parameters: fields.take(7),
            other: fields,
        }
    }
}

impl Encode for StorageDescriptor {
    const KIND: u8 = kind::STRUCT;
    fn encode(&self) -> Value {
        // Hive's clients expect the sort columns and the parameters to be present.
        let mut fields = Struct::new().with::<[Struct]>(9, &[]).with(10, &BTreeMap::<String, String>::new());
        fields.0.extend(self.other.0.clone());
        let fields = fields
            .with(1, self.columns.as_slice())
            .with_optional(2, &self.location)
            .with_optional(3, &self.input_format)
            .with_optional(4, &self.output_format)
            .with(6, &self.buckets)
            .with(7, &self.serde)
            .with(8, self.bucket_columns.as_slice());
        Value::Struct(fields)
    }
}

impl Decode for StorageDescriptor {
    fn decode(value: Value) -> Self {
        let mut fields = Struct::decode(value);
        Self {
            columns: fields.take(1),
            location: fields.take(2),
            input_format: fields.take(3),
            output_format: fields.take(4),
            buckets: fields.take(6),
            serde: fields.take(7),
            bucket_columns: fields.take(8),
            other: fields,
        }
    }
}

impl Encode for SerDe {
    const KIND: u8 = kind::STRUCT;
    fn encode(&self) -> Value {
        Value::Struct(self.other.clone().with_optional(2, &self.class).with(3, &self.parameters))
    }
}

impl Decode for SerDe {
    fn decode(value: Value) -> Self {
        let mut fields = Struct::decode(value);
        Self { class: fields.take(2), parameters: fields.take(3), other: fields }
    }
}

impl Encode for Column {
    const KIND: u8 = kind::STRUCT;
    fn encode(&self) -> Value {
        Value::Struct(
            Struct::new().with(1, &self.name).with(2, &self.type_name).with_optional(3, &self.comment),
        )
    }
}

impl Decode for Column {
    fn decode(value: Value) -> Self {
        let mut fields = Struct::decode(value);
        Self { name: fields.take(1), type_name: fields.take(2), comment: fields.take(3) }
    }
}
