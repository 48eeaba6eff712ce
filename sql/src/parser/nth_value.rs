//! Rewrites the tokens of `NTH_VALUE(..) FROM FIRST` and `FROM LAST`, which `sqlparser` cannot parse. The first
//! is the default. The second becomes a first argument, which `thalweg_plan::functions::syntax` takes out again.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use thalweg_plan::{functions::syntax::FRAME_FROM_LAST, words::is_word};

/// Rewrites each call that has either clause.
pub(super) fn mark(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut open: Vec<usize> = Vec::new();
    let mut at = 0;
    while let [current, from, side, next, ..] = &tokens[at..] {
        if current.token == Token::LParen {
            open.push(at);
        } else if current.token == Token::RParen
            && let Some(start @ 1..) = open.pop()
            && is_word(&tokens[start - 1], "NTH_VALUE")
            && is_word(from, "FROM")
            && (is_word(side, "FIRST") || is_word(side, "LAST"))
            && ["OVER", "RESPECT", "IGNORE"].iter().any(|word| is_word(next, word))
        {
            let is_last = is_word(side, "LAST");
            tokens.drain(at + 1..at + 3);
            if is_last {
                let argument = [Token::SingleQuotedString(FRAME_FROM_LAST.to_owned()), Token::Comma];
                let span = tokens[start].span;
                tokens.splice(start + 1..start + 1, argument.map(|token| TokenWithSpan::new(token, span)));
                at += 2;
            }
        }
        at += 1;
    }
    tokens
}
