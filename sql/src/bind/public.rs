//! The binder's entry points for other crates. Binding resolves a parsed statement against the catalogs.
//!
//! Each wraps a crate-private function and reduces its `PlanError` to an `SqlError`, which lacks the
//! offending name (`PlanError::subject`).

use datafusion::logical_expr::LogicalPlan;
use thalweg_graph::{
    SqlError,
    table::{Column, TablePath},
};

use super::{Binder, InsertInto, with_position};
use crate::{
    catalog::Table,
    parser::{
        Source,
        command::{Insert, Query},
    },
};

impl Binder<'_> {
    /// Binds a query. The output columns have Flink's names and types.
    pub async fn query(&self, query: &Query) -> Result<LogicalPlan, SqlError> {
        self.bind_query(query).await.map_err(|error| error.sql)
    }

    /// Binds an `INSERT` statement and validates its sink.
    pub async fn insert(&self, insert: &Insert) -> Result<InsertInto, SqlError> {
        self.bind_insert(insert).await.map_err(|error| error.sql)
    }

    /// Binds an insert of an existing plan into a table, matching columns by position.
    pub fn fill(
        &self,
        path: &TablePath,
        table: &Table,
        plan: LogicalPlan,
        overwrite: bool,
    ) -> Result<InsertInto, SqlError> {
        self.bind_fill(path, table, plan, overwrite).map_err(|error| error.sql)
    }

    /// Binds an insert of all rows that the job drops as late into the table `name`.
    pub fn late_rows(&self, name: &str) -> Result<InsertInto, SqlError> {
        self.bind_late_rows(name).map_err(|error| error.sql)
    }

    /// Returns all columns of the table as a query sees them, with derived types for computed columns.
    pub fn columns(&self, table: &Table) -> Result<Vec<Column>, SqlError> {
        self.derive_columns(table).map_err(|error| error.sql)
    }

    /// Validates a table's computed columns, primary key, partitioning, distribution and watermark.
    pub fn check_table(&self, table: &Table) -> Result<(), SqlError> {
        self.validate_table(table).map_err(|error| error.sql)
    }
}

/// Points an error without a position at the first name that it quotes, or else at the statement's start.
pub fn locate(error: SqlError, source: Source<'_>) -> SqlError {
    with_position(error.into(), source)
}
