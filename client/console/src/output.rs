//! Prints result rows to stdout as a table, CSV, JSON or Markdown. All other output goes to stderr.

use std::{
    io::{self, Write},
    time::Duration,
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use clap::ValueEnum;
pub use thalweg_client::{cell, changelog};
use thalweg_plan::functions::zone::Zone;

mod csv;
mod json;
mod markdown;
mod screen;
mod table;

/// The output format of query results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// An ASCII table, like Flink's `tableau` mode.
    Table,
    /// Comma-separated with a header, quoted as in RFC 4180.
    Csv,
    /// One JSON object per line.
    Json,
}

/// The values of `--output`. [`Format`] is public and cannot gain a variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[doc(hidden)]
pub enum Notation {
    /// An ASCII table, like Flink's `tableau` mode.
    Table,
    /// Comma-separated with a header, quoted as in RFC 4180.
    Csv,
    /// One JSON object per line.
    Json,
    /// A table in GitHub's Markdown.
    Markdown,
}

impl From<Format> for Notation {
    fn from(format: Format) -> Self {
        match format {
            Format::Table => Self::Table,
            Format::Csv => Self::Csv,
            Format::Json => Self::Json,
        }
    }
}

/// Display settings for result rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Style {
    /// The time zone in which `TIMESTAMP_LTZ` is shown.
    pub time_zone: Zone,
    /// Longer values are truncated in a table.
    pub column_width_max: usize,
    /// The terminal's width, if there is one. A wider table is printed vertically, one column per line.
    pub width_max: Option<usize>,
    /// How a table shows NULL.
    pub null: &'static str,
}

impl Default for Style {
    fn default() -> Self {
        Self { time_zone: Zone::UTC, column_width_max: 30, width_max: None, null: "<NULL>" }
    }
}

/// Prints one result, batch by batch.
pub struct RowPrinter<W> {
    out: W,
    printer: Printer,
    rows: u64,
    live: Option<LiveColumns>,
}

/// Whether a live result gets an `op` column.
enum LiveColumns {
    Rows,
    /// Holds the output schema, with `op` first.
    Changes(SchemaRef),
}

/// Limits for a live result that is redrawn in place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScreenSize {
    /// Height of the terminal.
    pub lines: usize,
    /// Maximum number of rows kept for redrawing; 0 means all.
    pub rows_max: u64,
}

enum Printer {
    Screen(Box<screen::Screen>),
    Table(table::Table),
    Csv(csv::Csv),
    Json,
    Markdown(markdown::Markdown),
}

impl Printer {
    fn new(notation: Notation, schema: SchemaRef, style: Style) -> Self {
        match notation {
            Notation::Table => Self::Table(table::Table::new(schema, style)),
            Notation::Csv => Self::Csv(csv::Csv::new(schema, style)),
            Notation::Json => Self::Json,
            Notation::Markdown => Self::Markdown(markdown::Markdown::new(schema, style)),
        }
    }
}

impl<W: Write> RowPrinter<W> {
    /// Creates a printer for a finished result.
    pub fn new(format: Format, schema: SchemaRef, style: Style, out: W) -> Self {
        Self::in_notation(format.into(), schema, style, out)
    }

    /// Like [`Self::new`], for any value of `--output`.
    pub(crate) fn in_notation(notation: Notation, schema: SchemaRef, style: Style, out: W) -> Self {
        Self { out, printer: Printer::new(notation, schema, style), rows: 0, live: None }
    }

    /// Creates a printer for a live result. It prints the header at once and flushes after each batch.
    ///
    /// A table always has an `op` column. CSV and JSON have one only if the result is updating.
    pub fn live(format: Format, schema: &SchemaRef, style: Style, out: W) -> io::Result<Self> {
        Self::live_in_notation(format.into(), schema, style, out)
    }

    /// Like [`Self::live`], for any value of `--output`.
    pub(crate) fn live_in_notation(
        notation: Notation,
        schema: &SchemaRef,
        style: Style,
        out: W,
    ) -> io::Result<Self> {
        let shows_op = notation == Notation::Table || changelog::has_changes(schema);
        let (columns, live) = match shows_op {
            true => (changelog::with_op(schema), LiveColumns::Changes(changelog::with_op(schema))),
            false => (schema.clone(), LiveColumns::Rows),
        };
        let printer = match notation {
            Notation::Table => Printer::Table(table::Table::live(columns, style)),
            other => Printer::new(other, columns, style),
        };
        let mut printer = Self { out, printer, rows: 0, live: Some(live) };
        printer.flush()?;
        Ok(printer)
    }

    /// Prints the header, and the rows that are held back to choose column widths.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        match &mut self.printer {
            Printer::Table(table) => table.begin(&mut self.out)?,
            Printer::Csv(csv) => csv.finish(&mut self.out)?,
            Printer::Markdown(markdown) => markdown.begin(&mut self.out)?,
            Printer::Json | Printer::Screen(_) => {}
        }
        self.out.flush()
    }

    /// Makes a table's footer say that the result has more rows than were printed.
    pub(crate) fn leave_out(&mut self, rows: u64) {
        if let Printer::Table(table) = &mut self.printer {
            table.left_out += rows;
        }
    }

    /// Creates a printer that materializes a live result and redraws it in place.
    pub fn on_screen(schema: &SchemaRef, style: Style, size: ScreenSize, out: W) -> io::Result<Self> {
        let mut screen = Box::new(screen::Screen::new(schema, style, size.lines, size.rows_max));
        let mut out = out;
        screen.draw(&mut out)?;
        Ok(Self { out, printer: Printer::Screen(screen), rows: 0, live: Some(LiveColumns::Rows) })
    }

    /// Prints a batch. A table may buffer its first rows to choose column widths.
    pub fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        match &self.live {
            None => self.print(batch),
            Some(LiveColumns::Rows) => {
                self.print(batch)?;
                self.out.flush()
            }
            Some(LiveColumns::Changes(columns)) => {
                let changes = changelog::as_changes(batch, columns).map_err(io::Error::other)?;
                self.print(&changes)?;
                self.out.flush()
            }
        }
    }

    fn print(&mut self, batch: &RecordBatch) -> io::Result<()> {
        self.rows += batch.num_rows() as u64;
        match &mut self.printer {
            Printer::Screen(screen) => screen.write(batch, &mut self.out),
            Printer::Table(table) => table.write(batch, &mut self.out),
            Printer::Csv(csv) => csv.write(batch, &mut self.out),
            Printer::Json => json::write(batch, &mut self.out),
            Printer::Markdown(markdown) => markdown.write(batch, &mut self.out),
        }
    }

    /// Prints buffered rows and the footer, with the elapsed time if given. Returns the row count.
    pub fn finish(mut self, took: Option<Duration>) -> io::Result<u64> {
        match &mut self.printer {
            Printer::Screen(screen) => screen.draw(&mut self.out)?,
            Printer::Table(table) => table.finish(took, &mut self.out)?,
            Printer::Csv(csv) => csv.finish(&mut self.out)?,
            Printer::Markdown(markdown) => markdown.finish(&mut self.out)?,
            Printer::Json => {}
        }
        self.out.flush()?;
        Ok(self.rows)
    }
}

/// Returns whether the error is a broken pipe, as caused by `| head`. The command then exits quietly.
pub fn is_closed_pipe(error: &anyhow::Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|error| error.kind() == io::ErrorKind::BrokenPipe)
}
