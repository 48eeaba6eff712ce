//! Escapes the control characters in text that comes from users' data, such as a value or a file's name.
//! Unescaped, they could forge a line of a log or send commands to a terminal.

use std::borrow::Cow;

/// Escapes control characters, line breaks included, as in `\n` and `\u{1b}`. Tabs stay.
pub fn line(text: &str) -> Cow<'_, str> {
    escape(text, |_| false)
}

/// Like [`line()`], but keeps line breaks.
pub fn lines(text: &str) -> Cow<'_, str> {
    escape(text, |rest| rest.starts_with('\n') || rest.starts_with("\r\n"))
}

/// Like [`line()`], but keeps a line break before an indented line or the headline of a failed check. Such a line
/// continues the message, and cannot be taken for another message.
pub fn message(text: &str) -> Cow<'_, str> {
    escape(text, |rest| rest.starts_with("\n  ") || rest.starts_with("\ncheck `"))
}

/// `keeps` is given the text from a control character on.
fn escape(text: &str, keeps: impl Fn(&str) -> bool) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for (at, character) in text.char_indices() {
        match is_control(character) && !keeps(&text[at..]) {
            true => escaped.extend(character.escape_default()),
            false => escaped.push(character),
        }
    }
    escaped.into()
}

/// Includes Unicode's line separators, and the overrides that reverse the direction of the text after them.
fn is_control(character: char) -> bool {
    character != '\t' && character.is_control() || ('\u{2028}'..='\u{202e}').contains(&character)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_keeps_only_its_own_line_breaks() {
        let text = "é\t\\\u{1b}[2J\0\u{9b}\u{202e}\ra\r\nb\n  c";
        let start = "é\t\\\\u{1b}[2J\\u{0}\\u{9b}\\u{202e}\\ra";
        assert_eq!(line(text), format!("{start}\\r\\nb\\n  c"));
        assert_eq!(message(text), format!("{start}\\r\\nb\n  c"));
        assert_eq!(lines(text), format!("{start}\r\nb\n  c"));
        assert_eq!(message(&message(text)), message(text));
    }
}
