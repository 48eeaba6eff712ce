//! Translates the patterns of `LIKE` and `SIMILAR TO`.

use arrow::array::ArrayRef;
use datafusion::common::{Result, exec_err};

use super::java_regex::push_literal;
use crate::functions::{
    argument::{Call, texts},
    syntax::write_like_pattern,
};

/// The named classes of `SIMILAR TO`, as in `[[:ALPHA:]]`, and their members.
const CLASSES: [(&str, &str); 7] = [
    ("[:ALPHA:]", "A-Za-z"),
    ("[:UPPER:]", "A-Z"),
    ("[:LOWER:]", "a-z"),
    ("[:DIGIT:]", "0-9"),
    ("[:ALNUM:]", "0-9A-Za-z"),
    ("[:SPACE:]", " "),
    ("[:WHITESPACE:]", r"\s"),
];

/// `like_pattern(pattern, escape)`: applies [`write_like_pattern`] to a pattern that is not a literal.
pub fn like_pattern(call: &Call) -> Result<ArrayRef> {
    let (pattern, escape) = (call.text(0)?, escape_character(call, 1)?);
    texts(call.rows, |row, out| Ok(pattern.get(row).map(|pattern| write_like_pattern(pattern, escape, out))))
}

/// Returns the character of an `ESCAPE` clause, which is the optional constant argument at `index`.
pub fn escape_character(call: &Call, index: usize) -> Result<Option<char>> {
    if !call.has(index) || call.rows == 0 {
        return Ok(None);
    }
    let escape = call.text(index)?.get(0).unwrap_or_default();
    escape.parse().map(Some).or_else(|_| exec_err!("ESCAPE takes one character, not '{escape}'"))
}

/// Translates a `SIMILAR TO` pattern into an anchored Java regex. As in Flink, `.` and `^` keep the meaning
/// that they have in a regex.
pub fn similar_regex(pattern: &str, escape: Option<char>) -> Result<String> {
    let (mut regex, mut rest, mut in_class) = (String::new(), pattern.chars(), false);
    loop {
        let text = rest.as_str();
        let starts =
            |name: &str| text.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
        if let Some((name, members)) = CLASSES.iter().find(|(name, _)| in_class && starts(name)) {
            regex.push_str(members);
            rest = text[name.len()..].chars();
            continue;
        }
        let Some(character) = rest.next() else { return Ok(format!(r"\A(?:{regex})\z")) };
        match character {
            _ if Some(character) == escape => match rest.next() {
                Some(escaped) => push_literal(escaped, &mut regex),
                None => {
                    return exec_err!("the SIMILAR TO pattern '{pattern}' ends with its escape character");
                }
            },
            '%' if !in_class => regex.push_str("(?s:.*)"),
            '_' if !in_class => regex.push('.'),
            '$' | '\\' if !in_class => push_literal(character, &mut regex),
            '[' | ']' => {
                in_class = character == '[';
                regex.push(character);
            }
            _ => regex.push(character),
        }
    }
}
