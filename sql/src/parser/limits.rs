//! The limits on the nesting and size of a statement. `docs/sql/client.md` lists them.
//!
//! Those on tokens are checked before any syntax tree is built, and the others before anything but the parser
//! sees the tree. Types are limited by their own parser.

use std::{collections::HashMap, ops::ControlFlow, ptr};

use sqlparser::{
    ast::{Expr, ObjectName, Query, Select, Visit, Visitor},
    parser::ParserError,
    tokenizer::{Token, TokenWithSpan},
};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::{sql_type::TYPE_DEPTH_MAX, walk, words::is_word};

use super::source::position;

const BRACKET_DEPTH_MAX: usize = 1_000;
/// A name can be a path.
const NAME_BYTES_MAX: usize = 4_096;
/// Each set operation and each join adds a level to the plan. The planner has a lower limit for the joins of
/// one query.
const CHAIN_MAX: usize = 2_000;
/// Every planner pass derives the type at each level of an expression from all levels below, so an expression
/// of this depth takes a few seconds to plan. In a chain such as `a + b + c`, each operator is one level.
const EXPRESSION_DEPTH_MAX: usize = 1_000;
/// The limit on `SELECT`s and tables together. A `WITH` query is planned anew for each use, so a few of them
/// that each read the previous one twice come to millions.
const RELATIONS_MAX: usize = 10_000;

/// Checks the limits that a statement's tokens show.
pub(super) fn check_tokens(tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
    let mut counts = TokenCounts::default();
    for (at, token) in tokens.iter().enumerate() {
        counts.add(token, &tokens[at.saturating_sub(1)]);
        let message = if counts.brackets > BRACKET_DEPTH_MAX {
            format!("the statement is nested too deep: brackets may nest {BRACKET_DEPTH_MAX} levels")
        } else if counts.type_levels.max(counts.dimensions) > TYPE_DEPTH_MAX {
            format!("a type nests more than {TYPE_DEPTH_MAX} levels: use STRING for its inner levels")
        } else if counts.chained > CHAIN_MAX {
            format!(
                "the statement has more than {CHAIN_MAX} set operations and joins: use VALUES for rows of \
                 constants, or write a part to a table and query that table"
            )
        } else if matches!(&token.token, Token::Word(word) if word.value.len() > NAME_BYTES_MAX) {
            format!("a name is longer than {NAME_BYTES_MAX} bytes: shorten it")
        } else {
            continue;
        };
        return Err(SqlError::new(SqlErrorCode::Invalid, message).at(position(token)));
    }
    Ok(())
}

/// The types here are those that `sqlparser` reads itself, as after `::`.
#[derive(Default)]
struct TokenCounts {
    brackets: usize,
    /// The open `<` of types.
    type_levels: usize,
    /// The length of a run such as `[][]` or `[1][2]`.
    dimensions: usize,
    chained: usize,
}

impl TokenCounts {
    fn add(&mut self, token: &TokenWithSpan, previous: &TokenWithSpan) {
        let is_one_of = |token, words: &[&str]| words.iter().any(|word| is_word(token, word));
        match token.token {
            Token::LParen | Token::LBrace => self.brackets += 1,
            Token::LBracket => {
                self.brackets += 1;
                self.dimensions = if previous.token == Token::RBracket { self.dimensions + 1 } else { 1 };
            }
            Token::RParen | Token::RBrace | Token::RBracket => {
                self.brackets = self.brackets.saturating_sub(1)
            }
            Token::Lt if is_one_of(previous, &["ARRAY", "STRUCT"]) => self.type_levels += 1,
            Token::Gt => self.type_levels = self.type_levels.saturating_sub(1),
            _ if is_one_of(token, &["UNION", "EXCEPT", "INTERSECT", "MINUS", "JOIN"]) => self.chained += 1,
            _ => {}
        }
    }
}

/// Checks the limits that a query or an expression shows.
pub(super) fn check_tree(tree: &impl Visit) -> Result<(), ParserError> {
    let exceeded = walk::nodes(tree, &mut TreeCounts::default()).break_value();
    exceeded.map_or(Ok(()), |message| Err(ParserError::ParserError(message)))
}

#[derive(Default)]
struct TreeCounts {
    expression_depth: usize,
    relations: usize,
    /// The names of the `WITH` queries that have not been visited yet.
    definitions: HashMap<*const Query, String>,
    /// `relations` at the start of each enclosing query.
    starts: Vec<usize>,
    /// The relations of each `WITH` query.
    sizes: HashMap<String, usize>,
}

impl TreeCounts {
    fn add_relations(&mut self, count: usize) -> ControlFlow<String> {
        self.relations += count;
        if self.relations <= RELATIONS_MAX {
            return ControlFlow::Continue(());
        }
        ControlFlow::Break(format!(
            "the query has more than {RELATIONS_MAX} SELECTs and tables (a WITH query counts at each use): \
             write a part to a table and query that table"
        ))
    }
}

fn levels(expr: &Expr) -> usize {
    match expr {
        Expr::CompoundFieldAccess { access_chain, .. } => access_chain.len(),
        _ => 1,
    }
}

impl Visitor for TreeCounts {
    type Break = String;

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<String> {
        self.expression_depth += levels(expr);
        if self.expression_depth <= EXPRESSION_DEPTH_MAX {
            return ControlFlow::Continue(());
        }
        ControlFlow::Break(format!(
            "an expression nests more than {EXPRESSION_DEPTH_MAX} levels deep (each operator of a chain is \
             one): use IN instead of a chain of OR, join a table of the values, or compute it in steps that \
             are written to tables"
        ))
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<String> {
        self.expression_depth -= levels(expr);
        ControlFlow::Continue(())
    }

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<String> {
        let tables = query.with.iter().flat_map(|with| &with.cte_tables);
        self.definitions
            .extend(tables.map(|table| (ptr::from_ref(&*table.query), table.alias.name.value.clone())));
        self.starts.push(self.relations);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &Query) -> ControlFlow<String> {
        let start = self.starts.pop().unwrap_or_default();
        let Some(name) = self.definitions.remove(&ptr::from_ref(query)) else {
            return ControlFlow::Continue(());
        };
        self.sizes.insert(name, self.relations - start);
        self.relations = start;
        self.add_relations(1)
    }

    fn pre_visit_select(&mut self, _: &Select) -> ControlFlow<String> {
        self.add_relations(1)
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<String> {
        let size = match &name.0[..] {
            [only] => only.as_ident().and_then(|name| self.sizes.get(&name.value)).copied(),
            _ => None,
        };
        self.add_relations(size.unwrap_or(1).max(1))
    }
}
