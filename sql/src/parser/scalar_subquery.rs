//! Parses the subqueries in expressions that start with neither `SELECT` nor `WITH`, which `sqlparser` does
//! not recognize: `(VALUES (1))` and `((SELECT ..) UNION (SELECT ..))`.

use sqlparser::{
    ast::Expr,
    parser::{Parser, ParserError},
    tokenizer::Token,
};
use thalweg_plan::words::{is_word, peek_word};

/// Parses such a subquery if its opening parenthesis was the last token.
pub(super) fn parse(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let is_next = parser.index() > 0
        && parser.get_current_token().token == Token::LParen
        && (is_values(parser) || is_set_operation(parser));
    is_next.then(|| parser.parse_query().map(Expr::Subquery))
}

fn is_values(parser: &Parser<'_>) -> bool {
    let row = parser.peek_nth_token_ref(1);
    peek_word(parser, "VALUES") && (row.token == Token::LParen || is_word(row, "ROW"))
}

fn is_set_operation(parser: &Parser<'_>) -> bool {
    if parser.peek_token_ref().token != Token::LParen || !is_word(parser.peek_nth_token_ref(1), "SELECT") {
        return false;
    }
    let (mut depth, mut at) = (1_usize, parser.index() + 1);
    while depth > 0 {
        match parser.token_at(at).token {
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            Token::EOF => return false,
            _ => {}
        }
        at += 1;
    }
    ["UNION", "EXCEPT", "INTERSECT"].iter().any(|word| is_word(parser.token_at(at), word))
}
