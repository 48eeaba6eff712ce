//! Writes the conditions of pushed filters. Each holds for at least the rows that pass in the engine.

use std::fmt::Write as _;

use arrow::datatypes::{DataType, Decimal128Type, DecimalType as _};
use chrono::{DateTime, Datelike as _};
use datafusion::{common::ScalarValue, logical_expr::Operator};

use super::types::{Kind, nanoseconds};
use crate::{dialect::Test, schema::Mapped};

/// Oracle before 23 refuses a longer list with ORA-01795.
const IN_LIST_MAX: usize = 1_000;
/// Longer lists and more ranges cost more to parse than they save.
const VALUES_MAX: usize = 10_000;
const RANGES_MAX: usize = 100;
/// A literal has at most 4,000 bytes, also in the database's character set and as hexadecimal digits.
const LITERAL_BYTES_MAX: usize = 1_000;

/// The stored values that are read as one value.
enum Stored {
    Exactly(String),
    /// From the first up to, but without, the second. Reading rounds or truncates these values.
    Within(String, String),
    /// Those that Oracle takes for equal, which padding or a collation may make more.
    Alike(String),
}

/// Returns the condition for a test, or `None` if no condition is safe.
pub fn condition(column: &Mapped, test: Test<'_>) -> Option<String> {
    let (kind, name) = (Kind::of(&column.column), &column.sql);
    // An empty LOB is read as NULL, but is not NULL in Oracle.
    if kind.is_large() || !kind.can_read(column.field.data_type()) {
        return None;
    }
    match test {
        Test::IsNull => Some(format!("{name} IS NULL")),
        Test::IsNotNull => Some(format!("{name} IS NOT NULL")),
        Test::Compare(Operator::Eq, value) => is_one_of(name, kind, std::slice::from_ref(value)),
        Test::In(values) => is_one_of(name, kind, values),
        Test::Compare(operator, value) => match (stored(kind, value)?, operator) {
            (Stored::Exactly(literal), _) => Some(format!("{name} {operator} {literal}")),
            (Stored::Within(start, _), Operator::Gt | Operator::GtEq) => Some(format!("{name} >= {start}")),
            (Stored::Within(_, end), Operator::Lt | Operator::LtEq) => Some(format!("{name} < {end}")),
            _ => None,
        },
        Test::NotIn(values) => {
            let literal = |value| match stored(kind, value)? {
                Stored::Exactly(literal) => Some(literal),
                Stored::Within(..) | Stored::Alike(_) => None,
            };
            let literals = values.iter().take(VALUES_MAX).map(literal).collect::<Option<Vec<_>>>()?;
            Some(format!("NOT {}", in_lists(name, &literals)))
        }
    }
}

/// Returns `(subject IN (..) OR subject IN (..))`, with lists that Oracle accepts.
pub fn in_lists(subject: &str, items: &[String]) -> String {
    let lists = items.chunks(IN_LIST_MAX).map(|list| format!("{subject} IN ({})", list.join(", ")));
    format!("({})", lists.collect::<Vec<_>>().join(" OR "))
}

fn is_one_of(name: &str, kind: Kind, values: &[ScalarValue]) -> Option<String> {
    let (mut literals, mut ranges) = (Vec::new(), Vec::new());
    for value in values {
        match stored(kind, value)? {
            Stored::Exactly(literal) | Stored::Alike(literal) => literals.push(literal),
            Stored::Within(start, end) => ranges.push(format!("{name} >= {start} AND {name} < {end}")),
        }
    }
    match (literals.len(), ranges.len()) {
        (1..=VALUES_MAX, 0) => Some(in_lists(name, &literals)),
        (0, 1..=RANGES_MAX) => Some(format!("({})", ranges.join(" OR "))),
        _ => None,
    }
}

fn stored(kind: Kind, value: &ScalarValue) -> Option<Stored> {
    match (value, kind) {
        // A fraction is an error when it is read as an integer.
        _ if value.data_type().is_integer() => Some(Stored::Exactly(value.to_string())),
        (ScalarValue::Decimal128(Some(number), _, scale), _) => {
            let literal = |number| Decimal128Type::format_decimal(number, 39, *scale);
            Some(match kind {
                Kind::Fixed { scale: own, .. } if own <= i32::from(*scale) => {
                    Stored::Exactly(literal(*number))
                }
                _ => Stored::Within(literal(number - 1), literal(number + 1)),
            })
        }
        (ScalarValue::Date32(Some(days)), _) => {
            let midnight = |days: i64| time("DATE", "%Y-%m-%d", i128::from(days) * 86_400_000_000_000);
            Some(Stored::Within(midnight((*days).into())?, midnight(i64::from(*days) + 1)?))
        }
        (
            ScalarValue::TimestampMillisecond(Some(ticks), _)
            | ScalarValue::TimestampMicrosecond(Some(ticks), _)
            | ScalarValue::TimestampNanosecond(Some(ticks), _),
            Kind::Timestamp { digits } | Kind::Instant { digits },
        ) => {
            let DataType::Timestamp(unit, _) = value.data_type() else { return None };
            let tick = i128::from(nanoseconds(unit));
            // The session's time zone is UTC.
            let literal = |ticks: i128| match ticks * tick {
                // Compared with a `TIMESTAMP`, a `DATE` column could not use its index.
                ns if kind == (Kind::Timestamp { digits: 0 }) && ns % 1_000_000_000 == 0 => {
                    let day = time("DATE", "%Y-%m-%d", ns)?;
                    Some(format!("{day} + {} HOUR TO SECOND", time("INTERVAL", "%H:%M:%S", ns)?))
                }
                ns => time("TIMESTAMP", "%Y-%m-%d %H:%M:%S%.f", ns),
            };
            Some(match tick * 10i128.pow(digits.min(9).into()) <= 1_000_000_000 {
                true => Stored::Exactly(literal((*ticks).into())?),
                false => Stored::Within(literal((*ticks).into())?, literal(i128::from(*ticks) + 1)?),
            })
        }
        (ScalarValue::Binary(Some(bytes)), Kind::Raw) if (1..=LITERAL_BYTES_MAX).contains(&bytes.len()) => {
            let digits = bytes.iter().fold(String::new(), |mut digits, byte| {
                let _ = write!(digits, "{byte:02X}");
                digits
            });
            Some(Stored::Exactly(format!("HEXTORAW('{digits}')")))
        }
        (_, Kind::Text { is_national, .. }) => {
            // Oracle takes `''` for NULL, and passes a literal through the database's character set.
            let text = value.try_as_str()??;
            let is_kept = (1..=LITERAL_BYTES_MAX).contains(&text.len())
                && !text.contains('\0')
                && (text.is_ascii() || !is_national);
            is_kept.then(|| Stored::Alike(format!("'{}'", text.replace('\'', "''"))))
        }
        _ => None,
    }
}

/// Before 1583 Oracle has the Julian calendar, which lacks some of the engine's days.
fn time(keyword: &str, format: &str, epoch_ns: i128) -> Option<String> {
    let seconds = epoch_ns.div_euclid(1_000_000_000).try_into().ok()?;
    let time = DateTime::from_timestamp(seconds, epoch_ns.rem_euclid(1_000_000_000) as u32)?;
    (1583..=9999).contains(&time.year()).then(|| format!("{keyword} '{}'", time.format(format)))
}

#[cfg(test)]
mod tests {
    use super::{super::types::mapped, *};

    fn compared(type_name: &str, declared: &str, operator: Operator, value: &str) -> String {
        let column = mapped("C", type_name, declared);
        let value = ScalarValue::try_from_string(value.to_owned(), column.field.data_type()).unwrap();
        condition(&column, Test::Compare(operator, &value)).unwrap_or_default().replace('"', "")
    }

    #[test]
    fn conditions_allow_for_rounding_times_of_day_and_empty_strings() {
        use Operator::{Eq, Gt, Lt, LtEq, NotEq};
        for (type_name, declared, operator, value, expected) in [
            ("NUMBER", "BIGINT", NotEq, "-5", "C != -5"),
            ("NUMBER(9,2)", "DECIMAL(9, 2)", Lt, "-0.5", "C < -0.50"),
            ("NUMBER", "DECIMAL(9, 2)", Eq, "1.5", "(C >= 1.49 AND C < 1.51)"),
            ("NUMBER", "DECIMAL(9, 2)", NotEq, "1.5", ""),
            ("NUMBER", "DOUBLE", Eq, "1.5", ""),
            ("NUMBER", "STRING", Eq, "x", ""),
            ("DATE", "DATE", Eq, "2024-02-29", "(C >= DATE '2024-02-29' AND C < DATE '2024-03-01')"),
            ("DATE", "DATE", LtEq, "2024-02-29", "C < DATE '2024-03-01'"),
            ("DATE", "DATE", Gt, "1582-10-10", ""),
            (
                "DATE",
                "TIMESTAMP(3)",
                Gt,
                "2024-01-02 03:04:05",
                "C > DATE '2024-01-02' + INTERVAL '03:04:05' HOUR TO SECOND",
            ),
            (
                "TIMESTAMP(6)",
                "TIMESTAMP(3)",
                LtEq,
                "2024-01-02 03:04:05",
                "C < TIMESTAMP '2024-01-02 03:04:05.001'",
            ),
            ("VARCHAR2(9 CHAR)", "STRING", Eq, "it's", "(C IN ('it''s'))"),
            ("VARCHAR2(9 CHAR)", "STRING", NotEq, "a", ""),
            ("VARCHAR2(9 CHAR)", "STRING", Lt, "a", ""),
            ("CHAR(9 BYTE)", "STRING", Eq, "", ""),
            ("NVARCHAR2(9)", "STRING", Eq, "é", ""),
            ("CLOB", "STRING", Eq, "a", ""),
            ("RAW(16)", "BYTES", Eq, "a'", "(C IN (HEXTORAW('6127')))"),
            ("VARCHAR2(9 CHAR)", "INT", Eq, "1", ""),
        ] {
            assert_eq!(
                compared(type_name, declared, operator, value),
                expected,
                "{type_name} {operator} {value}"
            );
        }
    }

    #[test]
    fn no_list_has_more_than_a_thousand_values() {
        let values: Vec<_> = (0..=1_000).map(|value| ScalarValue::Int32(Some(value))).collect();
        let text = condition(&mapped("C", "NUMBER", "INT"), Test::NotIn(&values)).unwrap();
        assert!(
            text.starts_with("NOT (\"C\" IN (0, 1, ") && text.ends_with(" 999) OR \"C\" IN (1000))"),
            "{text}"
        );
    }
}
