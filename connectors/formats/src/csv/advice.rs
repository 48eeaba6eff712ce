//! Explains why a column of numbers or dates was inferred as `STRING`, and which options would read it.
//!
//! Inference never applies them, because `1,250` and `01/02/2024` each have two meanings.

use std::{collections::BTreeMap, sync::LazyLock};

use arrow::datatypes::DataType;
use thalweg_connector_core::options::TableOptions;

use super::{
    notation::{DATE_FORMAT, DECIMAL_SEPARATOR, Notation, THOUSANDS_SEPARATOR, TIMESTAMP_FORMAT, is_digits},
    options::{CsvOptions, TRIM_SPACES},
    types::type_in,
};
use crate::bad_values::shortened;

/// The examples kept of a column's strings, and of its other values.
const EXAMPLES_MAX: usize = 100;
const NULL_WORDS: &[&str] = &["n/a", "#n/a", "n.a.", "na", "null", "none", "nil", "\\n", "-", "--", "?", "."];
/// Pairs of a decimal and a thousands separator. An empty one is the default.
const SEPARATORS: &[(&str, &str)] = &[(",", ""), ("", ","), (",", "."), ("", " "), (",", " "), ("", "'")];
const DATES: &[&str] = &[
    "dd.MM.yyyy",
    "dd.MM.yy",
    "dd/MM/yyyy",
    "MM/dd/yyyy",
    "dd/MM/yy",
    "MM/dd/yy",
    "dd-MM-yyyy",
    "MM-dd-yyyy",
    "yyyy/MM/dd",
    "yyyy.MM.dd",
    "yyyy-MM-dd",
    "d MMM yyyy",
    "d-MMM-yyyy",
    "d-MMM-yy",
    "MMM d, yyyy",
];
const TIMES: &[&str] = &["HH:mm", "HH:mm:ss", "HH:mm:ss.SSS", "h:mm a", "h:mm:ss a"];

/// Common notations with their options, the simplest first. A scan that skips bad rows tries them for each.
static CANDIDATES: LazyLock<Vec<Candidate>> = LazyLock::new(candidates);

type Candidate = (BTreeMap<String, String>, Notation);

/// The first values of a column.
#[derive(Default)]
pub struct Examples {
    strings: Vec<String>,
    typed: Vec<String>,
    /// How many more values of the whole sample have another type than `STRING`.
    typed_surplus: i64,
}

impl Examples {
    pub fn add(&mut self, text: &str, data_type: &DataType) {
        let (examples, step) = match data_type {
            DataType::Null => return,
            DataType::Utf8 => (&mut self.strings, -1),
            _ => (&mut self.typed, 1),
        };
        self.typed_surplus += step;
        if examples.len() < EXAMPLES_MAX {
            examples.push(shortened(text));
        }
    }

    /// Returns the cause and the remedy, or `None` if the column is not `STRING` or is meant to be.
    pub fn advice(&self, options: &CsvOptions) -> Option<String> {
        let first = self.strings.first()?;
        let is_string = |value: &&str| type_in(&options.notation, value) == DataType::Utf8;
        let all = self.strings.iter().chain(&self.typed).map(|value| value.trim());
        let (nulls, values): (Vec<&str>, Vec<&str>) = all
            .filter(|value| !value.is_empty())
            .partition(|value| NULL_WORDS.iter().any(|word| word.eq_ignore_ascii_case(value)));
        let strings: Vec<&str> = values.iter().copied().filter(is_string).collect();
        // Postal codes and long identifiers are strings on purpose.
        if values.is_empty() || !strings.is_empty() && strings.iter().copied().all(is_identifier) {
            return None;
        }
        let mut causes = Vec::new();
        if let Some(example) = strings.first().copied() {
            causes.push(match for_notation(&values) {
                Some(advice) => format!("{} has {advice}", shown(example)),
                None if self.typed_surplus >= 0 || strings.iter().copied().all(is_amount) => {
                    unreadable(example)
                }
                None => return None,
            });
        }
        if let Some(spaced) = self.strings.iter().find(|value| value.trim() != value.as_str())
            && !options.trims_spaces
        {
            causes.push(format!("{} has spaces: set '{TRIM_SPACES}' = 'true'", shown(spaced)));
        }
        if let Some(null) = nulls.first() {
            causes.push(match options.null_literal.is_none() && nulls.iter().all(|other| other == null) {
                true => format!("'{null}' may mean NULL: set 'csv.null-literal' = '{null}'"),
                false => unreadable(null),
            });
        }
        Some(if causes.is_empty() { unreadable(first) } else { causes.join("; ") })
    }
}

/// Names the notation of the values, and the options for each different way to read all of them.
pub fn for_notation(values: &[&str]) -> Option<String> {
    if !values.iter().all(|value| value.bytes().any(|byte| byte.is_ascii_digit())) {
        return None;
    }
    let mut readings = Vec::new();
    let mut remedies = Vec::new();
    let mut cause = None;
    for (candidate, notation) in CANDIDATES.iter() {
        // Shorter ones, such as `1.2.3`, are more often versions.
        if notation.has_local_dates() && values.iter().any(|value| value.len() < "1/2/24".len()) {
            continue;
        }
        let reading: Option<Vec<String>> = values.iter().map(|value| notation.convert(value)).collect();
        if let Some(reading) = reading.filter(|reading| reading[..] != *values && !readings.contains(reading))
        {
            readings.push(reading);
            let settings =
                candidate.iter().map(|(name, value)| format!("'{name}' = '{}'", value.replace('\'', "''")));
            remedies.push(settings.collect::<Vec<_>>().join(", "));
            cause = Some(if notation.has_local_dates() { "date" } else { "number" });
        }
    }
    Some(format!("a local {} format: set {}", cause?, remedies.join(" or ")))
}

fn candidates() -> Vec<Candidate> {
    let mut candidates = Vec::new();
    let mut add = |settings: &[(&str, &str)]| {
        let given = settings.iter().filter(|(_, value)| !value.is_empty());
        let options = BTreeMap::from_iter(given.map(|&(name, value)| (name.to_owned(), value.to_owned())));
        let notation = Notation::of(TableOptions(&options));
        candidates.push((options, notation));
    };
    for &(decimal, thousands) in SEPARATORS {
        add(&[(DECIMAL_SEPARATOR, decimal), (THOUSANDS_SEPARATOR, thousands)]);
    }
    for &date in DATES {
        add(&[(DATE_FORMAT, date)]);
        for time in TIMES {
            add(&[(TIMESTAMP_FORMAT, format!("{date} {time}").as_str())]);
        }
    }
    candidates
}

/// Returns whether a string is digits, or a telephone number.
fn is_identifier(text: &str) -> bool {
    is_digits(text.strip_prefix('+').filter(|digits| digits.len() > 6).unwrap_or(text))
}

/// Returns whether a string is a number with a currency, a unit or an unusual sign, as in `$7.25` or `(3.5)`.
fn is_amount(text: &str) -> bool {
    let is_unit = |word: &str| word.len() <= 3 && word.chars().all(char::is_alphabetic);
    let number = text.rsplit_once(' ').filter(|(_, word)| is_unit(word)).map_or(text, |(number, _)| number);
    let number = number.trim_matches(|sign: char| sign.is_whitespace() || "$€£¥₹%()+-−－".contains(sign));
    number.starts_with(char::is_numeric)
        && number.chars().all(|digit| digit.is_numeric() || ".,．".contains(digit))
        && number.matches('.').count() <= 1
}

fn unreadable(example: &str) -> String {
    format!(
        "{} is not a plain number, date or boolean: convert the column with `REGEXP_REPLACE` and `TRY_CAST`",
        shown(example)
    )
}

fn shown(value: &str) -> String {
    format!("'{}'", value.escape_debug())
}
