//! Converts numbers and dates in a local notation, such as `1.250,5` and `31.12.2024`, to that of SQL.
//!
//! Dates do not go through the parser of `TO_DATE`, which accepts February 31 and ignores trailing text.

use chrono::{Datelike as _, NaiveDate, NaiveDateTime};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};

pub const DECIMAL_SEPARATOR: &str = "csv.decimal-separator";
pub const THOUSANDS_SEPARATOR: &str = "csv.thousands-separator";
pub const DATE_FORMAT: &str = "csv.date-format";
pub const TIMESTAMP_FORMAT: &str = "csv.timestamp-format";

/// How a table's files write numbers and dates.
#[derive(Debug, Clone)]
pub struct Notation {
    decimal: char,
    thousands: Option<char>,
    /// The patterns have the syntax of `strftime`.
    date: Option<String>,
    timestamp: Option<String>,
}

impl Notation {
    /// Reads options that [`check_notation`] has accepted.
    pub fn of(options: TableOptions<'_>) -> Self {
        Self {
            decimal: options.character(DECIMAL_SEPARATOR).map_or('.', char::from),
            thousands: options.character(THOUSANDS_SEPARATOR).map(char::from),
            date: options.text(DATE_FORMAT).and_then(|pattern| to_strftime(pattern, false)),
            timestamp: options.text(TIMESTAMP_FORMAT).and_then(|pattern| to_strftime(pattern, true)),
        }
    }

    pub fn has_local_numbers(&self) -> bool {
        self.decimal != '.' || self.thousands.is_some()
    }

    pub fn has_local_dates(&self) -> bool {
        self.date.is_some() || self.timestamp.is_some()
    }

    /// Converts a field of unknown type. Returns `None` unless it is a local date or number.
    pub fn convert(&self, text: &str) -> Option<String> {
        self.date_time(text).or_else(|| self.has_local_numbers().then(|| self.number(text)).flatten())
    }

    /// Converts a number. Groups must have three digits, so that `7.25` is never read as 725.
    pub fn number(&self, text: &str) -> Option<String> {
        let unsigned = text.strip_prefix(['-', '\u{2212}']);
        let mut number = String::from(if unsigned.is_some() { "-" } else { "" });
        let mut parts = unsigned.unwrap_or(text).splitn(2, self.decimal);
        let mut groups = parts.next()?.split(|character: char| self.separates_thousands(character));
        let first = groups.next().filter(|first| !first.contains('.'))?;
        number.push_str(first);
        let leading = first.trim_start_matches('+');
        let may_lead = (1..=3).contains(&leading.len()) && is_digits(leading) && !leading.starts_with('0');
        for group in groups {
            if !may_lead || group.len() != 3 || !is_digits(group) {
                return None;
            }
            number.push_str(group);
        }
        if let Some(fraction) = parts.next() {
            number.push('.');
            number.push_str(fraction);
        }
        number.parse::<f64>().is_ok().then_some(number)
    }

    /// Spreadsheets write no-break spaces and typographic apostrophes.
    fn separates_thousands(&self, character: char) -> bool {
        let ascii = match character {
            '\u{a0}' | '\u{202f}' => ' ',
            '\u{2019}' => '\'',
            other => other,
        };
        self.thousands == Some(ascii)
    }

    /// Converts a date or a timestamp that matches one of the patterns.
    pub fn date_time(&self, text: &str) -> Option<String> {
        // `%Y` would read `1.2.24` as a day of the year 24.
        let is_written = |year: i32| year >= 1000 || text.contains(&format!("{year:04}"));
        if let Some(pattern) = &self.timestamp
            && let Ok(timestamp) = NaiveDateTime::parse_from_str(text, pattern)
        {
            return is_written(timestamp.year()).then(|| timestamp.to_string());
        }
        let date = NaiveDate::parse_from_str(text, self.date.as_deref()?).ok()?;
        is_written(date.year()).then(|| date.to_string())
    }
}

/// Fails if the separators are equal, or if a pattern cannot be read.
pub fn check_notation(options: TableOptions<'_>) -> Result<()> {
    let notation = Notation::of(options);
    if notation.thousands == Some(notation.decimal) {
        return Err(Error::InvalidOption(format!(
            "`{THOUSANDS_SEPARATOR}` and `{DECIMAL_SEPARATOR}` are both `{}`; set them to different characters",
            notation.decimal
        )));
    }
    for (name, parsed, examples) in [
        (DATE_FORMAT, notation.date, "`dd.MM.yyyy` or `MMM d, yy`"),
        (TIMESTAMP_FORMAT, notation.timestamp, "`dd.MM.yyyy HH:mm:ss.SSS` or `M/d/yy h:mm a`"),
    ] {
        if let Some(pattern) = options.text(name).filter(|_| parsed.is_none()) {
            return Err(Error::InvalidOption(format!(
                "option `{name}` cannot be `{pattern}`: expected a pattern such as {examples}"
            )));
        }
    }
    Ok(())
}

pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Translates a Java pattern. Returns `None` if it has an unknown letter or lacks a field.
fn to_strftime(pattern: &str, has_time: bool) -> Option<String> {
    let mut format = String::new();
    let mut is_quoted = false;
    let mut rest = pattern;
    while let Some(letter) = rest.chars().next() {
        let (run, after) = rest.split_at(rest.len() - rest.trim_start_matches(letter).len());
        rest = after;
        match (letter, run.len()) {
            ('\'', 1) => is_quoted = !is_quoted,
            ('\'', _) => return None,
            _ if is_quoted || !letter.is_ascii_alphabetic() => format.push_str(&run.replace('%', "%%")),
            ('S', _) if has_time && format.ends_with('.') => {
                format.pop();
                format.push_str("%.f");
            }
            (_, count) => format.push_str(specifier(letter, count, has_time)?),
        }
    }
    let has = |field: &str| format.contains(field);
    let has_date = (has("%Y") || has("%y")) && (has("%m") || has("%B")) && has("%d");
    let has_clock = has("%M") && (has("%H") || has("%I") && has("%p"));
    (has_date && has_clock == has_time && !is_quoted).then_some(format)
}

fn specifier(letter: char, count: usize, has_time: bool) -> Option<&'static str> {
    Some(match (letter, count) {
        ('y' | 'u', 2) => "%y",
        ('y' | 'u', _) => "%Y",
        ('M', 1 | 2) => "%m",
        // These two also read abbreviated names.
        ('M', _) => "%B",
        ('E', _) => "%A",
        ('d', _) => "%d",
        _ if !has_time => return None,
        ('H', _) => "%H",
        ('h', _) => "%I",
        ('m', _) => "%M",
        ('s', _) => "%S",
        ('a', _) => "%p",
        _ => return None,
    })
}
