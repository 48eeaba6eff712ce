//! Progress bars on stderr, one per vertex, for jobs that run long enough to need them, and what a
//! job has written when it ends.

use std::time::Duration;

use indicatif::{HumanBytes, HumanCount, MultiProgress, ProgressBar, ProgressStyle};
use thalweg_graph::task::Written;
use thalweg_scheduler::{JobProgress, view::VertexProgress};
use tokio::time::Instant;

/// Shorter jobs show no bars.
const SHOW_AFTER: Duration = Duration::from_millis(400);
/// Longer vertex names are truncated.
const NAME_WIDTH: usize = 48;

/// The bars of a job without updates for this long are shown again, in case they have not appeared yet.
pub(crate) const QUIET_TIME: Duration = SHOW_AFTER;

/// The progress display of one job.
pub struct Bars {
    started: Instant,
    lines: Option<Lines>,
}

struct Lines {
    all: MultiProgress,
    status: ProgressBar,
    vertices: Vec<ProgressBar>,
}

impl Bars {
    /// Starts the delay after which bars appear.
    pub fn new() -> Self {
        Self { started: Instant::now(), lines: None }
    }

    /// Updates the bars, unless the job has only just started or has ended.
    pub fn show(&mut self, progress: &JobProgress) {
        if self.started.elapsed() < SHOW_AFTER || progress.status.is_terminal() {
            return;
        }
        let lines = self.lines.get_or_insert_with(Lines::new);
        lines.show(progress);
    }

    /// Runs `print` so that what it writes stays above the bars.
    pub fn print_above(&self, print: impl FnOnce()) {
        match &self.lines {
            Some(lines) => lines.all.suspend(print),
            None => print(),
        }
    }

    /// Erases the bars from the terminal.
    pub fn clear(&mut self) {
        if let Some(lines) = self.lines.take() {
            lines.status.finish_and_clear();
            lines.vertices.iter().for_each(ProgressBar::finish_and_clear);
            let _ = lines.all.clear();
        }
    }
}

impl Default for Bars {
    fn default() -> Self {
        Self::new()
    }
}

impl Lines {
    fn new() -> Self {
        let all = MultiProgress::new();
        let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}")
            .expect("the template is well-formed");
        let status = all.add(ProgressBar::new_spinner().with_style(style));
        status.enable_steady_tick(Duration::from_millis(120));
        Self { all, status, vertices: Vec::new() }
    }

    fn show(&mut self, progress: &JobProgress) {
        let waiting = progress.waiting.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        self.status.set_message(format!("{}{waiting}", progress.status));
        // Vertices appear only once the job is planned, which happens after it is accepted.
        let style = ProgressStyle::with_template("  {bar:20} {pos}/{len} {wide_msg}")
            .expect("the template is well-formed");
        while self.vertices.len() < progress.vertices.len() {
            self.vertices.push(self.all.add(ProgressBar::new(1).with_style(style.clone())));
        }
        for (bar, vertex) in self.vertices.iter().zip(&progress.vertices) {
            bar.set_length(u64::from(vertex.parallelism));
            bar.set_position(u64::from(vertex.finished));
            bar.set_message(line(vertex));
        }
    }
}

/// Prints what each `INSERT` of a finished batch job has written.
pub(crate) fn print_written(progress: &JobProgress) {
    for (table, Written { rows, files, bytes }) in
        progress.vertices.iter().filter_map(VertexProgress::written)
    {
        let place = match files {
            0 => String::new(),
            _ => format!(" in {} ({})", counted(files, "file"), HumanBytes(bytes)),
        };
        eprintln!("[INFO] Wrote {} to `{table}`{place}.", counted(rows, "row"));
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", HumanCount(count), if count == 1 { "" } else { "s" })
}

fn line(vertex: &VertexProgress) -> String {
    let mut name: String = vertex.name.chars().take(NAME_WIDTH).collect();
    if name.len() < vertex.name.len() {
        name.push('…');
    }
    let metrics = &vertex.metrics;
    let (rows_in, rows_out) = (HumanCount(metrics.records_in), HumanCount(metrics.records_out));
    let round = metrics.iteration.map(|it| format!("round {}, error {:.3e}, ", it.round, it.error));
    let round = round.unwrap_or_default();
    // The name goes last, because a narrow terminal truncates the line.
    format!("{round}{rows_in} rows in ({}), {rows_out} out  {name}", HumanBytes(metrics.bytes_in))
}
