//! The operations that change some columns of a table and keep the others.
//!
//! Consecutive changes of one kind share a `SELECT` if they are independent, because a chain of `SELECT *`
//! is slow to plan and has a limit.

use crate::{
    expr::{Expr, Form},
    sql::{self, Sql},
    table::{Stage, Table},
};

impl Table {
    /// Adds columns at the end.
    pub fn add_columns(&self, columns: impl IntoIterator<Item = Expr>) -> Table {
        self.change_columns("*, ", "", columns.into_iter().map(computed))
    }

    /// Replaces the columns that the aliases name, and adds those that do not exist.
    pub fn add_or_replace_columns(&self, columns: impl IntoIterator<Item = Expr>) -> Table {
        self.change_columns("* ADD OR REPLACE (", ")", columns.into_iter().map(computed))
    }

    /// Renames columns, each given as `col(old).alias(new)`.
    pub fn rename_columns(&self, columns: impl IntoIterator<Item = Expr>) -> Table {
        let changes = columns.into_iter().map(|column| {
            let old = if let Form::Column(name) = &column.form { name.clone() } else { String::new() };
            let (change, mut names) = computed(column);
            names.push(old);
            (change, names)
        });
        self.change_columns("* RENAME (", ")", changes)
    }

    /// Removes columns.
    pub fn drop_columns(&self, columns: impl IntoIterator<Item = Expr>) -> Table {
        self.change_columns("* EXCLUDE (", ")", columns.into_iter().map(|column| (column.sql, Vec::new())))
    }

    /// Renames all columns by position. Flink calls this `as`.
    pub fn alias(&self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Table {
        let table = sql::identifier(self.name.as_deref().unwrap_or("renamed"));
        let from = self.path() + format!(" AS {table} {}", sql::identifiers(names));
        Table { name: self.name.clone(), ..Table::reading(from, Stage::Select) }
    }

    /// Each change comes with the names whose meaning it changes.
    fn change_columns(
        &self,
        start: &'static str,
        end: &'static str,
        changes: impl Iterator<Item = (Sql, Vec<String>)>,
    ) -> Table {
        let (changes, names): (Vec<Sql>, Vec<Vec<String>>) = changes.unzip();
        if changes.is_empty() {
            return self.clone();
        }
        let (changes, names) = (Sql::join(changes, ", "), names.concat());
        let (table, items, names) = match (&self.stage, &self.items) {
            (Stage::Columns(kind, earlier), Some(items))
                if *kind == start && !earlier.iter().any(|name| changes.may_read(name)) =>
            {
                (self.clone(), items.clone().without_last() + ", ", [earlier.clone(), names].concat())
            }
            _ => (self.unprojected(), start.into(), names),
        };
        Table { items: Some(items + changes + end), stage: Stage::Columns(start, names), ..table }
    }
}

/// Without an alias, the planner chooses the name. The empty name stands for that name, because `may_read`
/// finds the empty name in any text.
fn computed(column: Expr) -> (Sql, Vec<String>) {
    let name = column.alias.clone().unwrap_or_default();
    (column.into_item(), vec![name])
}
