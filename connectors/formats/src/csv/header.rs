//! Reads the header of a CSV file, and decides which field holds which column.

use thalweg_connector_core::options::TableOptions;

use super::fields::Splitter;
use crate::{bad_values::shortened, text::FirstRecord};

/// The option `csv.match-columns`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Matching {
    Auto,
    ByName,
    ByPosition,
}

impl Matching {
    pub fn of(options: TableOptions<'_>) -> Self {
        match options.text("csv.match-columns").map(str::to_ascii_lowercase).as_deref() {
            Some("name") => Self::ByName,
            Some("position") => Self::ByPosition,
            _ => Self::Auto,
        }
    }
}

/// Where a table's columns are in the records of one file.
#[derive(Debug)]
pub struct Layout {
    /// For each column, the position of its field. `None` if the file lacks the column.
    pub positions: Vec<Option<usize>>,
    /// The number of fields in a record, without the empty ones behind trailing separators.
    pub width: usize,
}

impl Layout {
    pub fn by_position(columns: usize) -> Self {
        Self { positions: (0..columns).map(Some).collect(), width: columns }
    }
}

/// The field names of one file.
#[derive(Debug)]
pub struct Header {
    /// Distinct names: an empty one is `_c<position>`, and a repeated one gains that suffix.
    pub names: Vec<String>,
    /// The number of fields up to the last that has a name in the file.
    pub width: usize,
}

impl Header {
    /// Parses a record. Returns `None` for a comment or an empty line.
    pub fn parse(splitter: &mut Splitter, record: &[u8]) -> Result<Option<Self>, String> {
        // Names in another encoding do not keep a file from being read by position.
        let text = String::from_utf8_lossy(record);
        let mut text = text.as_ref();
        if !splitter.find_record(&mut text, false) {
            return Ok(None);
        }
        let mut header = Self { names: Vec::new(), width: 0 };
        splitter.split(&mut text, |position, name| header.push(position, name))?;
        Ok(Some(header))
    }

    /// Returns the names of a file that has no header.
    pub fn unnamed(width: usize) -> Self {
        Self { names: (0..width).map(|position| format!("_c{position}")).collect(), width }
    }

    fn push(&mut self, position: usize, name: &str) {
        let mut unique = String::new();
        if !name.trim().is_empty() {
            unique.push_str(name);
            self.width = position + 1;
        }
        while unique.is_empty() || self.names.contains(&unique) {
            unique = format!("{unique}_c{position}");
        }
        self.names.push(unique);
    }

    /// Returns the position of each column's name. Equal names come first, then those that differ only in
    /// case and in how words are joined.
    pub fn find(&self, columns: &[&str]) -> Vec<Option<usize>> {
        let exact = |column: &&str| self.names.iter().position(|name| name == column);
        let mut positions: Vec<_> = columns.iter().map(exact).collect();
        let free =
            self.names.iter().enumerate().filter(|(position, _)| !positions.contains(&Some(*position)));
        let mut free: Vec<_> = free.map(|(position, name)| (position, folded(name))).collect();
        for (position, column) in positions.iter_mut().zip(columns).filter(|(position, _)| position.is_none())
        {
            let column = folded(column);
            *position = free.iter().position(|(_, name)| *name == column).map(|found| free.remove(found).0);
        }
        positions
    }

    /// Places the columns by name, or by position if the table merely calls the fields something else. Fails
    /// if either could be meant.
    pub fn layout(&self, columns: &[&str], matching: Matching) -> Result<Layout, String> {
        let positions = self.find(columns);
        if matching == Matching::Auto
            && let Some(missing) = positions.iter().position(Option::is_none)
        {
            if self.is_renamed(&positions) {
                return Ok(Layout::by_position(columns.len()));
            }
            if let Some(unknown) = (0..self.width).find(|position| !positions.contains(&Some(*position))) {
                return Err(format!(
                    "the header lacks the column `{}`, and has `{}`, which the table lacks; declare the columns \
                     as the header names them, or set `csv.match-columns` to `name` or `position`",
                    columns[missing],
                    shortened(&self.names[unknown])
                ));
            }
        }
        let width = positions.iter().flatten().map(|position| position + 1).fold(self.width, usize::max);
        Ok(Layout { positions, width })
    }

    /// Judges a first record that the table does not take for a header.
    pub fn judge(&self, columns: &[&str]) -> FirstRecord {
        let is_word = |name: &String| name.trim_start().starts_with(char::is_alphabetic);
        match self.find(columns).iter().flatten().count() {
            named if 2 * named > columns.len() => FirstRecord::Header,
            _ if self.names[..self.width].iter().all(is_word) => FirstRecord::Words,
            _ => FirstRecord::Row,
        }
    }

    /// Returns whether no name was found, or nothing speaks against the positions.
    fn is_renamed(&self, positions: &[Option<usize>]) -> bool {
        let in_place = |(column, position): (usize, &Option<usize>)| position.is_none_or(|at| at == column);
        let has_same_width = (self.width..=self.names.len()).contains(&positions.len());
        positions.iter().all(Option::is_none) || has_same_width && positions.iter().enumerate().all(in_place)
    }
}

/// Returns the delimiter if `text` begins with a line such as `sep=;`, which tells it to Excel.
pub fn announced_delimiter(text: &[u8]) -> Option<u8> {
    match text.strip_prefix(b"sep=")? {
        [delimiter, b'\n' | b'\r', ..]
            if !delimiter.is_ascii_alphanumeric() && !b"\r\n".contains(delimiter) =>
        {
            Some(*delimiter)
        }
        _ => None,
    }
}

/// Fails if a file announces another delimiter than the table's.
pub fn check_delimiter(announced: u8, declared: u8) -> Result<(), String> {
    if announced == declared {
        return Ok(());
    }
    let (announced, declared) = (announced.escape_ascii(), declared.escape_ascii());
    Err(format!(
        "the file says that `{announced}` separates its fields, but the table splits them at `{declared}`; \
         set `csv.field-delimiter` to `{announced}`"
    ))
}

fn folded(name: &str) -> String {
    name.to_lowercase().replace(|joint: char| joint.is_whitespace() || joint == '_', "")
}
