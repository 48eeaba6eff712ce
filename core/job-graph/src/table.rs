//! Table and sink descriptors: what a connector needs from the catalog to read or write a table.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::secret::{has_password, is_secret};

/// The internal connector whose "sink" runs a command or a file operation.
pub const STEP_CONNECTOR: &str = "$step";

/// A fully qualified table name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TablePath {
    pub catalog: String,
    pub database: String,
    pub table: String,
}

impl TablePath {
    /// Names the files that a query reads by their path. They are in no catalog.
    pub fn of_files(path: &str) -> Self {
        Self { catalog: String::new(), database: String::new(), table: path.to_owned() }
    }

    /// Returns whether this is a name from [`of_files`](Self::of_files).
    pub fn is_of_files(&self) -> bool {
        self.catalog.is_empty() && self.database.is_empty()
    }
}

impl fmt::Display for TablePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_of_files() {
            return f.write_str(&self.table);
        }
        write!(f, "{}.{}.{}", self.catalog, self.database, self.table)
    }
}

/// A physical column of a table or a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    pub name: String,
    /// The Flink SQL type without nullability, such as `DECIMAL(12, 2)`.
    pub data_type: String,
    pub nullable: bool,
}

/// A column declared as `name TYPE METADATA FROM 'key'`, such as a Kafka record's offset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataColumn {
    pub column: Column,
    pub key: String,
}

/// A table as a connector sees it: name, columns, keys and options.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableDescriptor {
    pub path: TablePath,
    /// Physical columns in declared order, including partition columns.
    pub columns: Vec<Column>,
    pub metadata: Vec<MetadataColumn>,
    pub partition_keys: Vec<String>,
    /// Empty if the table has no primary key.
    #[serde(default)]
    pub primary_key: Vec<String>,
    /// The `WITH` options after applying hints.
    pub options: BTreeMap<String, String>,
}

impl TableDescriptor {
    /// Returns the `connector` option, or an empty string if it is missing.
    pub fn connector(&self) -> &str {
        self.options.get("connector").map_or("", String::as_str)
    }

    /// Returns the physical columns followed by the metadata columns.
    pub fn readable_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().chain(self.metadata.iter().map(|metadata| &metadata.column))
    }

    /// Returns whether the column exists and is `NOT NULL`.
    pub fn is_not_null(&self, column: &str) -> bool {
        self.columns.iter().any(|known| known.name == column && !known.nullable)
    }
}

/// The target of an `INSERT`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkDescriptor {
    pub table: TableDescriptor,
    /// True for an `INSERT OVERWRITE`.
    pub overwrite: bool,
    /// The values of the `PARTITION (k = v)` clause. `None` is NULL.
    pub static_partition: BTreeMap<String, Option<String>>,
}

/// Output that a sink subtask has prepared for commit, encoded for the connector's committer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committable(pub bytes::Bytes);

/// A sink with the committables of all its subtasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkOutput {
    pub sink: Box<SinkDescriptor>,
    /// Ordered by subtask. Empty when the output is being aborted.
    pub committables: Vec<Committable>,
}

impl SinkOutput {
    /// Removes secret options, so that the result can be written to a file that others may read.
    pub fn without_secrets(mut self) -> Self {
        self.sink.table.options.retain(|key, value| !is_secret(key) && !has_password(value));
        self
    }
}

/// Returns the candidate closest to `name`, if it is close enough for a "did you mean" hint.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let lower = name.to_lowercase();
    candidates
        .into_iter()
        .map(|candidate| (strsim::damerau_levenshtein(&lower, &candidate.to_lowercase()), candidate))
        .min_by_key(|(distance, _)| *distance)
        .filter(|(distance, candidate)| *distance <= 1 + candidate.len().min(name.len()) / 4)
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn nearest_forgives_typos_and_not_other_words() {
        assert_eq!(nearest("lineitm", ["orders", "lineitem"]), Some("lineitem"));
        assert_eq!(nearest("LINEITEM", ["orders", "lineitem"]), Some("lineitem"));
        assert_eq!(nearest("foo", ["orders", "lineitem"]), None);
    }
}
