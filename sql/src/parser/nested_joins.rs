//! Rewrites `a JOIN b JOIN c ON x ON y` to `a JOIN (b JOIN c ON x) ON y`.
//!
//! `sqlparser` has a switch for this form, but with it the first join would also nest if it has no condition.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use thalweg_plan::words::is_word;

const JOIN_TYPES: [&str; 7] = ["INNER", "LEFT", "RIGHT", "FULL", "OUTER", "SEMI", "ANTI"];

/// A join whose condition has not come yet.
struct OpenJoin {
    /// The number of open brackets.
    depth: usize,
    /// The index of the first token of the right side.
    start: usize,
    has_nested_join: bool,
}

/// Adds the parentheses. A condition belongs to the last join that has none.
pub(super) fn parenthesize(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut output: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut open: Vec<OpenJoin> = Vec::new();
    let mut depth: usize = 0;
    for token in tokens {
        let is_name = output.last().is_some_and(|last| last.token == Token::Period);
        let is = |keyword: &str| !is_name && is_word(&token, keyword);
        let closes = matches!(token.token, Token::RParen | Token::RBracket);
        if matches!(token.token, Token::LParen | Token::LBracket) {
            depth += 1;
        } else if closes || matches!(token.token, Token::Comma | Token::SemiColon) || is("SELECT") {
            open.truncate(open.partition_point(|join| join.depth < depth));
            depth = depth.saturating_sub(usize::from(closes));
        } else if is("JOIN") {
            if let Some(outer) = open.last_mut().filter(|join| join.depth == depth) {
                outer.has_nested_join = true;
            }
            if takes_condition(&output) {
                open.push(OpenJoin { depth, start: output.len() + 1, has_nested_join: false });
            }
        } else if (is("ON") || is("USING"))
            && let Some(join) = open.pop_if(|join| join.depth == depth)
            && join.has_nested_join
        {
            let span = output[join.start].span;
            output.insert(join.start, TokenWithSpan::new(Token::LParen, span));
            output.push(TokenWithSpan::new(Token::RParen, token.span));
        }
        output.push(token);
    }
    output
}

fn takes_condition(before_join: &[TokenWithSpan]) -> bool {
    let before_type = before_join.iter().rfind(|token| !JOIN_TYPES.iter().any(|word| is_word(token, word)));
    !before_type.is_some_and(|token| is_word(token, "CROSS") || is_word(token, "NATURAL"))
}
