//! Refuses the syntax that `sqlparser` accepts and that the binder or DataFusion would drop or cannot plan.
//!
//! These files name every variant and every field of the nodes, so that a new one breaks the build. A field
//! that is matched with `_` is used by the binder, or only records the spelling, unless its whole node is
//! refused. What depends on a function's kind or on the session is in `bind/clauses.rs`, as are the clauses
//! that a restored stream may keep. Statements other than queries have our own grammar, and bring only their
//! queries and expressions here.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

mod call;
mod expression;
mod query;
mod table;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, ops::ControlFlow};

use sqlparser::{
    ast::{Expr, ObjectName, Query, Select, Spanned, TableFactor, Visit, Visitor},
    parser::ParserError,
    tokenizer::Location,
};
use thalweg_plan::{walk, words::NOT_YET};

use super::limits;

/// The error is the message without a position.
type Checked = Result<(), String>;

/// Fails if the tree is too large or has unsupported syntax. Otherwise returns the locations of its table
/// names, which are needed to validate `OPTIONS` hints.
pub(super) fn check(tree: &impl Visit) -> Result<BTreeSet<Location>, ParserError> {
    limits::check_tree(tree)?;
    check_syntax(tree)
}

/// Like [`check`], for stored text. Its size was checked when it was declared, and callers add to it.
pub(super) fn check_syntax(tree: &impl Visit) -> Result<BTreeSet<Location>, ParserError> {
    let mut check = SupportCheck { names: BTreeSet::new() };
    walk::nodes(tree, &mut check).break_value().map_or(Ok(check.names), Err)
}

/// Returns the location of the last part of a name, which is the key of its `OPTIONS` hint.
pub fn last_location(name: &ObjectName) -> Option<Location> {
    name.0.last().map(|part| part.span().start)
}

struct SupportCheck {
    names: BTreeSet<Location>,
}

impl Visitor for SupportCheck {
    type Break = ParserError;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<ParserError> {
        located(query::check(query), query)
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<ParserError> {
        located(query::check_select(select), select)
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<ParserError> {
        self.names.extend(last_location(name));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<ParserError> {
        located(table::check(factor), factor)
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<ParserError> {
        located(expression::check(expr), expr)
    }
}

/// Takes the span only for an error, because that visits the whole node.
fn located(checked: Checked, node: &dyn Spanned) -> ControlFlow<ParserError> {
    match checked {
        Ok(()) => ControlFlow::Continue(()),
        Err(message) => {
            ControlFlow::Break(ParserError::ParserError(format!("{message}{}", node.span().start)))
        }
    }
}

fn refuse(feature: &str) -> Checked {
    Err(format!("{feature} {NOT_YET}"))
}

fn refuse_if(is_present: bool, feature: &str) -> Checked {
    if is_present { refuse(feature) } else { Ok(()) }
}

fn suggest(feature: &str, substitute: &str) -> Checked {
    Err(format!("{feature} {NOT_YET}: use {substitute}"))
}
