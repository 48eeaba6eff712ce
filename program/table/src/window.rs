//! Group windows, written as SQL's window table functions.

use crate::{
    expr::{self, Expr, Form, col},
    group::GroupedTable,
    sql::{self, Sql},
    table::{Stage, Table},
};

/// Consecutive windows that do not overlap.
#[derive(Debug)]
pub struct Tumble;

/// Windows that may overlap. SQL calls them `HOP`.
#[derive(Debug)]
pub struct Slide;

/// Windows that grow in steps, up to a size.
#[derive(Debug)]
pub struct Cumulate;

/// Windows of rows that are at most a gap apart.
#[derive(Debug)]
pub struct Session;

impl Tumble {
    /// Sets the size, which is an interval or a `Duration`.
    pub fn over(size: impl Into<Expr>) -> NeedsTime {
        NeedsTime { function: "TUMBLE", lengths: vec![size.into()] }
    }
}

impl Slide {
    /// Sets the size, which is an interval or a `Duration`.
    pub fn over(size: impl Into<Expr>) -> NeedsStep {
        NeedsStep { function: "HOP", size: size.into() }
    }
}

impl Cumulate {
    /// Sets the largest size, which is an interval or a `Duration`.
    pub fn over(size: impl Into<Expr>) -> NeedsStep {
        NeedsStep { function: "CUMULATE", size: size.into() }
    }
}

impl Session {
    /// Sets the gap, which is an interval or a `Duration`.
    pub fn with_gap(gap: impl Into<Expr>) -> NeedsTime {
        NeedsTime { function: "SESSION", lengths: vec![gap.into()] }
    }
}

/// A window that still needs its slide or step.
#[derive(Debug, Clone)]
pub struct NeedsStep {
    function: &'static str,
    size: Expr,
}

impl NeedsStep {
    /// Sets the distance between the ends of two windows.
    pub fn every(self, step: impl Into<Expr>) -> NeedsTime {
        NeedsTime { function: self.function, lengths: vec![step.into(), self.size] }
    }
}

/// A window that still needs its time column.
#[derive(Debug, Clone)]
pub struct NeedsTime {
    function: &'static str,
    lengths: Vec<Expr>,
}

impl NeedsTime {
    /// Sets the column with the event time or processing time.
    pub fn on(self, time: Expr) -> GroupWindow {
        GroupWindow { function: self.function, lengths: self.lengths, time, alias: None }
    }
}

/// The argument of [`Table::window`].
#[derive(Debug, Clone)]
pub struct GroupWindow {
    function: &'static str,
    lengths: Vec<Expr>,
    time: Expr,
    alias: Option<String>,
}

impl GroupWindow {
    /// Names the window, for `group_by([col(name)])` and `col(name).start()`. Flink calls this `as`.
    pub fn alias(self, name: impl Into<String>) -> GroupWindow {
        GroupWindow { alias: Some(name.into()), ..self }
    }

    fn apply(&self, table: &Table, keys: &[Expr]) -> Table {
        let mut rows = Sql::from(format!("TABLE({}(TABLE ", self.function)) + table.path();
        if self.function == "SESSION" && !keys.is_empty() {
            rows = rows + " PARTITION BY " + expr::list(keys.to_vec());
        }
        rows =
            rows + ", DESCRIPTOR(" + self.time.sql.clone() + "), " + expr::list(self.lengths.clone()) + "))";
        if let Some(name) = &table.name {
            rows = rows + " AS " + sql::identifier(name);
        }
        Table { name: table.name.clone(), ..Table::reading(rows, Stage::Relation) }
    }
}

impl Table {
    /// Assigns each row to its windows.
    pub fn window(&self, window: GroupWindow) -> WindowedTable {
        WindowedTable { table: self.clone(), window }
    }
}

/// A table whose rows are assigned to windows.
#[derive(Debug, Clone)]
pub struct WindowedTable {
    table: Table,
    window: GroupWindow,
}

impl WindowedTable {
    /// Groups by the window, whether `keys` names it or not, and by the other keys. Those also partition
    /// sessions, for which a computed key needs an alias.
    pub fn group_by(&self, keys: impl IntoIterator<Item = Expr>) -> GroupedTable {
        let window = self.window.alias.clone().map(Form::Column);
        let (table, keys) =
            self.table.with_keys(keys.into_iter().filter(|key| Some(&key.form) != window.as_ref()));
        let table = self.window.apply(&table, &keys);
        let keys = [col("window_start"), col("window_end")].into_iter().chain(keys).collect();
        GroupedTable { table, keys, is_windowed: true }
    }

    /// Returns the rows with the columns `window_start`, `window_end` and `window_time` added, as for a
    /// window join or a window Top-N.
    pub fn rows(&self) -> Table {
        self.window.apply(&self.table, &[])
    }
}

impl Expr {
    /// Returns the start of the window that this expression names: the column `window_start`.
    pub fn start(&self) -> Expr {
        col("window_start")
    }

    /// Returns the end of the window that this expression names: the column `window_end`.
    pub fn end(&self) -> Expr {
        col("window_end")
    }

    /// Returns the window's last millisecond, the event time of its result: the column `window_time`.
    pub fn rowtime(&self) -> Expr {
        col("window_time")
    }
}
