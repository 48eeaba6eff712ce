//! Turns the tokens of `* ADD OR REPLACE (...)` into those of a `* REPLACE (...)` whose first item is a
//! marker. A dialect cannot add a clause to the `*` of `sqlparser`.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use thalweg_plan::words::is_word;

/// The column name in the first item of a `REPLACE` that also adds columns.
pub const ADD_OR_REPLACE: &str = "__add_or_replace";

/// Rewrites the tokens of one statement.
pub(super) fn mark(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut output: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        let (is_clause, span) = (token.token == Token::LParen && ends_with_clause(&output), token.span);
        output.push(token);
        if is_clause {
            let add = output.len() - 4;
            output.drain(add..add + 2);
            let name = Token::make_word(ADD_OR_REPLACE, Some('`'));
            let marker = [Token::make_keyword("NULL"), Token::make_keyword("AS"), name, Token::Comma];
            output.extend(marker.map(|token| TokenWithSpan::new(token, span)));
        }
    }
    output
}

/// After an operand, the same words are a product and a call: `a = b * add OR REPLACE(s, ...) = t`.
fn ends_with_clause(tokens: &[TokenWithSpan]) -> bool {
    let [.., before, star, add, or, replace] = tokens else { return false };
    let is_wildcard = matches!(before.token, Token::Comma | Token::Period)
        || ["SELECT", "DISTINCT", "ALL"].iter().any(|word| is_word(before, word));
    is_wildcard
        && star.token == Token::Mul
        && is_word(add, "ADD")
        && is_word(or, "OR")
        && is_word(replace, "REPLACE")
}
