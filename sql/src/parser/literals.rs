//! Reduces the SQL standard's forms of a string literal to one plain token: `N'..'`, `_UTF8'..'`,
//! `U&'..' [UESCAPE '!']`, and a literal that is continued on the next line.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::words::is_word;

use super::source::position;

/// The script is already decoded, so these prefixes do not change a literal.
const CHARACTER_SETS: &[&str] = &["_UTF8", "_UTF16", "_LATIN1"];

/// Replaces the tokens of each literal with a single one. `tokens` must not contain whitespace.
pub(super) fn merge(mut tokens: &[TokenWithSpan]) -> Result<Vec<TokenWithSpan>, SqlError> {
    let mut merged = Vec::with_capacity(tokens.len());
    while let Some(first) = tokens.first() {
        let (token, rest) = next_token(tokens)
            .map_err(|message| SqlError::new(SqlErrorCode::Syntax, message).at(position(first)))?;
        let last = &tokens[tokens.len() - rest.len() - 1];
        merged.push(TokenWithSpan::new(token, first.span.union(&last.span)));
        tokens = rest;
    }
    Ok(merged)
}

/// Returns the first token, merged if it starts a literal, and the tokens after it.
fn next_token(tokens: &[TokenWithSpan]) -> Result<(Token, &[TokenWithSpan]), String> {
    let is_prefix = |length: usize| {
        tokens.get(length).and_then(text).is_some()
            && tokens[..=length].windows(2).all(|pair| pair[0].span.end == pair[1].span.start)
    };
    if is_word(&tokens[0], "U") && is_prefix(2) && tokens[1].token == Token::Ampersand {
        let (escaped, rest) = continued(&tokens[2..]);
        let (escape, rest) = escape_clause(rest)?;
        let unescaped = unescape(&escaped, escape).ok_or_else(|| {
            format!("malformed Unicode escape: write `{escape}` and a code point as four hexadecimal digits")
        })?;
        return Ok((Token::SingleQuotedString(unescaped), rest));
    }
    let has_character_set = CHARACTER_SETS.iter().any(|name| is_word(&tokens[0], name)) && is_prefix(1);
    let tokens = &tokens[usize::from(has_character_set)..];
    let literal = match &tokens[0].token {
        Token::SingleQuotedString(_) | Token::NationalStringLiteral(_) => Token::SingleQuotedString,
        Token::HexStringLiteral(_) => Token::HexStringLiteral,
        other => return Ok((other.clone(), &tokens[1..])),
    };
    let (whole, rest) = continued(tokens);
    Ok((literal(whole), rest))
}

fn text(token: &TokenWithSpan) -> Option<&str> {
    match &token.token {
        Token::SingleQuotedString(text)
        | Token::NationalStringLiteral(text)
        | Token::HexStringLiteral(text) => Some(text),
        _ => None,
    }
}

/// Joins the first literal with those that continue it, each on a later line.
fn continued(tokens: &[TokenWithSpan]) -> (String, &[TokenWithSpan]) {
    let continues = |pair: &&[TokenWithSpan]| {
        matches!(pair[1].token, Token::SingleQuotedString(_))
            && pair[1].span.start.line > pair[0].span.end.line
    };
    let (parts, rest) = tokens.split_at(1 + tokens.windows(2).take_while(continues).count());
    (parts.iter().filter_map(text).collect(), rest)
}

/// Reads an optional `UESCAPE '!'`.
fn escape_clause(tokens: &[TokenWithSpan]) -> Result<(char, &[TokenWithSpan]), String> {
    if !tokens.first().is_some_and(|token| is_word(token, "UESCAPE")) {
        return Ok(('\\', tokens));
    }
    match tokens.get(1).and_then(text).and_then(|text| text.parse::<char>().ok()) {
        Some(escape) if !escape.is_ascii_hexdigit() && !escape.is_whitespace() && escape != '+' => {
            Ok((escape, &tokens[2..]))
        }
        _ => {
            Err("`UESCAPE` needs one character in quotes, other than a hexadecimal digit, `+` or a space"
                .into())
        }
    }
}

/// Decodes through UTF-16, because a character may be written as two escaped surrogates.
fn unescape(mut text: &str, escape: char) -> Option<String> {
    let mut units = Vec::with_capacity(text.len());
    while let Some((plain, escaped)) = text.split_once(escape) {
        units.extend(plain.encode_utf16());
        let (code, rest) = match (escaped.strip_prefix(escape), escaped.strip_prefix('+')) {
            (Some(rest), _) => (u32::from(escape), rest),
            (None, Some(digits)) => hexadecimal(digits, 6)?,
            (None, None) => hexadecimal(escaped, 4)?,
        };
        match u16::try_from(code) {
            Ok(unit) => units.push(unit),
            Err(_) => units.extend_from_slice(char::from_u32(code)?.encode_utf16(&mut [0; 2])),
        }
        text = rest;
    }
    units.extend(text.encode_utf16());
    String::from_utf16(&units).ok()
}

fn hexadecimal(text: &str, digits: usize) -> Option<(u32, &str)> {
    let (number, rest) = text.split_at_checked(digits)?;
    Some((u32::from_str_radix(number, 16).ok()?, rest))
}
