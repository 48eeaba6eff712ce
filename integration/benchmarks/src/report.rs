//! Formats benchmark results as a Markdown table and as JSON.

use std::{
    fs,
    io::{self, Write as _},
    path::Path,
};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

/// The results of one benchmark.
#[derive(Debug, Clone, Default)]
pub struct Report {
    pub name: String,
    /// A description of the setup, printed above the table.
    pub method: String,
    pub columns: Vec<String>,
    pub rows: Vec<Vec<String>>,
    /// The raw numbers for the JSON output.
    pub figures: Value,
}

impl Report {
    /// Creates a report with the given column headers and no rows.
    pub fn new(name: &str, method: &str, columns: &[&str]) -> Self {
        let columns = columns.iter().map(|&column| column.to_owned()).collect();
        Self {
            name: name.to_owned(),
            method: method.to_owned(),
            columns,
            rows: Vec::new(),
            figures: json!({}),
        }
    }

    /// Appends a row to the table.
    pub fn row(&mut self, cells: impl IntoIterator<Item = impl Into<String>>) {
        self.rows.push(cells.into_iter().map(Into::into).collect());
    }

    /// Prints the table as Markdown, and writes the figures to `json_file` if one is given.
    pub fn print(&self, json_file: Option<&Path>) -> Result<()> {
        let mut table = comfy_table::Table::new();
        table.load_style(comfy_table::presets::ASCII_MARKDOWN).set_header(&self.columns);
        self.rows.iter().for_each(|row| {
            table.add_row(row);
        });
        writeln!(io::stdout(), "\n### {}\n{}\n\n{table}", self.name, self.method)?;
        let Some(file) = json_file else { return Ok(()) };
        let text = json!({ "benchmark": self.name, "method": self.method, "figures": self.figures });
        fs::write(file, format!("{text:#}\n")).with_context(|| file.display().to_string())
    }
}
