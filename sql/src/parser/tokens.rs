//! Tokenises one statement in the Flink dialect and extracts the hints from its comments.

use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::sql_type::split_shift_right;

use super::{
    add_or_replace, frame_exclusion,
    hint::{self, Hints},
    limits, literals, match_recognize, model_argument, nested_joins, nth_value, parameters, short_queries,
    source::{Source, position},
    window_names,
};
use crate::{error, file_name};

/// The tokens and hints of one statement.
#[derive(Debug, Default)]
pub struct Tokens {
    /// The tokens, without whitespace and comments.
    pub list: Vec<TokenWithSpan>,
    pub hints: Hints,
}

/// The limit on the parts of a dotted name (catalog, database, table, column and nested fields). `sqlparser`
/// parses the rest of a name again after each dot, so very long names are slow.
const NAME_PARTS_MAX: usize = 64;

/// Tokenises a statement. The token locations are relative to the whole script.
pub fn tokenise(source: Source<'_>) -> Result<Tokens, SqlError> {
    let mut raw = source.tokens().map_err(|cause| error::from_tokenizer(cause, source.start))?;
    for token in &mut raw {
        token.span = source.shift(token.span);
    }
    let mut tokens = Tokens { list: Vec::with_capacity(raw.len() / 2), hints: Hints::default() };
    for token in parameters::bind(raw, source)? {
        match &token.token {
            Token::Whitespace(Whitespace::MultiLineComment(comment)) if comment.starts_with('+') => {
                let has_options = comment.to_ascii_uppercase().contains("OPTIONS");
                if let Some(before) = tokens.list.last_mut().filter(|_| has_options) {
                    name_path(before);
                }
                hint::read(
                    Source { text: &comment[1..], ..source },
                    &token,
                    tokens.list.last(),
                    &mut tokens.hints,
                )?;
            }
            Token::Whitespace(_) => {}
            _ => tokens.list.push(token),
        }
    }
    let merged = split_shift_right(literals::merge(&tokens.list)?);
    limits::check_tokens(&merged)?;
    let merged = nth_value::mark(merged);
    let expanded = short_queries::expand(&match_recognize::wrap(nested_joins::parenthesize(merged)));
    tokens.list = model_argument::mark(add_or_replace::mark(expanded));
    window_names::mark(&mut tokens.list);
    frame_exclusion::mark(&mut tokens.list);
    check_names(&tokens.list)?;
    Ok(tokens)
}

/// Returns a text's keywords and names, without their quotes.
pub fn words(text: &str) -> impl Iterator<Item = String> {
    let tokens = Source::new(text).tokens().unwrap_or_default();
    tokens.into_iter().filter_map(|token| match token.token {
        Token::Word(word) => Some(word.value),
        _ => None,
    })
}

/// Turns a string that has a hint into a quoted name. It can only be a path, and `sqlparser` would drop the
/// location by which the hint finds it.
fn name_path(token: &mut TokenWithSpan) {
    if let Token::SingleQuotedString(path) = &token.token {
        token.token = Token::make_word(&file_name::as_path(path), Some('`'));
    }
}

fn check_names(tokens: &[TokenWithSpan]) -> Result<(), SqlError> {
    let mut parts = 0;
    for pair in tokens.windows(2) {
        match (&pair[0].token, &pair[1].token) {
            (Token::Period, _) => {}
            (_, Token::Period) => parts += 1,
            _ => parts = 0,
        }
        if parts > NAME_PARTS_MAX {
            let message = format!("a name has more than {NAME_PARTS_MAX} parts");
            return Err(SqlError::new(SqlErrorCode::Invalid, message).at(position(&pair[1])));
        }
    }
    Ok(())
}
