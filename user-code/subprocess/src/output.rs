//! Passes what a child prints to the log, and keeps its last lines for an error.

use std::{
    collections::VecDeque,
    io::{BufRead as _, BufReader, Read},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use thalweg_graph::escape;

/// A longer line counts as several.
const LINE_BYTES_MAX: u64 = 1_000;
const LOGGED_LINES_MAX: u32 = 100;
const LOG_PERIOD: Duration = Duration::from_secs(60);
const KEPT_LINES: usize = 4;

/// The last lines that a child has printed.
#[derive(Debug, Default)]
pub struct LastLines(Mutex<VecDeque<String>>);

impl LastLines {
    /// Reads `output` to its end.
    pub fn follow(&self, name: &str, output: impl Read) {
        let (mut output, mut line) = (BufReader::new(output), Vec::new());
        let (mut since, mut count) = (Instant::now(), 0_u32);
        while output.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line).is_ok_and(|bytes| bytes > 0) {
            let text = String::from_utf8_lossy(line.trim_ascii_end()).into_owned();
            line.clear();
            if since.elapsed() >= LOG_PERIOD {
                (since, count) = (Instant::now(), 0);
            }
            count = count.saturating_add(1);
            if count <= LOGGED_LINES_MAX {
                tracing::info!("{name} printed: {}", escape::message(&text));
            } else if count == LOGGED_LINES_MAX + 1 {
                tracing::warn!(
                    "{name} prints more than {LOGGED_LINES_MAX} lines a minute; the rest is left out"
                );
            }
            let mut lines = self.0.lock();
            lines.truncate(KEPT_LINES - 1);
            lines.push_front(text);
        }
    }

    /// Returns the lines as one, oldest first.
    pub fn text(&self) -> String {
        let lines = self.0.lock();
        let lines: Vec<&str> =
            lines.iter().rev().map(|line| line.trim()).filter(|it| !it.is_empty()).collect();
        lines.join(" / ")
    }
}
