//! Takes a column's type from the `ALTER TABLE` that gave it. The server only shows the newest type, and a reader
//! that is behind would decode older rows with it: an `ENUM` as another member, or an integer with another sign.

use std::mem::discriminant;

use datafusion::sql::sqlparser::tokenizer::Token;

use super::{logged_values::members, types::Type};
use crate::schema::Column;

/// Returns the type at the start of a column's definition as the server would show it, if that is certain.
pub fn parse(tokens: &[Token]) -> Option<String> {
    let (name, mut rest) = tokens.split_first()?;
    let mut arguments = Vec::new();
    if rest.first() == Some(&Token::LParen) {
        let end = rest.iter().position(|token| *token == Token::RParen)?;
        for token in &rest[1..end] {
            match token {
                Token::Comma => {}
                Token::Number(digits, _) => arguments.push(digits.clone()),
                Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) => {
                    arguments.push(member(text))
                }
                _ => return None,
            }
        }
        rest = &rest[end + 1..];
    }
    let words = rest.iter().map(|token| token.to_string().to_lowercase());
    let mut flags = words.take_while(|word| ["signed", "unsigned", "zerofill"].contains(&word.as_str()));
    let sign = if flags.any(|word| word != "signed") { " unsigned" } else { "" };
    let name = name.to_string().to_lowercase();
    Some(match (name.as_str(), &arguments[..]) {
        ("integer", _) => format!("int{sign}"),
        ("tinyint" | "smallint" | "mediumint" | "int" | "bigint", _) => format!("{name}{sign}"),
        ("decimal" | "numeric", [precision]) => format!("decimal({precision},0)"),
        ("decimal" | "numeric", [precision, scale]) => format!("decimal({precision},{scale})"),
        ("time" | "datetime" | "timestamp", digits) if digits.iter().all(|digits| digits == "0") => name,
        ("time" | "datetime" | "timestamp" | "char" | "varchar" | "enum" | "set", [_, ..]) => {
            format!("{name}({})", arguments.join(","))
        }
        _ => return None,
    })
}

fn member(text: &str) -> String {
    let escapes = [('\\', r"\\"), ('\'', "''"), ('\n', r"\n"), ('\r', r"\r"), ('\0', r"\0")];
    let text = text.trim_end_matches(' ').to_owned();
    format!("'{}'", escapes.iter().fold(text, |text, (from, to)| text.replace(*from, to)))
}

/// Returns whether the rows after a statement have the type that it has `stated`, and not the one that is `shown`.
pub fn replaces(stated: &str, shown: &str) -> bool {
    let type_of =
        |type_name: &str| Type::of(&Column { type_name: type_name.to_owned(), ..Column::default() });
    match (type_of(stated), type_of(shown)) {
        // The statement is in the session's character set, which may not be UTF-8.
        (Type::Enum, _) => {
            let known = members(shown);
            members(stated).iter().all(|member| member.is_ascii() || known.contains(member))
        }
        (Type::Text, Type::Text) => shown.contains("char"),
        (stated, shown) => stated != shown && discriminant(&stated) == discriminant(&shown),
    }
}
