//! Prints the rows of a query to stdout: a live result as it arrives, and a finished one whole or as a preview.

use std::{
    io::{self, BufWriter, IsTerminal as _, Write},
    time::Instant,
};

use anyhow::Result;
use arrow::{
    array::{AsArray as _, RecordBatch},
    compute::cast,
    datatypes::DataType,
};
use thalweg_client::rows::Rows;
use thalweg_graph::{
    Options, escape,
    options::{COLUMN_WIDTH_MAX, PREVIEW_ROWS, RESULT_MAX_ROWS, ResultMode},
};
use thalweg_plan::session_config::session_zone;
use thalweg_scheduler::explain_analyze::PREFORMATTED;

use crate::{
    output::{Notation, RowPrinter, ScreenSize, Style},
    terminal,
};

/// Prints rows as they arrive. The footer is printed even if this future is dropped.
pub async fn print_live_rows(
    rows: impl Future<Output = Result<Rows>>,
    notation: Notation,
    options: &Options,
    started: Option<Instant>,
) -> Result<()> {
    let mut rows = rows.await?;
    let style = style(options, started.is_some())?;
    let out = stdout(notation);
    let schema = rows.schema();
    let printer = match screen(notation, options)? {
        Some(size) if started.is_some() => RowPrinter::on_screen(&schema, style, size, out)?,
        _ => RowPrinter::live_in_notation(notation, &schema, style, out)?,
    };
    let mut guard = FooterGuard { printer: Some(printer), started };
    while let Some(batch) = rows.next().await? {
        if let Some(printer) = &mut guard.printer {
            printer.write(&batch)?;
        }
        // Yield, so that a stream that is always ready does not starve Ctrl-C.
        tokio::task::yield_now().await;
    }
    guard.finish()
}

/// CSV and JSON are exact in a pipe or a file. The other notations replace control characters themselves.
fn stdout(notation: Notation) -> Box<dyn Write + Send> {
    let out = BufWriter::new(io::stdout());
    match matches!(notation, Notation::Csv | Notation::Json) && io::stdout().is_terminal() {
        true => Box::new(terminal::Escaped(out)),
        false => Box::new(out),
    }
}

/// Returns the screen size if the result mode is `table` and stdout is a terminal.
pub fn screen(notation: Notation, options: &Options) -> Result<Option<ScreenSize>> {
    let wanted = notation == Notation::Table && options.choice() == Ok(ResultMode::Table);
    let Some(lines) = terminal::height().filter(|_| wanted) else { return Ok(None) };
    Ok(Some(ScreenSize { lines, rows_max: options.get(&RESULT_MAX_ROWS)? }))
}

/// Prints a result's footer, at the latest when dropped.
struct FooterGuard {
    printer: Option<RowPrinter<Box<dyn Write + Send>>>,
    started: Option<Instant>,
}

impl FooterGuard {
    fn finish(&mut self) -> Result<()> {
        let Some(printer) = self.printer.take() else { return Ok(()) };
        printer.finish(self.started.map(|started| started.elapsed()))?;
        Ok(())
    }
}

impl Drop for FooterGuard {
    fn drop(&mut self) {
        // If stdout is closed, nobody needs the footer.
        let _ = self.finish();
    }
}

/// Prints a finished result, or as much of it as its [`Limit`] allows.
pub async fn print_rows(
    mut rows: Rows,
    notation: Notation,
    options: &Options,
    started: Option<Instant>,
) -> Result<()> {
    let is_text = rows.schema().fields().iter().any(|field| field.metadata().contains_key(PREFORMATTED));
    if let Some(fence) = fence(notation).filter(|_| is_text) {
        return Ok(print_text(&rows.collect().await?, fence)?);
    }
    let limit = Limit::of(notation, options, io::stdout().is_terminal())?;
    let style = style(options, started.is_some())?;
    let mut printer = RowPrinter::in_notation(notation, rows.schema(), style, stdout(notation));
    let (mut left, mut is_cut) = (limit.rows(), false);
    while let Some(batch) = rows.next().await? {
        let shown = usize::try_from(left).map_or(batch.num_rows(), |left| left.min(batch.num_rows()));
        if shown > 0 {
            printer.write(&batch.slice(0, shown))?;
            left -= shown as u64;
        }
        if shown < batch.num_rows() {
            is_cut = true;
            let Limit::Preview(_) = limit else { break };
            // Counting the rest may take a while, so the rows appear first.
            printer.flush()?;
            printer.leave_out((batch.num_rows() - shown) as u64);
        }
        // Yield, so that a stream that is always ready does not starve Ctrl-C.
        tokio::task::yield_now().await;
    }
    printer.finish(started.map(|started| started.elapsed()))?;
    match limit {
        Limit::Preview(_) if is_cut => eprintln!("[INFO] `SET '{}' = '0';` shows all.", PREVIEW_ROWS.name),
        Limit::Cut(_) if is_cut => {
            eprintln!("[INFO] The result has more rows; `SET '{}' = '0';` shows all.", RESULT_MAX_ROWS.name);
        }
        _ => {}
    }
    Ok(())
}

/// Returns what stands before and after a text of many lines, or `None` if the notation has it in a row.
pub fn fence(notation: Notation) -> Option<&'static str> {
    match notation {
        Notation::Table => Some(""),
        Notation::Markdown => Some("````\n"),
        _ => None,
    }
}

/// Prints the lines between two copies of `fence`.
pub fn print_text(batches: &[RecordBatch], fence: &str) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    write!(out, "{fence}")?;
    for text in batches.iter().flat_map(rows_of_first_column) {
        writeln!(out, "{}", escape::lines(text.trim_end()))?;
    }
    write!(out, "{fence}")?;
    out.flush()
}

/// Returns the non-null values of the first column as strings.
pub fn rows_of_first_column(batch: &RecordBatch) -> Vec<String> {
    let column = batch.columns().first().and_then(|column| cast(column, &DataType::Utf8).ok());
    column
        .map_or(Vec::new(), |column| column.as_string::<i32>().iter().flatten().map(str::to_owned).collect())
}

/// How many rows of a finished result are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Limit {
    None,
    /// The other rows are counted.
    Preview(u64),
    /// The other rows are not fetched.
    Cut(u64),
}

impl Limit {
    fn of(notation: Notation, options: &Options, is_terminal: bool) -> Result<Self> {
        let (preview, most) = (options.get(&PREVIEW_ROWS)?, options.get(&RESULT_MAX_ROWS)?);
        // Whoever has set only Flink's option has said how many rows to show.
        let previews =
            options.0.contains_key(PREVIEW_ROWS.name) || !options.0.contains_key(RESULT_MAX_ROWS.name);
        Ok(match (notation, most) {
            // Output for programs and documents is never truncated.
            (Notation::Csv | Notation::Json | Notation::Markdown, _) => Self::None,
            _ if is_terminal && previews && preview > 0 && (most == 0 || preview <= most) => {
                Self::Preview(preview)
            }
            (Notation::Table, 0) => Self::None,
            (Notation::Table, most) => Self::Cut(most),
        })
    }

    fn rows(self) -> u64 {
        match self {
            Self::None => u64::MAX,
            Self::Preview(rows) | Self::Cut(rows) => rows,
        }
    }
}

/// Builds the display settings. Interactive output is fitted to the terminal.
pub fn style(options: &Options, interactive: bool) -> Result<Style> {
    Ok(Style {
        time_zone: session_zone(options),
        column_width_max: options.get(&COLUMN_WIDTH_MAX)? as usize,
        width_max: interactive.then(terminal::width).flatten(),
        ..Style::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_table_at_a_terminal_is_a_preview() {
        let limit = |notation, set: &[(&str, &str)], is_terminal| {
            Limit::of(notation, &set.iter().copied().collect(), is_terminal).unwrap()
        };
        let (preview, most) = (PREVIEW_ROWS.name, RESULT_MAX_ROWS.name);
        assert_eq!(limit(Notation::Table, &[], true), Limit::Preview(40));
        assert_eq!(limit(Notation::Table, &[(preview, "5")], false), Limit::Cut(1_000_000));
        assert_eq!(limit(Notation::Markdown, &[], true), Limit::None);
        assert_eq!(limit(Notation::Table, &[(preview, "0")], true), Limit::Cut(1_000_000));
        assert_eq!(limit(Notation::Table, &[(most, "0")], true), Limit::None);
        assert_eq!(limit(Notation::Table, &[(most, "100")], true), Limit::Cut(100));
        assert_eq!(limit(Notation::Table, &[(most, "100"), (preview, "5")], true), Limit::Preview(5));
    }
}
