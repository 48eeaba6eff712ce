//! Java's regular expressions on top of `fancy_regex`: the syntax that differs, and the way to find all matches.

use std::{fmt::Write, ops::Range};

use fancy_regex::Regex;

/// The characters that end a line.
pub const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];

const NO_LINE_END: &str = r"[^\n\r\x{85}\x{2028}\x{2029}]";
const BEFORE_LINE_END: &str = r"(?=[\r\x{85}\x{2028}\x{2029}]|(?<!\r)\n|\z)";
const BEFORE_LAST_LINE_END: &str = r"(?=(?:\r\n|[\r\x{85}\x{2028}\x{2029}]|(?<!\r)\n)?\z)";

/// The names in `\p{..}` that cover only ASCII in Java.
const POSIX_CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl",
    "XDigit", "Space",
];

/// The kind of text that a regex is compiled for. Java's `$` also matches before a line end. That needs the
/// slower backtracking engine, which text without line ends is spared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lines {
    One,
    Many,
}

/// Compiles a regex in Java's syntax.
pub fn compile(source: &str, lines: Lines) -> fancy_regex::Result<Regex> {
    let mut translator = Translator {
        rest: source,
        out: String::new(),
        lines,
        flags: String::new(),
        outer_flags: Vec::new(),
        class_depth: 0,
    };
    while let Some(character) = translator.next() {
        translator.translate(character);
    }
    Regex::new(&translator.out)
}

/// Finds all matches. Unlike in `Regex::find_iter`, an empty match may directly follow another match.
pub fn find_all<'a>(
    regex: &'a Regex,
    text: &'a str,
) -> impl Iterator<Item = fancy_regex::Result<Range<usize>>> + 'a {
    let mut from = Some(0);
    std::iter::from_fn(move || {
        let found = regex.find_from_pos(text, from.take()?).transpose()?.map(|found| found.range());
        from = found.as_ref().ok().and_then(|found| resume_at(text, found));
        Some(found)
    })
}

/// Returns where the search for the next match starts.
pub fn resume_at(text: &str, found: &Range<usize>) -> Option<usize> {
    match found.is_empty() {
        true => text[found.end..].chars().next().map(|skipped| found.end + skipped.len_utf8()),
        false => Some(found.end),
    }
}

/// Appends at most `parts_max` parts of `text`. An empty match at the start does not split.
pub fn split<'t>(
    regex: &Regex,
    text: &'t str,
    parts_max: usize,
    parts: &mut Vec<&'t str>,
) -> fancy_regex::Result<()> {
    let mut start = 0;
    let separators = find_all(regex, text).filter(|found| !matches!(found, Ok(found) if found.end == 0));
    for separator in separators.take(parts_max - 1) {
        let separator = separator?;
        parts.push(&text[start..separator.start]);
        start = separator.end;
    }
    parts.push(&text[start..]);
    Ok(())
}

/// Appends a regex that matches only `character`, inside or outside a class.
pub fn push_literal(character: char, regex: &mut String) {
    let _ = write!(regex, r"\x{{{:x}}}", u32::from(character));
}

struct Translator<'a> {
    rest: &'a str,
    out: String,
    lines: Lines,
    /// The letters of the flags that are on, as in `(?s)`.
    flags: String,
    /// The flags to restore at the end of each open group.
    outer_flags: Vec<String>,
    class_depth: usize,
}

impl Translator<'_> {
    fn translate(&mut self, character: char) {
        match character {
            '\\' => self.escape(),
            '[' => self.open_class(),
            ']' if self.class_depth > 0 => {
                self.class_depth -= 1;
                self.out.push(']');
            }
            // Java has no `[:alpha:]`, and no `~~` or `--` between classes.
            ':' | '~' if self.class_depth > 0 => push_literal(character, &mut self.out),
            '-' if self.class_depth > 0 && self.out.ends_with(['-', ']', '[']) => {
                push_literal('-', &mut self.out)
            }
            _ if self.class_depth > 0 => self.out.push(character),
            '(' => self.open_group(),
            ')' => {
                self.flags = self.outer_flags.pop().unwrap_or_default();
                self.out.push(')');
            }
            '.' if !self.flags.contains(['s', 'd']) => self.out.push_str(NO_LINE_END),
            '$' if self.lines == Lines::Many && self.flags.contains('m') => {
                self.out.push_str(BEFORE_LINE_END)
            }
            '$' if self.lines == Lines::Many => self.out.push_str(BEFORE_LAST_LINE_END),
            _ => self.out.push(character),
        }
    }

    fn open_class(&mut self) {
        self.class_depth += 1;
        self.out.push('[');
        if self.take("^") {
            self.out.push('^');
        }
        if self.take("]") {
            push_literal(']', &mut self.out);
        }
    }

    fn open_group(&mut self) {
        let rest = self.rest.strip_prefix('?').unwrap_or_default();
        let (letters, rest) = rest.split_at(rest.find(|letter| !"idmsuxU-".contains(letter)).unwrap_or(0));
        if !rest.starts_with(')') {
            self.outer_flags.push(self.flags.clone());
        }
        let Some(end @ (':' | ')')) = rest.chars().next() else { return self.out.push('(') };
        let (on, off) = letters.split_once('-').unwrap_or((letters, ""));
        self.flags.push_str(on);
        self.flags.retain(|flag| !off.contains(flag));
        self.rest = &rest[1..];
        // The other flags are unknown to `fancy_regex`, or mean something else.
        let (on, off): (String, String) = "imsx".chars().partition(|flag| self.flags.contains(*flag));
        let _ = write!(self.out, "(?{on}{}{off}{end}", if off.is_empty() { "" } else { "-" });
    }

    fn escape(&mut self) {
        let Some(character) = self.next() else { return self.out.push('\\') };
        if let Some(members) = self.class_members(character.to_ascii_lowercase()) {
            let _ = write!(self.out, "[{}{members}]", if character.is_ascii_uppercase() { "^" } else { "" });
            return;
        }
        match character {
            'Q' => {
                let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
                quoted.chars().for_each(|character| push_literal(character, &mut self.out));
                self.rest = rest;
            }
            'Z' => self.out.push_str(BEFORE_LAST_LINE_END),
            '0' => self.octal(),
            _ if character.is_ascii_alphanumeric() => self.out.extend(['\\', character]),
            _ => push_literal(character, &mut self.out),
        }
    }

    /// Returns the members of a predefined class such as `\w`, if they differ from those in `fancy_regex`.
    fn class_members(&mut self, letter: char) -> Option<String> {
        let members = match letter {
            'h' => r"\t\x{180e}\p{Zs}",
            'v' => r"\n-\r\x{85}\x{2028}\x{2029}",
            _ if self.flags.contains('U') => return None,
            'd' => "0-9",
            'w' => "0-9A-Za-z_",
            's' => r"\t-\r\x20",
            'p' => {
                let name = POSIX_CLASSES.iter().find(|name| self.take(&format!("{{{name}}}")))?;
                return Some(format!("[:{}:]", name.to_lowercase()));
            }
            _ => return None,
        };
        Some(members.to_owned())
    }

    fn octal(&mut self) {
        let code = |digits| Some((digits, u8::from_str_radix(self.rest.get(..digits)?, 8).ok()?));
        let Some((digits, code)) = (1..=3).rev().find_map(code) else { return self.out.push_str(r"\0") };
        self.rest = &self.rest[digits..];
        push_literal(code.into(), &mut self.out);
    }

    fn next(&mut self) -> Option<char> {
        let character = self.rest.chars().next()?;
        self.rest = &self.rest[character.len_utf8()..];
        Some(character)
    }

    fn take(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }
}
