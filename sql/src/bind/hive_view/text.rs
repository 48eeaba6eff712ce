//! Checks the tokens of a Hive or Spark view, and gives its names one spelling.

use sqlparser::tokenizer::{Token, Tokenizer};

use super::differs;
use crate::{
    catalog::{literal, quote},
    error::PlanError,
    parser::dialect::FlinkDialect,
};

/// Spark's name for the catalog of the metastore.
const SPARK_CATALOG: &str = "spark_catalog";

/// Returns the query without comments and hints. Each word is in lower case, or else spelled as in `columns`.
pub(super) fn normalize(query: &str, columns: &[&str]) -> Result<String, PlanError> {
    if query.contains('\\') {
        return Err(differs("a backslash"));
    }
    let tokens = Tokenizer::new(&FlinkDialect, query).tokenize();
    let tokens = tokens.map_err(|error| differs(&format!("text that cannot be read ({})", error.message)))?;
    let (mut text, mut tokens) = (String::new(), tokens.into_iter().peekable());
    while let Some(token) = tokens.next() {
        let written = match &token {
            Token::Whitespace(_) => " ".to_owned(),
            Token::Word(word) if word.quote_style == Some('"') => {
                return Err(differs("a string in double quotes"));
            }
            Token::Word(word) => {
                let lower_case = word.value.to_lowercase();
                if lower_case == SPARK_CATALOG && tokens.next_if_eq(&Token::Period).is_some() {
                    continue;
                }
                let column = columns.iter().find(|column| column.to_lowercase() == lower_case);
                let name = column.map_or(lower_case.as_str(), |column| column);
                if word.quote_style.is_some() { quote(name) } else { name.to_owned() }
            }
            // In Hive, `'it''s'` is two strings, and means `its`.
            Token::SingleQuotedString(string) if string.contains('\'') => {
                return Err(differs("a quote in a string"));
            }
            Token::SingleQuotedString(string) => literal(string),
            // `1Y` and `1.5BD` would be read as a number and an alias.
            Token::Number(number, has_suffix)
                if *has_suffix || matches!(tokens.peek(), Some(Token::Word(_))) =>
            {
                return Err(differs(&format!("a type suffix after the number {number}")));
            }
            Token::Neq => "<>".to_owned(),
            Token::DoubleEq => "=".to_owned(),
            Token::Number(..)
            | Token::Comma
            | Token::Period
            | Token::LParen
            | Token::RParen
            | Token::Eq
            | Token::Lt
            | Token::Gt
            | Token::LtEq
            | Token::GtEq
            | Token::Plus
            | Token::Minus
            | Token::Mul
            | Token::StringConcat => token.to_string(),
            other => return Err(differs(&format!("`{other}`"))),
        };
        text.push_str(&written);
    }
    Ok(text)
}
