//! Joins of tables, of a table's versions, and of the rows of table functions. The planner recognizes
//! interval and window joins by their conditions.

use crate::{
    expr::{Expr, Form},
    sql::{self, Sql},
    table::{Stage, Table},
};

impl Table {
    /// SQL's inner `JOIN`.
    pub fn join(&self, right: &Table, condition: Expr) -> Table {
        self.join_on("JOIN", right.relation(), condition)
    }

    /// SQL's `LEFT JOIN`.
    pub fn left_outer_join(&self, right: &Table, condition: Expr) -> Table {
        self.join_on("LEFT JOIN", right.relation(), condition)
    }

    /// SQL's `RIGHT JOIN`.
    pub fn right_outer_join(&self, right: &Table, condition: Expr) -> Table {
        self.join_on("RIGHT JOIN", right.relation(), condition)
    }

    /// SQL's `FULL JOIN`.
    pub fn full_outer_join(&self, right: &Table, condition: Expr) -> Table {
        self.join_on("FULL JOIN", right.relation(), condition)
    }

    /// Pairs each row with each row of `right`.
    pub fn cross_join(&self, right: &Table) -> Table {
        self.add_join(|_| Sql::from("CROSS JOIN ") + right.relation())
    }

    /// Joins each row with the table or view at `path` as of the row's `time`. That is a temporal join for
    /// event time, and a lookup join for processing time.
    pub fn join_as_of(&self, path: &str, time: Expr, condition: Expr) -> Table {
        self.join_on("JOIN", version(path, &time), condition)
    }

    /// Like [`join_as_of`](Self::join_as_of), but keeps the rows without a match.
    pub fn left_outer_join_as_of(&self, path: &str, time: Expr, condition: Expr) -> Table {
        self.join_on("LEFT JOIN", version(path, &time), condition)
    }

    /// Joins each row with the rows that a table function or `UNNEST` returns for it. `names` renames all of
    /// the function's columns, unless it is empty.
    pub fn join_lateral(&self, function: Expr, names: &[&str]) -> Table {
        self.add_join(|number| Sql::from("CROSS JOIN ") + lateral(function, names, number))
    }

    /// Like [`join_lateral`](Self::join_lateral), but keeps the rows for which the function returns none.
    pub fn left_outer_join_lateral(&self, function: Expr, names: &[&str]) -> Table {
        self.add_join(|number| Sql::from("LEFT JOIN ") + lateral(function, names, number) + " ON TRUE")
    }

    fn relation(&self) -> Sql {
        self.up_to(&Stage::Relation).rest
    }

    fn join_on(&self, operator: &str, right: Sql, condition: Expr) -> Table {
        self.add_join(|_| Sql::from(operator) + " " + right + " ON " + condition.sql)
    }

    /// `join` gets the join's number within its `FROM` clause.
    fn add_join(&self, join: impl FnOnce(usize) -> Sql) -> Table {
        let table = self.up_to(&Stage::Joins(usize::MAX));
        let number = if let Stage::Joins(earlier) = table.stage { earlier + 1 } else { 1 };
        Table { name: None, ..table.followed_by(Sql::from(" ") + join(number), Stage::Joins(number)) }
    }
}

fn version(path: &str, time: &Expr) -> Sql {
    Sql::from(sql::path(path)) + " FOR SYSTEM_TIME AS OF " + time.operand(&Form::Atom)
}

fn lateral(function: Expr, names: &[&str], number: usize) -> Sql {
    let names = match (names, &function.alias) {
        ([], None) => String::new(),
        ([], Some(alias)) => format!(" {}", sql::identifiers([alias])),
        _ => format!(" {}", sql::identifiers(names)),
    };
    let is_unnest = function.sql.first_is("UNNEST(");
    let rows = if is_unnest { function.sql } else { Sql::from("LATERAL TABLE(") + function.sql + ")" };
    rows + format!(" AS lateral${number}{names}")
}
