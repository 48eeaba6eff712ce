//! Adds aliases to anonymous subqueries in `FROM`, to work around a DataFusion bug.
//!
//! DataFusion 55 drops one of two adjacent projections with equal expressions, which is wrong for
//! `a + 1 AS a` (apache/datafusion#24686). An alias node keeps the two projections apart.

use std::ops::ControlFlow;

use sqlparser::ast::{Ident, Query, TableAlias, TableFactor, VisitMut, VisitorMut};

/// Gives a unique alias to each subquery in `FROM` that has none.
pub fn name_anonymous(query: &mut Query) {
    let _: ControlFlow<()> = query.visit(&mut Namer { named: 0 });
}

struct Namer {
    named: usize,
}

impl VisitorMut for Namer {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Derived { alias: alias @ None, .. } = factor {
            let name = Ident::with_quote('`', format!("__subquery_{}", self.named));
            *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            self.named += 1;
        }
        ControlFlow::Continue(())
    }
}
