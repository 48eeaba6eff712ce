//! The delimiters and the escape character of a table.

use arrow::datatypes::{DataType, Schema};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_plan::functions::zone::Zone;

use crate::{options::session_zone, schema::children};

/// Hive's delimiter for each level. It leaves out the control characters that mean something in text.
const DELIMITERS: [u8; 26] =
    [1, 2, 3, 4, 5, 6, 7, 8, 11, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 28, 29, 30, 31];

/// The parsed `hive-text.*` options.
#[derive(Debug, Clone)]
pub struct Syntax {
    /// The first separates columns. A row or an array takes one level, and a map two.
    pub delimiters: [u8; DELIMITERS.len()],
    pub escape: Option<u8>,
    /// Whether a line end is written as an escaped `n` or `r`. Hive reads those so in any case.
    pub escapes_line_ends: bool,
    pub null_literal: Vec<u8>,
    pub last_column_takes_rest: bool,
    pub has_extended_booleans: bool,
    pub header_lines: usize,
    pub footer_lines: usize,
    pub zone: Zone,
}

impl Syntax {
    /// Parses the options, and checks that there are enough delimiters for the columns.
    pub fn of(options: TableOptions<'_>, columns: &Schema) -> Result<Self> {
        if let Some(column) =
            columns.fields().iter().find(|column| levels(column.data_type()) >= DELIMITERS.len())
        {
            return Err(Error::Unsupported(format!(
                "column `{}` is nested too deeply for the delimiters of format `hive-text`; use `parquet`",
                column.name()
            )));
        }
        let mut delimiters = DELIMITERS;
        for (delimiter, name) in delimiters.iter_mut().zip(["field", "collection", "map-key"]) {
            *delimiter = options.character(&format!("hive-text.{name}-delimiter")).unwrap_or(*delimiter);
        }
        let lines = |name| options.value::<u64>(name).unwrap_or(0) as usize;
        Ok(Self {
            delimiters,
            escape: options.character("hive-text.escape-character"),
            escapes_line_ends: options.is_set("hive-text.escape-line-ends"),
            null_literal: options.text("hive-text.null-literal").unwrap_or("\\N").into(),
            last_column_takes_rest: options.is_set("hive-text.last-column-takes-rest"),
            has_extended_booleans: options.is_set("hive-text.extended-booleans"),
            header_lines: lines("hive-text.header-lines"),
            footer_lines: lines("hive-text.footer-lines"),
            zone: session_zone(options),
        })
    }

    /// Returns whether each file has header or footer lines.
    pub fn skips_lines(&self) -> bool {
        self.header_lines > 0 || self.footer_lines > 0
    }
}

/// Returns how many delimiters a value of the type needs.
fn levels(data_type: &DataType) -> usize {
    let own = if matches!(data_type, DataType::Map(..)) { 2 } else { 1 };
    children(data_type).iter().map(|child| own + levels(child.data_type())).max().unwrap_or(0)
}
