//! Expands multi-unit interval literals for DataFusion. For example, `INTERVAL '1 02:03' DAY TO MINUTE`
//! becomes `INTERVAL '1 DAY 02 HOUR 03 MINUTE'`.

use sqlparser::ast::{DateTimeField, Expr, Interval, UnaryOperator};

use super::{as_text, text};

/// The units, largest first. In a literal, their values are separated by a hyphen, a space or a colon.
const UNITS: [&str; 6] = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"];

/// Drops the precisions of an interval and expands a range of units. A malformed literal is left for the
/// planner to report.
pub fn rewrite(interval: &mut Interval) {
    interval.leading_precision = None;
    interval.fractional_seconds_precision = None;
    // DataFusion would apply a sign before the quotes only to the first unit.
    if let Expr::UnaryOp { op: UnaryOperator::Minus, expr } = &*interval.value
        && let Some(value) = as_text(expr)
    {
        let negated = match interval.leading_field {
            Some(_) => negate(value.trim()),
            None => value.split_whitespace().map(negate).collect::<Vec<_>>().join(" "),
        };
        *interval.value = text(negated);
    }
    let (Some(first), Some(last)) = (&interval.leading_field, &interval.last_field) else { return };
    let written = as_text(&interval.value).and_then(|value| expand(value, first, last));
    if let Some(written) = written {
        *interval.value = text(written);
        interval.leading_field = None;
        interval.last_field = None;
    }
}

/// Changes the sign of a number, and leaves the name of a unit as it is.
fn negate(word: &str) -> String {
    match word.strip_prefix('-') {
        Some(number) => number.to_owned(),
        None if word.starts_with(char::is_alphabetic) => word.to_owned(),
        None => format!("-{}", word.trim_start_matches('+')),
    }
}

fn expand(value: &str, first: &DateTimeField, last: &DateTimeField) -> Option<String> {
    let unit = |field: &DateTimeField| {
        let name = field.to_string().to_ascii_uppercase();
        UNITS.iter().position(|unit| name.trim_end_matches('S') == *unit)
    };
    let (first, last) = (unit(first)?, unit(last)?);
    let value = value.trim();
    let (sign, value) = match value.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", value.trim_start_matches('+')),
    };
    let parts: Vec<&str> = value.split(['-', ' ', ':']).collect();
    let units = UNITS.get(first..=last)?;
    if parts.len() != units.len() || parts.iter().any(|part| part.parse::<f64>().is_err()) {
        return None;
    }
    let written: Vec<String> =
        parts.iter().zip(units).map(|(part, unit)| format!("{sign}{part} {unit}")).collect();
    Some(written.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_expanded_unit_by_unit() {
        let day_to_second = expand("1 02:03:04.5", &DateTimeField::Day, &DateTimeField::Second);
        assert_eq!(day_to_second.as_deref(), Some("1 DAY 02 HOUR 03 MINUTE 04.5 SECOND"));
        let negative = expand("-1-2", &DateTimeField::Year, &DateTimeField::Month);
        assert_eq!(negative.as_deref(), Some("-1 YEAR -2 MONTH"));
        assert_eq!(expand("1:2", &DateTimeField::Day, &DateTimeField::Second), None);
    }
}
