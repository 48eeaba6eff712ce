//! Pieces of SQL text, and the quoting of names and strings.
//!
//! A query that another one reads becomes a step of a single `WITH` clause. So a chain of operations does not
//! nest, however long it is.

use std::{
    collections::BTreeMap,
    fmt,
    ops::Add,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// SQL text, and the steps that it reads directly or through other steps.
#[derive(Debug, Clone, Default)]
pub struct Sql {
    parts: Vec<Part>,
    /// A step's id is larger than those of the steps that it reads.
    steps: BTreeMap<u64, Arc<[Part]>>,
}

#[derive(Debug, Clone)]
enum Part {
    Text(String),
    Step(u64),
}

impl Sql {
    /// Joins pieces with a separator.
    pub fn join(pieces: impl IntoIterator<Item = Sql>, separator: &str) -> Sql {
        pieces.into_iter().reduce(|all, next| all + separator + next).unwrap_or_default()
    }

    /// Makes this query a step, and returns the step's name.
    pub fn into_step(mut self) -> Sql {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        self.steps.insert(id, self.parts.into());
        Sql { parts: vec![Part::Step(id)], steps: self.steps }
    }

    /// Returns whether the first piece that this text was built from is `text`, in any case.
    pub fn first_is(&self, text: &str) -> bool {
        matches!(self.parts.first(), Some(Part::Text(first)) if first.eq_ignore_ascii_case(text))
    }

    /// Adds text after the first piece that this text was built from.
    pub fn after_first(mut self, text: &str) -> Sql {
        self.parts.insert(1, Part::Text(text.to_owned()));
        self
    }

    /// Removes the last piece that this text was built from.
    pub fn without_last(mut self) -> Sql {
        self.parts.pop();
        self
    }

    /// Returns false only if this text certainly does not read the column.
    pub fn may_read(&self, column: &str) -> bool {
        let escaped = column.replace('`', "``");
        self.parts.iter().any(|part| !matches!(part, Part::Text(text) if !text.contains(&escaped)))
    }

    /// Returns a prefix for the names of steps that the text itself does not contain.
    fn step_prefix(&self) -> String {
        let mut prefix = "step$".to_owned();
        for part in self.steps.values().flat_map(|step| step.iter()).chain(&self.parts) {
            while matches!(part, Part::Text(text) if text.contains(&prefix)) {
                prefix.push('$');
            }
        }
        prefix
    }
}

impl From<&str> for Sql {
    fn from(text: &str) -> Sql {
        text.to_owned().into()
    }
}

impl From<String> for Sql {
    fn from(text: String) -> Sql {
        Sql { parts: vec![Part::Text(text)], steps: BTreeMap::new() }
    }
}

impl<T: Into<Sql>> Add<T> for Sql {
    type Output = Sql;

    fn add(mut self, next: T) -> Sql {
        let next = next.into();
        self.parts.extend(next.parts);
        self.steps.extend(next.steps);
        self
    }
}

impl fmt::Display for Sql {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = self.step_prefix();
        let numbers: BTreeMap<&u64, usize> = self.steps.keys().zip(1..).collect();
        let write = |f: &mut fmt::Formatter<'_>, parts: &[Part]| {
            parts.iter().try_for_each(|part| match part {
                Part::Text(text) => f.write_str(text),
                Part::Step(id) => write!(f, "{prefix}{}", numbers[id]),
            })
        };
        for (step, number) in self.steps.values().zip(1..) {
            write!(f, "{}{prefix}{number} AS (", if number == 1 { "WITH " } else { "  " })?;
            write(f, step)?;
            f.write_str(if number == self.steps.len() { ")\n" } else { "),\n" })?;
        }
        write(f, &self.parts)
    }
}

/// Quotes a name.
pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes names, as a list in parentheses.
pub fn identifiers(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    format!("({})", Vec::from_iter(names.into_iter().map(|name| identifier(name.as_ref()))).join(", "))
}

/// Quotes a string.
pub fn string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Quotes each part of `catalog.database.name`. A part that contains a dot is written in backticks.
pub fn path(text: &str) -> String {
    let (mut parts, mut part, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '`' if is_quoted && characters.next_if_eq(&'`').is_some() => part.push('`'),
            '`' if is_quoted || part.is_empty() => is_quoted = !is_quoted,
            '.' if !is_quoted => parts.push(identifier(&std::mem::take(&mut part))),
            _ => part.push(character),
        }
    }
    parts.push(identifier(&part));
    parts.join(".")
}

/// Ends the last line of users' SQL if that may be a comment, so that more can follow.
pub fn closed(text: &str) -> String {
    let last_line = text.lines().next_back().unwrap_or_default();
    format!("{text}{}", if last_line.contains("--") { "\n" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_a_name() {
        assert_eq!(path("c.d.t"), "`c`.`d`.`t`");
        assert_eq!(path("d.`a.``b`"), "`d`.`a.``b`");
        assert_eq!(path("t` UNION SELECT 1 --"), "`t`` UNION SELECT 1 --`");
        assert_eq!(path("`t` x"), "`t x`");
        assert_eq!(path(""), "``");
    }

    #[test]
    fn a_step_is_written_once_and_hides_no_table() {
        let step = Sql::from("SELECT * FROM `step$1`").into_step();
        let twice = Sql::from("SELECT * FROM ") + step.clone() + ", " + step;
        assert_eq!(
            twice.to_string(),
            "WITH step$$1 AS (SELECT * FROM `step$1`)\nSELECT * FROM step$$1, step$$1"
        );
    }
}
