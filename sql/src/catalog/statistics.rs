//! The statistics that `ANALYZE TABLE` gathers.
//!
//! They are stored as table options. So `SHOW CREATE TABLE` shows them, a script can declare them, and they
//! reach a cluster with the session's other DDL. Connectors do not see them.

use std::collections::BTreeMap;

use thalweg_graph::{SqlError, sql_error::SqlErrorCode};

use super::Table;

/// The option that holds the number of rows.
pub(crate) const ROW_COUNT: &str = "statistics.row-count";
/// Followed by a column's name: the option that holds its number of distinct values.
pub(crate) const DISTINCT_COUNT: &str = "statistics.distinct-count.";
/// Followed by a column's name: the option that holds its number of NULLs.
pub(crate) const NULL_COUNT: &str = "statistics.null-count.";

/// A table's statistics, by option name.
#[derive(Debug)]
pub(crate) struct TableStatistics(BTreeMap<String, usize>);

impl TableStatistics {
    /// Parses the statistics among a table's options.
    pub(crate) fn of(table: &Table) -> Result<Self, SqlError> {
        let parsed = |(key, value): (&String, &String)| match value.parse() {
            Ok(count) => Ok((key.clone(), count)),
            Err(_) => {
                let message = format!("option `{key}` cannot be `{value}`: expected a count");
                Err(SqlError::new(SqlErrorCode::InvalidOption, message))
            }
        };
        table
            .options
            .iter()
            .filter(|(key, _)| is_statistic(key))
            .map(parsed)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub(crate) fn rows(&self) -> Option<usize> {
        self.0.get(ROW_COUNT).copied()
    }

    pub(crate) fn distinct_values(&self, column: &str) -> Option<usize> {
        self.0.get(&format!("{DISTINCT_COUNT}{column}")).copied()
    }

    pub(crate) fn nulls(&self, column: &str) -> Option<usize> {
        self.0.get(&format!("{NULL_COUNT}{column}")).copied()
    }
}

pub(super) fn is_statistic(option: &str) -> bool {
    option == ROW_COUNT || option.starts_with(DISTINCT_COUNT) || option.starts_with(NULL_COUNT)
}
