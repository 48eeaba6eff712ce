//! `OVER` windows, which give each row an aggregate of the rows around it.

use crate::{
    expr::{Expr, Form, keys},
    sql::Sql,
};

/// An `OVER` window. The default is one partition without an order.
#[derive(Debug, Clone, Default)]
pub struct Over {
    partition_by: Vec<Expr>,
    order_by: Vec<Expr>,
    preceding: Option<Bound>,
    following: Option<Bound>,
}

/// How far a frame reaches from the current row. The frame counts rows if either end does.
#[derive(Debug, Clone)]
pub enum Bound {
    /// This many rows. Flink calls this `rowInterval`.
    Rows(u64),
    /// This distance in the order, such as an interval.
    Range(Expr),
    UnboundedRow,
    UnboundedRange,
    CurrentRow,
    /// The current row, and the rows that tie with it.
    CurrentRange,
}

impl Over {
    /// Starts a window with a partition for each value of the keys.
    pub fn partition_by(keys: impl IntoIterator<Item = Expr>) -> Over {
        Over { partition_by: keys.into_iter().collect(), ..Over::default() }
    }

    /// Orders the rows of each partition.
    pub fn order_by(self, keys: impl IntoIterator<Item = Expr>) -> Over {
        Over { order_by: keys.into_iter().collect(), ..self }
    }

    /// Sets the start of the frame. The default is the start of the partition.
    pub fn preceding(self, bound: Bound) -> Over {
        Over { preceding: Some(bound), ..self }
    }

    /// Sets the end of the frame. The default is the current row.
    pub fn following(self, bound: Bound) -> Over {
        Over { following: Some(bound), ..self }
    }

    fn frame(&self) -> Option<Sql> {
        let given = self.preceding.as_ref().or(self.following.as_ref());
        let counts_rows =
            |bound: &Bound| matches!(bound, Bound::Rows(_) | Bound::UnboundedRow | Bound::CurrentRow);
        let is_rows = counts_rows(given?) || self.following.as_ref().is_some_and(counts_rows);
        let start = self.preceding.as_ref().unwrap_or(&Bound::UnboundedRange).sql("PRECEDING");
        let end = self.following.as_ref().unwrap_or(&Bound::CurrentRange).sql("FOLLOWING");
        Some(Sql::from(if is_rows { "ROWS" } else { "RANGE" }) + " BETWEEN " + start + " AND " + end)
    }
}

impl Bound {
    fn sql(&self, side: &str) -> Sql {
        match self {
            Bound::Rows(count) => format!("{count} {side}").into(),
            Bound::Range(distance) => distance.sql.clone() + " " + side,
            Bound::UnboundedRow | Bound::UnboundedRange => format!("UNBOUNDED {side}").into(),
            Bound::CurrentRow | Bound::CurrentRange => "CURRENT ROW".into(),
        }
    }
}

impl Expr {
    /// Evaluates this aggregate or window function over a window.
    pub fn over(&self, window: &Over) -> Expr {
        let clause = |words: &str, given: &[Expr]| {
            (!given.is_empty()).then(|| Sql::from(words) + keys(given.to_vec()))
        };
        let clauses = [
            clause("PARTITION BY ", &window.partition_by),
            clause("ORDER BY ", &window.order_by),
            window.frame(),
        ];
        Expr::new(
            self.sql.clone() + " OVER (" + Sql::join(clauses.into_iter().flatten(), " ") + ")",
            Form::Signed,
        )
    }
}
