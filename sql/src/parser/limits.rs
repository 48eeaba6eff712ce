//! The limits on the nesting and size of a statement. `docs/sql/client.md` lists them.
//!
//! Those on tokens are checked before any syntax tree is built, and the others before anything but the parser
//! sees the tree. Types are limited by their own parser.

use std::{collections::HashMap, ops::ControlFlow, ptr};

use sqlparser::{
    ast::{Expr, ObjectName, Query, Select, SelectItem, Visit, Visitor},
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
/// The limit on a chain of `SELECT *, x` in which each reads the previous one. DataFusion's time for a select
/// list is quadratic in its length, and so cubic for the chain.
const WILDCARD_CHAIN_MAX: usize = 200;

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
    /// For each enclosing query and `SELECT`, the longest chain of `SELECT *, x` that it reads.
    chains: Vec<usize>,
    /// The chain of each `WITH` query.
    named_chains: HashMap<String, usize>,
}

impl TreeCounts {
    fn read_chain(&mut self, length: usize) {
        if let Some(longest) = self.chains.last_mut() {
            *longest = length.max(*longest);
        }
    }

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

/// Returns the length of the chain that ends with a select list. A list without `*` ends a chain.
fn chain_after(items: &[SelectItem], input: usize) -> usize {
    let wildcard = items.iter().find_map(|item| match item {
        SelectItem::Wildcard(clauses) | SelectItem::QualifiedWildcard(_, clauses) => Some(clauses),
        _ => None,
    });
    wildcard.map_or(0, |clauses| input + usize::from(items.len() > 1 || clauses.opt_replace.is_some()))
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
        self.chains.push(0);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &Query) -> ControlFlow<String> {
        let start = self.starts.pop().unwrap_or_default();
        let chain = self.chains.pop().unwrap_or_default();
        let Some(name) = self.definitions.remove(&ptr::from_ref(query)) else {
            self.read_chain(chain);
            return ControlFlow::Continue(());
        };
        self.named_chains.insert(name.clone(), chain);
        self.sizes.insert(name, self.relations - start);
        self.relations = start;
        self.add_relations(1)
    }

    fn pre_visit_select(&mut self, _: &Select) -> ControlFlow<String> {
        self.chains.push(0);
        self.add_relations(1)
    }

    fn post_visit_select(&mut self, select: &Select) -> ControlFlow<String> {
        let chain = chain_after(&select.projection, self.chains.pop().unwrap_or_default());
        if chain > WILDCARD_CHAIN_MAX {
            return ControlFlow::Break(format!(
                "the query has a chain of more than {WILDCARD_CHAIN_MAX} SELECTs that add columns to `*`: \
                 add several columns in one SELECT, or write a part to a table and query that table"
            ));
        }
        self.read_chain(chain);
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<String> {
        let name = match &name.0[..] {
            [only] => only.as_ident().map(|name| &name.value),
            _ => None,
        };
        self.read_chain(name.and_then(|name| self.named_chains.get(name)).copied().unwrap_or(0));
        self.add_relations(name.and_then(|name| self.sizes.get(name)).copied().unwrap_or(1).max(1))
    }
}
