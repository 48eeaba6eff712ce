//! Flink's `table` result mode: materializes a changelog and redraws it in place on the terminal.
//!
//! An updated row keeps its position, and new rows are appended. The screen shows the last rows that fit.

use std::{
    collections::{BTreeMap, HashMap},
    io::{self, Write},
    time::Duration,
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use tokio::time::Instant;

use super::{Style, changelog, table::Table};

/// Minimum time between redraws.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// Lines needed besides the rows: borders, header, row count and cursor.
const FRAME_LINES: usize = 6;
/// Moves the cursor to the top left and erases the screen.
const CLEAR: &str = "\x1b[H\x1b[J";

/// The formatted cells of one row.
type Row = Vec<String>;

/// The materialized rows of a live result.
pub struct Screen {
    style: Style,
    /// The schema with the `op` column.
    changes: SchemaRef,
    shown: SchemaRef,
    lines: usize,
    rows_max: usize,
    /// Rows by display position.
    rows: BTreeMap<u64, Row>,
    /// The positions of each distinct row, for finding the one to retract.
    positions: HashMap<Row, Vec<u64>>,
    next: u64,
    /// The position freed by a `-U`, which the following `+U` takes.
    replaced: Option<u64>,
    last_drawn: Option<Instant>,
}

impl Screen {
    /// Creates an empty screen that is `lines` high. It keeps the newest `rows_max` rows, or all if that is
    /// 0.
    pub fn new(schema: &SchemaRef, style: Style, lines: usize, rows_max: u64) -> Self {
        let rows_max = usize::try_from(rows_max).unwrap_or(usize::MAX);
        Self {
            style,
            changes: changelog::with_op(schema),
            shown: changelog::without_op(schema),
            lines: lines.saturating_sub(FRAME_LINES).max(1),
            rows_max: if rows_max == 0 { usize::MAX } else { rows_max },
            rows: BTreeMap::new(),
            positions: HashMap::new(),
            next: 0,
            replaced: None,
            last_drawn: None,
        }
    }

    /// Applies a batch of changes, and redraws unless it has just done so.
    pub fn write(&mut self, batch: &RecordBatch, out: &mut impl Write) -> io::Result<()> {
        let changes = changelog::as_changes(batch, &self.changes).map_err(io::Error::other)?;
        for mut row in Table::cells(&changes, &self.style)? {
            let op = row.remove(0);
            match op.as_str() {
                "-U" => self.replaced = self.retract(&row),
                "-D" => drop(self.retract(&row)),
                _ => self.add(row),
            }
        }
        match self.last_drawn.is_none_or(|last_drawn| last_drawn.elapsed() >= REDRAW_INTERVAL) {
            true => self.draw(out),
            false => Ok(()),
        }
    }

    fn add(&mut self, row: Row) {
        let position = self.replaced.take().unwrap_or_else(|| {
            self.next += 1;
            self.next
        });
        self.positions.entry(row.clone()).or_default().push(position);
        self.rows.insert(position, row);
        if self.rows.len() > self.rows_max
            && let Some((_, oldest)) = self.rows.first_key_value()
        {
            self.retract(&oldest.clone());
        }
    }

    /// Removes one copy of a row and returns its position.
    fn retract(&mut self, row: &Row) -> Option<u64> {
        let positions = self.positions.get_mut(row)?;
        let position = positions.pop();
        if positions.is_empty() {
            self.positions.remove(row);
        }
        self.rows.remove(&position?);
        position
    }

    /// Clears the terminal and prints the current rows.
    pub fn draw(&mut self, out: &mut impl Write) -> io::Result<()> {
        out.write_all(CLEAR.as_bytes())?;
        let mut table = Table::live(self.shown.clone(), self.style.clone());
        table.begin(out)?;
        let skipped = self.rows.len().saturating_sub(self.lines);
        self.rows.values().skip(skipped).try_for_each(|row| table.row(row, out))?;
        table.close(out)?;
        let count = self.rows.len();
        writeln!(out, "{count} {}", if count == 1 { "row" } else { "rows" })?;
        self.last_drawn = Some(Instant::now());
        out.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int64Array};
    use thalweg_plan::stream::changelog::WEIGHT;

    use super::*;

    fn batch(rows: &[(i64, i64)]) -> RecordBatch {
        let column = |of: fn(&(i64, i64)) -> i64| {
            Arc::new(Int64Array::from_iter_values(rows.iter().map(of))) as ArrayRef
        };
        RecordBatch::try_from_iter([("n", column(|row| row.0)), (WEIGHT, column(|row| row.1))]).unwrap()
    }

    /// Draws the screen and returns the visible values.
    fn visible_rows(screen: &mut Screen) -> Vec<i64> {
        let mut out = Vec::new();
        screen.draw(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let rows = text.lines().filter(|line| line.starts_with("| ") && !line.contains('n'));
        rows.map(|line| line.trim_matches(['|', ' ']).parse().unwrap()).collect()
    }

    #[test]
    fn rows_keep_their_place_when_they_change_and_the_last_ones_are_shown() {
        let mut screen = Screen::new(&batch(&[]).schema(), Style::default(), FRAME_LINES + 3, 0);
        let mut out = Vec::new();
        screen.write(&batch(&[(1, 1), (2, 1), (3, 1)]), &mut out).unwrap();
        screen.write(&batch(&[(2, -1), (20, 1), (3, -1)]), &mut out).unwrap();
        assert_eq!(visible_rows(&mut screen), [1, 20]);
        screen.write(&batch(&[(4, 2), (1, 1)]), &mut out).unwrap();
        assert_eq!(visible_rows(&mut screen), [4, 4, 1], "of five rows three fit");
        screen.write(&batch(&[(4, -1)]), &mut out).unwrap();
        assert_eq!(visible_rows(&mut screen), [20, 4, 1]);
    }

    #[test]
    fn the_oldest_of_too_many_rows_are_forgotten() {
        let mut screen = Screen::new(&batch(&[]).schema(), Style::default(), 40, 2);
        screen.write(&batch(&[(1, 1), (2, 1), (3, 1)]), &mut Vec::new()).unwrap();
        assert_eq!(visible_rows(&mut screen), [2, 3]);
        assert_eq!(screen.positions.len(), 2);
    }
}
