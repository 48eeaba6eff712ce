//! Prints result rows to stdout as a table, CSV or JSON. All other output goes to stderr.

use std::{
    io::{self, Write},
    time::Duration,
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use clap::ValueEnum;
use thalweg_plan::functions::zone::Zone;

pub mod cell;
pub mod changelog;
mod csv;
mod json;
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
}

impl<W: Write> RowPrinter<W> {
    /// Creates a printer for a finished result.
    pub fn new(format: Format, schema: SchemaRef, style: Style, out: W) -> Self {
        let printer = match format {
            Format::Table => Printer::Table(table::Table::new(schema, style)),
            Format::Csv => Printer::Csv(csv::Csv::new(schema, style)),
            Format::Json => Printer::Json,
        };
        Self { out, printer, rows: 0, live: None }
    }

    /// Creates a printer for a live result. It prints the header at once and flushes after each batch.
    ///
    /// A table always has an `op` column. CSV and JSON have one only if the result is updating.
    pub fn live(format: Format, schema: &SchemaRef, style: Style, out: W) -> io::Result<Self> {
        let shows_op = format == Format::Table || changelog::has_changes(schema);
        let (columns, live) = match shows_op {
            true => (changelog::with_op(schema), LiveColumns::Changes(changelog::with_op(schema))),
            false => (schema.clone(), LiveColumns::Rows),
        };
        let printer = match format {
            Format::Table => Printer::Table(table::Table::live(columns, style)),
            Format::Csv => Printer::Csv(csv::Csv::new(columns, style)),
            Format::Json => Printer::Json,
        };
        let mut printer = Self { out, printer, rows: 0, live: Some(live) };
        match &mut printer.printer {
            Printer::Table(table) => table.begin(&mut printer.out)?,
            Printer::Csv(csv) => csv.finish(&mut printer.out)?,
            Printer::Json | Printer::Screen(_) => {}
        }
        printer.out.flush()?;
        Ok(printer)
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
        }
    }

    /// Prints buffered rows and the footer, with the elapsed time if given. Returns the row count.
    pub fn finish(mut self, took: Option<Duration>) -> io::Result<u64> {
        match &mut self.printer {
            Printer::Screen(screen) => screen.draw(&mut self.out)?,
            Printer::Table(table) => table.finish(took, &mut self.out)?,
            Printer::Csv(csv) => csv.finish(&mut self.out)?,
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
