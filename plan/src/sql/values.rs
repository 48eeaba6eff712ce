//! Rewrites the tokens of `VALUES 1, 2` to `VALUES (1), (2)`. `sqlparser` requires the parentheses, and a
//! dialect cannot change how it parses rows.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use crate::words::is_word;

/// The words that can follow the last row.
const AFTER_ROWS: &[&str] = &["UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT", "OFFSET", "FETCH"];

/// Puts each row of `VALUES` that is a bare expression in parentheses.
pub(super) fn parenthesize_rows(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let mut output: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    // The place within the innermost brackets, and within each pair around them.
    let (mut place, mut enclosing) = (Place::Elsewhere, Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        let is_end = ends_row(token);
        match place {
            Place::BeforeRow if !is_end => {
                let is_bare = token.token != Token::LParen && !is_word(token, "ROW");
                output.extend(is_bare.then(|| TokenWithSpan::new(Token::LParen, token.span)));
                place = Place::InRow { is_bare };
            }
            Place::BeforeRow => place = Place::Elsewhere,
            Place::InRow { .. } if is_end => {
                place.close_row(&mut output);
                place = if token.token == Token::Comma { Place::BeforeRow } else { Place::Elsewhere };
            }
            Place::Elsewhere if is_word(token, "VALUES") && query_follows(&tokens[..at]) => {
                place = Place::BeforeRow;
            }
            _ => {}
        }
        match token.token {
            Token::LParen | Token::LBracket => {
                enclosing.push(std::mem::replace(&mut place, Place::Elsewhere))
            }
            Token::RParen | Token::RBracket => place = enclosing.pop().unwrap_or(Place::Elsewhere),
            _ => {}
        }
        output.push(token.clone());
    }
    place.close_row(&mut output);
    output
}

#[derive(Clone, Copy)]
enum Place {
    BeforeRow,
    InRow { is_bare: bool },
    Elsewhere,
}

impl Place {
    fn close_row(self, output: &mut Vec<TokenWithSpan>) {
        if let (Self::InRow { is_bare: true }, Some(last)) = (self, output.last()) {
            output.push(TokenWithSpan::new(Token::RParen, last.span));
        }
    }
}

fn ends_row(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Comma | Token::RParen | Token::SemiColon) || is_one_of(token, AFTER_ROWS)
}

/// Returns whether a query starts after these tokens. Elsewhere, `values` is the name of a column or table.
fn query_follows(before: &[TokenWithSpan]) -> bool {
    let Some(last) = before.iter().rposition(|token| token.token != Token::LParen) else { return true };
    let (previous, is_in_parentheses) = (&before[last], last + 1 < before.len());
    if is_one_of(previous, &["UNION", "EXCEPT", "INTERSECT", "ALL", "EXPLAIN"]) {
        return true;
    }
    let clause = before.iter().rfind(|token| is_one_of(token, &["SELECT", "FROM", "INSERT", "VIEW"]));
    let is_in = |word| clause.is_some_and(|clause| is_word(clause, word));
    if is_in_parentheses {
        return is_one_of(previous, &["FROM", "JOIN", "IN", "EXISTS", "AS"])
            || is_in("FROM") && previous.token == Token::Comma;
    }
    let name_follows = previous.token == Token::Period || is_one_of(previous, &["INTO", "OVERWRITE"]);
    is_in("INSERT") && !name_follows || is_in("VIEW") && is_word(previous, "AS")
}

fn is_one_of(token: &TokenWithSpan, words: &[&str]) -> bool {
    words.iter().any(|word| is_word(token, word))
}
