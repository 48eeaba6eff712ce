//! Recognizes options that hold passwords and other secrets, and finds their values in SQL text.

use std::ops::Range;

/// Returns whether an option's value must not be shown, or stored where others can read it.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let words = ["password", "secret", "token", "apikey", "api-key", "credential", "jaas"];
    // The masters' address may include a ZooKeeper login.
    name == "mesos.master" || words.iter().any(|word| name.contains(word))
}

/// What is shown in place of a secret.
pub const MASK: &str = "******";

/// The start of an option's value that a lasting catalog has encrypted ("sealed").
pub const SEALED: &str = "$thalweg-sealed$";

/// Returns whether a table option's value is encrypted.
pub fn is_sealed(value: &str) -> bool {
    value.starts_with(SEALED)
}

/// Like [`is_secret`], for the options of a table. Some of those contain the name of a column.
pub fn is_table_secret(name: &str) -> bool {
    is_secret(name) && !name.starts_with("fields.") && !name.starts_with("statistics.")
}

/// Returns whether a table option holds a secret that is not encrypted.
pub fn is_plain_secret(name: &str, value: &str) -> bool {
    if is_table_secret(name) { !is_sealed(value) } else { has_password(name, value) }
}

/// Returns whether a table option is a URL with a `password` parameter.
pub fn has_password(name: &str, value: &str) -> bool {
    let parameters = value.split_once('?').filter(|_| name == "url").map_or("", |(_, query)| query);
    parameters.split('&').any(|parameter| parameter.starts_with("password="))
}

/// Returns the byte ranges of the secrets in SQL text: the values of secret options, and the `password`
/// parameters of URLs.
///
/// It is for error messages, so the text may be malformed. It does not rely on quotes being balanced, and in
/// doubt a range is too long.
pub fn secrets_in(sql: &str) -> impl Iterator<Item = Range<usize>> {
    let quotes = || sql.match_indices('\'').map(|(at, _)| at);
    let values = quotes().zip(quotes().skip(1)).filter_map(|(open, close)| {
        let name = &sql[open + 1..close];
        let is_name = !name.contains(char::is_whitespace) && !sql[..open].trim_end().ends_with('=');
        (is_name && is_table_secret(name)).then(|| value_after(sql, close + 1))?
    });
    let parameters = ["?password=", "&password="].into_iter().flat_map(|name| sql.match_indices(name));
    values.chain(parameters.map(|(at, name)| {
        let start = at + name.len();
        start..start + quoted_length(&sql[start..], '\'')
    }))
}

/// Returns the range of the value that follows an option's name, without its quotes. The `=` may be missing.
fn value_after(sql: &str, name_end: usize) -> Option<Range<usize>> {
    let rest = skip_blank(&sql[name_end..]);
    let after_sign = rest.strip_prefix(['=', ':']).map(skip_blank);
    let value = after_sign.unwrap_or(rest);
    let start = sql.len() - value.len();
    match value.chars().next()? {
        quote @ ('\'' | '"' | '`') => Some(start + 1..start + 1 + quoted_length(&value[1..], quote)),
        _ => after_sign.map(|_| start..start + value.find(ends_value).unwrap_or(value.len())),
    }
}

/// Returns the length of a string up to its closing quote. A quote within a word was meant to be escaped.
fn quoted_length(text: &str, quote: char) -> usize {
    let mut characters = text.char_indices().peekable();
    while let Some((at, character)) = characters.next() {
        if character == quote
            && characters.next_if(|(_, next)| *next == quote).is_none()
            && characters.peek().is_none_or(|(_, next)| ends_value(*next))
        {
            return at;
        }
    }
    text.len()
}

fn ends_value(character: char) -> bool {
    character.is_whitespace() || ",);".contains(character)
}

/// Skips whitespace and comments.
fn skip_blank(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        let end = match text.get(..2) {
            Some("--") => "\n",
            Some("/*") => "*/",
            _ => return text,
        };
        text = text[2..].split_once(end).map_or("", |(_, rest)| rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_found_in_malformed_sql() {
        for (sql, secret) in [
            ("WITH ('password' = 'it''s, é', 'a' = 'b')", "it''s, é"),
            ("-- don't\nSET 'x.secret' = /* new */ 'hunter2';", "hunter2"),
            ("('a' = 'b' 'password' 'hunter2' 'c' = 'd')", "hunter2"),
            ("('password' = 'hun'ter2', 'a' = 'b')", "hun'ter2"),
            ("('password' = \"hunter2\")", "hunter2"),
            ("('password' = hunter2)", "hunter2"),
            (
                "('properties.sasl.jaas.config' = 'M required\n password=\"p\";')",
                "M required\n password=\"p\";",
            ),
            ("('password' = 'hunter2", "hunter2"),
            ("('url' = 'jdbc:postgresql://db/shop?user=u&password=hunter2')", "hunter2"),
        ] {
            assert_eq!(secrets_in(sql).map(|range| &sql[range]).collect::<Vec<_>>(), [secret], "{sql}");
        }
    }

    #[test]
    fn other_strings_are_no_secrets() {
        for sql in [
            "('path' = '/tokens' 'format' = 'csv')",
            "('fields.token.length' = '3')",
            "WHERE kind IN ('token', 'word') AND password = 'x' OR 'secret' LIKE b",
        ] {
            assert_eq!(secrets_in(sql).count(), 0, "{sql}");
        }
    }
}
