//! Parses queries with `sqlparser`, attaches their hints, and rejects syntax from other SQL dialects.

use std::{collections::BTreeSet, ops::ControlFlow};

use sqlparser::{
    ast::{self, VisitorMut},
    parser::ParserError,
    tokenizer::Location,
};
use thalweg_plan::walk;

use super::{Parsed, StatementParser};
use crate::parser::{
    command::{Command, Query},
    fetch,
    hint::{self, Hints},
    support,
};

impl StatementParser<'_> {
    pub(super) fn query_command(&mut self) -> Parsed<Command> {
        Ok(Command::Query(self.query()?))
    }

    /// Parses a query and claims the hints that lie within its source range.
    pub(super) fn query(&mut self) -> Parsed<Query> {
        let start = self.here();
        let mut ast = self.parser.parse_query()?;
        let table_locations = support::check(&ast)?;
        let end = self.parser.get_current_token().span.end;
        let _: ControlFlow<()> = walk::nodes_mut(&mut ast, &mut FetchAsLimit);
        let mut hints = Hints::default();
        self.hints.options.retain(|place, hint| {
            let inside = (start..end).contains(place);
            if inside {
                hints.options.insert(*place, hint.clone());
            }
            !inside
        });
        // Leave the other hints for the later queries of a statement set.
        let is_inside = |select: &Location| (start..end).contains(select);
        hints.joins = self.hints.joins.extract_if(.., |hint| is_inside(&hint.select)).collect();
        hints.state_ttls = self.hints.state_ttls.extract_if(.., |hint| is_inside(&hint.select)).collect();
        hints.lookups = self.hints.lookups.extract_if(.., |hint| is_inside(&hint.place)).collect();
        check_hint_locations(&hints, &table_locations)?;
        Ok(Query { ast, hints })
    }
}

fn check_hint_locations(hints: &Hints, table_locations: &BTreeSet<Location>) -> Parsed<()> {
    match hints.options.iter().find(|(place, _)| !table_locations.contains(place)) {
        None => Ok(()),
        Some((_, hint)) => {
            let error = hint::misplaced(hint.position);
            let at = format!(" at Line: {}, Column: {}", hint.position.line, hint.position.column);
            Err(ParserError::ParserError(error.message + &at))
        }
    }
}

/// Rewrites `FETCH FIRST n ROWS ONLY` to `LIMIT n`, which DataFusion supports.
struct FetchAsLimit;

impl VisitorMut for FetchAsLimit {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
        // The binder refuses a conflict, unless a restored stream has it.
        if !fetch::conflicts_with_limit(query) {
            fetch::into_limit(query);
        }
        ControlFlow::Continue(())
    }
}
