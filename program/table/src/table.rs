//! A table and its operations. An operation adds a clause to the table's `SELECT` if SQL evaluates that
//! clause after those that are there. Otherwise the query becomes a step, which a new `SELECT` reads.

use std::fmt;

use crate::{
    expr::{self, Expr, Form},
    sql::{self, Sql},
};

/// Filters beyond this many start a new `SELECT`, because each `AND` is a level of the condition.
const FILTERS_MAX: usize = 100;

/// A query that has not run. It displays as SQL. Each operation returns a new table.
#[derive(Debug, Clone)]
pub struct Table {
    /// The select list, if the query is a `SELECT`.
    pub(crate) items: Option<Sql>,
    /// What follows `FROM`, or else the whole query.
    pub(crate) rest: Sql,
    pub(crate) stage: Stage,
    /// The name that qualifies the columns.
    pub(crate) name: Option<String>,
}

/// The last clause of a query, in the order of evaluation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// `FROM` has only the name of a table or step.
    Path,
    /// `FROM` has one table of any kind.
    Relation,
    Joins(usize),
    Filters(usize),
    /// The select list is `*` with changes that start with this text, and concern these columns.
    Columns(&'static str, Vec<String>),
    Select,
    Distinct,
    /// A chain of one set operator.
    Set(&'static str),
    /// Users' SQL, which may have any clause.
    Text,
    OrderBy,
    Offset,
    Fetch,
}

impl Table {
    /// Reads a table or view, given as `name`, `database.name` or `catalog.database.name`.
    pub fn from_path(path: &str) -> Table {
        Table::reading(sql::path(path).into(), Stage::Path)
    }

    /// Reads a file, a directory or a pattern, and detects the format and the columns.
    pub fn from_file(path: &str) -> Table {
        Table::reading(sql::string(path).into(), Stage::Relation)
    }

    /// Takes a query as SQL. Never build the text from untrusted input.
    pub fn from_sql(query: impl Into<String>) -> Table {
        let text =
            sql::closed(query.into().trim_end_matches(|last: char| last.is_whitespace() || last == ';'));
        Table { items: None, rest: text.into(), stage: Stage::Text, name: None }
    }

    /// Makes a table of one or more rows. [`alias`](Self::alias) names its columns.
    pub fn from_values(rows: impl IntoIterator<Item = impl IntoIterator<Item = Expr>>) -> Table {
        let rows = Sql::join(rows.into_iter().map(|row| Sql::from("(") + expr::list(row) + ")"), ", ");
        Table::reading((Sql::from("VALUES ") + rows).into_step(), Stage::Path)
    }

    /// Names the table, so that `col(name).get(column)` tells its columns from those of another in a join.
    pub fn named(&self, name: &str) -> Table {
        let table = Table::reading(self.path() + " AS " + sql::identifier(name), Stage::Relation);
        Table { name: Some(name.to_owned()), ..table }
    }

    /// Keeps the rows for which the condition holds.
    pub fn filter(&self, condition: Expr) -> Table {
        let table = self.up_to(&Stage::Filters(FILTERS_MAX - 1));
        let (words, earlier) = match table.stage {
            Stage::Filters(count) => (" AND ", count),
            _ => (" WHERE ", 0),
        };
        table.followed_by(Sql::from(words) + condition.operand(&Form::And), Stage::Filters(earlier + 1))
    }

    /// Computes these columns. With aggregates, the result is one row.
    pub fn select(&self, columns: impl IntoIterator<Item = Expr>) -> Table {
        let items = Sql::join(columns.into_iter().map(Expr::into_item), ", ");
        Table { items: Some(items), stage: Stage::Select, ..self.unprojected() }
    }

    /// Removes repeated rows.
    pub fn distinct(&self) -> Table {
        let table = self.up_to(&Stage::Select);
        Table {
            items: table.items.map(|items| Sql::from("DISTINCT ") + items),
            stage: Stage::Distinct,
            ..table
        }
    }

    /// Sorts the rows. The order holds through filters, changes of columns, `offset` and `fetch`.
    pub fn order_by(&self, keys: impl IntoIterator<Item = Expr>) -> Table {
        self.up_to(&Stage::Distinct).followed_by(Sql::from(" ORDER BY ") + expr::keys(keys), Stage::OrderBy)
    }

    /// Skips the first rows.
    pub fn offset(&self, rows: u64) -> Table {
        self.in_order_up_to(&Stage::OrderBy).followed_by(format!(" OFFSET {rows}").into(), Stage::Offset)
    }

    /// Keeps the first rows.
    pub fn fetch(&self, rows: u64) -> Table {
        self.in_order_up_to(&Stage::Offset).followed_by(format!(" LIMIT {rows}").into(), Stage::Fetch)
    }

    /// The same as [`fetch`](Self::fetch).
    pub fn limit(&self, rows: u64) -> Table {
        self.fetch(rows)
    }

    pub(crate) fn reading(from: Sql, stage: Stage) -> Table {
        Table { items: Some("*".into()), rest: from, stage, name: None }
    }

    pub(crate) fn query(&self) -> Sql {
        match &self.items {
            Some(items) => Sql::from("SELECT ") + items.clone() + " FROM " + self.rest.clone(),
            None => self.rest.clone(),
        }
    }

    /// Returns the name of a table or step that has these rows.
    pub(crate) fn path(&self) -> Sql {
        if self.stage == Stage::Path { self.rest.clone() } else { self.query().into_step() }
    }

    /// Returns these rows as a `SELECT` that has no clause after `last`.
    pub(crate) fn up_to(&self, last: &Stage) -> Table {
        match &self.name {
            _ if self.stage <= *last => self.clone(),
            Some(name) => self.named(name),
            None => Table::reading(self.path(), Stage::Path),
        }
    }

    /// Returns these rows as a `SELECT *` with at most a `WHERE` clause.
    pub(crate) fn unprojected(&self) -> Table {
        self.up_to(&Stage::Filters(usize::MAX))
    }

    pub(crate) fn followed_by(self, clause: Sql, stage: Stage) -> Table {
        Table { rest: self.rest + clause, stage, ..self }
    }

    /// The planner would drop an `ORDER BY` at the end of a step, but keeps one in parentheses.
    fn in_order_up_to(&self, last: &Stage) -> Table {
        match self.stage {
            Stage::Text => Table { rest: Sql::from("(") + self.rest.clone() + ")", ..self.clone() },
            _ => self.up_to(last),
        }
    }

    fn set_operation(&self, operator: &'static str, other: &Table) -> Table {
        let left = if self.stage == Stage::Set(operator) {
            self.query()
        } else {
            self.up_to(&Stage::Distinct).query()
        };
        let rest = left + format!(" {operator} ") + other.up_to(&Stage::Distinct).query();
        Table { items: None, rest, stage: Stage::Set(operator), name: None }
    }
}

macro_rules! set_operations {
    ($($method:ident => $operator:literal,)*) => {
        impl Table {$(
            #[doc = concat!("SQL's `", $operator, "`. Columns are paired by position.")]
            pub fn $method(&self, other: &Table) -> Table {
                self.set_operation($operator, other)
            }
        )*}
    };
}

set_operations! {
    union => "UNION",
    union_all => "UNION ALL",
    intersect => "INTERSECT",
    intersect_all => "INTERSECT ALL",
    minus => "EXCEPT",
    minus_all => "EXCEPT ALL",
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.query().fmt(f)
    }
}

impl Expr {
    /// SQL's `IN` with a table of one column.
    pub fn is_in_table(&self, table: &Table) -> Expr {
        self.test(Sql::from(" IN (") + table.up_to(&Stage::Distinct).query() + ")")
    }
}
