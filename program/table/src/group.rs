//! Grouping and aggregation.

use crate::{
    expr::{self, Expr},
    sql::Sql,
    table::{Stage, Table},
};

impl Table {
    /// Groups the rows. A key with an alias becomes a column of that name.
    pub fn group_by(&self, keys: impl IntoIterator<Item = Expr>) -> GroupedTable {
        let (table, keys) = self.with_keys(keys);
        GroupedTable { table, keys, is_windowed: false }
    }

    /// Adds the keys that have an alias as columns, and returns the keys to group by.
    pub(crate) fn with_keys(&self, keys: impl IntoIterator<Item = Expr>) -> (Table, Vec<Expr>) {
        let keys = Vec::from_iter(keys);
        let computed = keys.iter().filter(|key| key.alias.is_some()).cloned();
        let table = self.add_or_replace_columns(computed);
        (table, keys.into_iter().map(|key| key.alias.clone().map_or(key, expr::col)).collect())
    }
}

/// A table whose rows are grouped.
#[derive(Debug, Clone)]
pub struct GroupedTable {
    pub(crate) table: Table,
    pub(crate) keys: Vec<Expr>,
    /// Whether the keys include the bounds of a window.
    pub(crate) is_windowed: bool,
}

impl GroupedTable {
    /// Computes one row for each group, from its keys and aggregates.
    pub fn select(&self, columns: impl IntoIterator<Item = Expr>) -> Table {
        let (columns, mut keys) = (Vec::from_iter(columns), self.keys.clone());
        if self.is_windowed && columns.iter().any(|column| column.sql.may_read("window_time")) {
            keys.insert(2, expr::col("window_time"));
        }
        let grouping = if keys.is_empty() { "()".into() } else { expr::keys(keys) };
        self.table.select(columns).followed_by(Sql::from(" GROUP BY ") + grouping, Stage::Select)
    }
}
