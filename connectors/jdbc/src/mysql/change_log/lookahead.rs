//! Checks a start in the past. A table can only be described as it is now, and the log's rows have no column names.
//! So the log is first read up to that description, to find rows that had other columns.

use super::MySqlLog;
use crate::{
    driver::{
        DriverResult,
        change_log::{ChangeBuffer, ChangeLog as _},
    },
    mysql::{
        binlog::BinlogOffset, connect::connect, error::permanent, logged_statement::LoggedStatement,
        logged_table::BinlogTable,
    },
};

impl MySqlLog {
    /// Reads up to where the tables were described without decoding rows, and goes back.
    pub(super) async fn read_ahead(&mut self, server_id: Option<u32>) -> DriverResult<()> {
        let offset = self.offset.clone();
        let gtids = self.gtids.clone();
        self.added = Vec::from_iter(0..self.tables.len());
        self.has_rows_ahead = Some(vec![false; self.tables.len()]);
        while !self.added.is_empty() {
            self.read(true, &mut ChangeBuffer::default()).await?;
        }
        self.has_rows_ahead = None;
        self.stream =
            self.server.stream(connect(&self.url).await?, &offset, gtids.as_ref(), server_id).await?;
        self.read_bytes = offset.offset;
        self.offset = offset;
        self.gtids = gtids;
        self.last_change = BinlogOffset::default();
        Ok(())
    }

    /// Counts the DDL before a table's first rows, and refuses any that gives it other columns after them.
    pub(super) fn count_statement(&mut self, statement: &LoggedStatement, number: usize) -> DriverResult<()> {
        let table = &mut self.tables[number];
        let effect = Effect::of(statement, table);
        if !self.has_rows_ahead.as_ref().is_some_and(|has_rows| has_rows[number]) {
            table.definition.applied_statements += u32::from(effect.is_ddl);
        } else if effect.changes_columns {
            return Err(permanent(format!(
                "{} was altered or replaced in {}, so the columns of its earlier rows in the log are unknown: start \
                 after its last `ALTER TABLE`, or with a snapshot",
                table.select.table.sql, self.offset.file
            )));
        }
        Ok(())
    }

    /// Returns whether the statement is one of those that were counted.
    pub(super) fn skip_statement(&mut self, statement: &LoggedStatement, number: usize) -> bool {
        let table = &mut self.tables[number];
        let is_counted = table.definition.applied_statements > 0 && Effect::of(statement, table).is_ddl;
        if is_counted {
            table.definition.applied_statements -= 1;
            self.store_definitions();
        }
        is_counted
    }
}

struct Effect {
    is_ddl: bool,
    changes_columns: bool,
}

impl Effect {
    fn of(statement: &LoggedStatement, table: &BinlogTable) -> Self {
        let mut columns = table.definition.columns.clone();
        let outcome = statement.apply(&table.name, &mut columns, &[], &mut Vec::new());
        let is_replaced = outcome.is_err_and(|what| statement.loses_columns(&table.name, &what));
        Self {
            is_ddl: is_replaced || statement.alters(&table.name),
            changes_columns: is_replaced || columns != table.definition.columns,
        }
    }
}
