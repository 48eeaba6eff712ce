//! One entry of a `PARTITIONED BY` clause: a column, or a transform of a column as in Iceberg.

use std::fmt;

/// A column such as `region`, or a transform such as `days(ts)` or `bucket(16, id)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionField {
    pub column: String,
    /// In lower case. The catalog decides which transforms exist.
    pub transform: Option<String>,
    pub argument: Option<u32>,
}

impl PartitionField {
    /// Returns the field whose values are those of the column.
    pub fn identity(column: impl Into<String>) -> Self {
        Self { column: column.into(), transform: None, argument: None }
    }
}

impl fmt::Display for PartitionField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.transform, self.argument) {
            (None, _) => f.write_str(&self.column),
            (Some(transform), None) => write!(f, "{transform}({})", self.column),
            (Some(transform), Some(argument)) => write!(f, "{transform}({argument}, {})", self.column),
        }
    }
}
