//! Helpers for matching words in a sqlparser token stream. Most of Flink's keywords are not reserved, so they
//! are matched as plain words.

use sqlparser::{
    parser::{Parser, ParserError},
    tokenizer::{Token, TokenWithSpan},
};

/// Returns whether the next token is this word, unquoted and ignoring case.
pub fn peek_word(parser: &Parser<'_>, word: &str) -> bool {
    peek_words(parser, &[word])
}

/// Returns whether the next tokens are these words.
pub fn peek_words(parser: &Parser<'_>, words: &[&str]) -> bool {
    words.iter().enumerate().all(|(position, word)| is_word(parser.peek_nth_token_ref(position), word))
}

/// Consumes the next token if it is this word.
pub fn take_word(parser: &mut Parser<'_>, word: &str) -> bool {
    take_words(parser, &[word])
}

/// Consumes the next tokens only if all of them match `words`.
pub fn take_words(parser: &mut Parser<'_>, words: &[&str]) -> bool {
    let found = peek_words(parser, words);
    if found {
        for _ in words {
            parser.next_token();
        }
    }
    found
}

/// Consumes one of `words` and returns it as spelled in the list.
pub fn take_one_of(parser: &mut Parser<'_>, words: &[&'static str]) -> Option<&'static str> {
    words.iter().copied().find(|word| take_word(parser, word))
}

/// Consumes these words, or fails at the first token that differs.
pub fn expect_words(parser: &mut Parser<'_>, words: &[&str]) -> Result<(), ParserError> {
    for word in words {
        if !take_word(parser, word) {
            return parser.expected(&format!("`{word}`"), parser.peek_token());
        }
    }
    Ok(())
}

/// Returns whether the token is this word, unquoted and ignoring case.
pub fn is_word(token: &TokenWithSpan, word: &str) -> bool {
    matches!(&token.token, Token::Word(found) if found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word))
}

/// Returns the error for known but unsupported syntax at `token`.
pub fn not_yet(what: &str, token: &TokenWithSpan) -> ParserError {
    ParserError::ParserError(format!("{what} {NOT_YET}{}", token.span.start))
}

/// Marks a parser error as unsupported syntax. `ParserError` carries only a string, so `thalweg_sql::error` looks
/// for this phrase.
pub const NOT_YET: &str = "is not supported yet";
