//! Checks: conditions on the rows of an `INSERT` that must hold before its output is committed.
//!
//! Each check is a query that returns what violates it. This module holds what such a query found, and words
//! the failure. `thalweg_sql::planner::checks` places the queries in the job.

use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

/// The name by which a check's query reads the rows that are being written.
pub const INSERTED: &str = "inserted";

/// How many offending rows a failure shows for a check. The quorum stores the message, so it must stay small.
pub(crate) const ROWS_SHOWN: usize = 5;
/// How many failed checks show their rows. The others are only named.
const CHECKS_SHOWN: usize = 5;
/// Longer values are cut.
const VALUE_CHARS_MAX: usize = 40;

/// What a failure says about one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The name after `CONSTRAINT`, or else the check's text.
    pub name: String,
    /// The table that the checked rows are written to.
    pub table: String,
    pub offence: Offence,
    /// One for each column of the check's query.
    pub headings: Vec<String>,
}

/// What one row of a check's query stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Offence {
    Row,
    /// A key that occurs more than once.
    Key,
    /// The values of the aggregates in a condition on all rows.
    Totals,
}

/// The rows that a check's query returned: how many, and the first of them as text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violations {
    pub count: u64,
    pub first: Vec<Vec<String>>,
}

impl Violations {
    /// Merges the findings of a query's partitions. The result does not depend on their order.
    pub fn merge(mut parts: Vec<Violations>) -> Violations {
        parts.sort_by(|one, other| one.first.cmp(&other.first));
        let count = parts.iter().map(|part| part.count).sum();
        Violations { count, first: parts.into_iter().flat_map(|part| part.first).take(ROWS_SHOWN).collect() }
    }
}

/// Returns a value as a failure shows it: short, on one line, and without a terminal's control codes.
pub fn shown(value: &str) -> String {
    let mut text = String::new();
    for (position, character) in value.chars().enumerate() {
        if position == VALUE_CHARS_MAX {
            text.push('…');
            break;
        }
        if character.is_control() { text.extend(character.escape_default()) } else { text.push(character) }
    }
    text
}

/// Returns the message with which the job fails, or `None` if all checks hold. Its first line stands alone.
pub fn failure(results: &[(&Check, Violations)]) -> Option<String> {
    let failed: Vec<_> = results.iter().filter(|(_, violations)| violations.count > 0).collect();
    match failed[..] {
        [] => None,
        [(check, violations)] => {
            let (headline, table) = (check.headline(violations), check.table(violations));
            Some(format!("{headline}, so nothing was committed{table}"))
        }
        _ => {
            let names: Vec<String> = failed.iter().map(|(check, _)| format!("`{}`", check.name)).collect();
            let mut message =
                format!("{} checks failed, so nothing was committed: {}", failed.len(), names.join(", "));
            for (check, violations) in failed.iter().take(CHECKS_SHOWN) {
                let _ = write!(message, "\n{}{}", check.headline(violations), check.table(violations));
            }
            Some(message)
        }
    }
}

impl Check {
    fn headline(&self, violations: &Violations) -> String {
        let (count, plural) = (violations.count, if violations.count == 1 { "" } else { "s" });
        let extent = match self.offence {
            Offence::Row => format!("for {count} row{plural}"),
            Offence::Key => format!("for {count} key{plural}"),
            Offence::Totals => {
                let totals = self.headings.iter().zip(violations.first.iter().flatten());
                let totals: Vec<_> = totals.map(|(heading, value)| format!("{heading} = {value}")).collect();
                format!("with {}", totals.join(", "))
            }
        };
        format!("check `{}` of `{}` failed {extent}", self.name, self.table)
    }

    /// Lays out the first offending rows below their headings. Each line starts with a line break.
    fn table(&self, violations: &Violations) -> String {
        let mut text = String::new();
        if self.offence == Offence::Totals {
            return text;
        }
        let lines = || std::iter::once(&self.headings).chain(&violations.first);
        let width = |column| {
            lines().filter_map(|line| line.get(column)).map(|cell: &String| cell.chars().count()).max()
        };
        let widths: Vec<usize> = (0..self.headings.len()).filter_map(width).collect();
        for line in lines() {
            let cells: Vec<_> =
                line.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
            let _ = write!(text, "\n  {}", cells.join(" | ").trim_end());
        }
        let more = violations.count.saturating_sub(violations.first.len() as u64);
        if more > 0 {
            let _ = write!(text, "\n  and {more} more");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(values: &[&str]) -> Vec<String> {
        values.iter().map(|value| (*value).to_owned()).collect()
    }

    fn check(name: &str, offence: Offence, headings: &[&str]) -> Check {
        Check { name: name.to_owned(), table: "t".to_owned(), offence, headings: texts(headings) }
    }

    fn found(count: u64, first: &[&[&str]]) -> Violations {
        Violations { count, first: first.iter().map(|row| texts(row)).collect() }
    }

    #[test]
    fn a_failure_names_counts_and_shows() {
        let positive = check("positive", Offence::Row, &["id", "amount"]);
        let some = check("COUNT(*) > 9", Offence::Totals, &["COUNT(*)"]);
        let negative = found(7, &[&["100", "-1"], &["2", "-3"]]);
        assert_eq!(failure(&[(&positive, Violations::default())]), None);
        assert_eq!(
            failure(&[(&positive, negative.clone()), (&some, Violations::default())]).unwrap(),
            "check `positive` of `t` failed for 7 rows, so nothing was committed\n  \
             id  | amount\n  100 | -1\n  2   | -3\n  and 5 more"
        );
        let both = failure(&[(&some, found(1, &[&["7"]])), (&positive, negative)]).unwrap();
        assert_eq!(
            both.lines().take(3).collect::<Vec<_>>(),
            [
                "2 checks failed, so nothing was committed: `COUNT(*) > 9`, `positive`",
                "check `COUNT(*) > 9` of `t` failed with COUNT(*) = 7",
                "check `positive` of `t` failed for 7 rows"
            ]
        );
    }

    #[test]
    fn partitions_merge_alike_in_any_order() {
        let parts =
            vec![found(9, &[&["c"], &["d"], &["e"]]), found(0, &[]), found(3, &[&["b"], &["a"], &["f"]])];
        let merged = found(12, &[&["b"], &["a"], &["f"], &["c"], &["d"]]);
        assert_eq!(Violations::merge(parts.iter().rev().cloned().collect()), merged);
        assert_eq!(Violations::merge(parts), merged);
    }

    #[test]
    fn values_are_short_and_harmless() {
        assert_eq!(shown("a\nb\u{1b}[2J"), "a\\nb\\u{1b}[2J");
        assert_eq!(shown(&"ä".repeat(1000)), "ä".repeat(40) + "…");
    }
}
