//! The statement that writes a table.

use std::fmt;

use crate::{sql, table::Table};

/// An `INSERT` statement that has not run. It displays as SQL.
#[derive(Debug, Clone)]
#[must_use = "an insert does nothing until it is executed"]
pub struct Insert {
    target: String,
    overwrites: bool,
    rows: Table,
}

impl Table {
    /// Returns the statement that writes these rows to the table at `path`. Columns are paired by position.
    pub fn insert_into(&self, path: &str) -> Insert {
        Insert { target: sql::path(path), overwrites: false, rows: self.clone() }
    }
}

impl Insert {
    /// Replaces the rows that the table has.
    pub fn overwrite(self) -> Insert {
        Insert { overwrites: true, ..self }
    }
}

impl fmt::Display for Insert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.overwrites { "OVERWRITE" } else { "INTO" };
        write!(f, "INSERT {verb} {}\n{}", self.target, self.rows)
    }
}
