//! Loads the Nexmark tables and queries from `integration/nexmark` for tests.

use std::{fs, path::PathBuf};

use anyhow::{Context as _, Result};

use crate::checkout;

const QUERIES: u32 = 24;

/// Returns the query names, `q0` to `q23`.
pub fn queries() -> impl Iterator<Item = String> {
    (0..QUERIES).map(|number| format!("q{number}"))
}

/// The number of rows in the side input of q13.
const SIDE_ROWS: u32 = 10_000;

/// The settings of the Nexmark event generator.
#[derive(Debug, Clone)]
pub struct Events {
    pub count: u64,
    /// Events per second of event time.
    pub rate: u64,
    /// Extra `WITH` options for the generator table.
    pub options: &'static [(&'static str, &'static str)],
    /// The directory for the side input file.
    pub folder: PathBuf,
}

impl Events {
    /// Returns the SQL script that declares the tables.
    pub fn tables(&self) -> Result<String> {
        let more: String =
            self.options.iter().map(|(name, value)| format!("'{name}' = '{value}', ")).collect();
        Ok(self.read_template("tables.sql")?.replace("'events.num'", &format!("{more}'events.num'")))
    }

    /// Returns a query's setup statements, which may be empty, and the query itself.
    pub fn query(&self, name: &str) -> Result<(String, String)> {
        let text = self.read_template(&format!("{name}.sql"))?;
        Ok(match text.rsplit_once(";\n") {
            Some((before, query)) => (before.to_owned(), query.trim().to_owned()),
            None => (String::new(), text),
        })
    }

    /// Writes the side input of q13, a CSV file that maps numbers to strings.
    pub fn write_side_table(&self) -> Result<()> {
        let rows: String = (0..SIDE_ROWS).map(|number| format!("{number},value {number}\n")).collect();
        let file = self.side_table();
        fs::write(&file, rows).with_context(|| format!("cannot write {}", file.display()))
    }

    fn side_table(&self) -> PathBuf {
        self.folder.join("side_input.csv")
    }

    fn read_template(&self, name: &str) -> Result<String> {
        let path = checkout::integration("nexmark").join(name);
        let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(text
            .replace("${EVENTS}", &self.count.to_string())
            .replace("${RATE}", &self.rate.to_string())
            .replace("${SIDE_INPUT}", &self.side_table().display().to_string()))
    }
}
