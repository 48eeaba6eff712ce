//! An in-memory copy of a process's most recent log lines. REST serves a JobManager's as a whole, and merges
//! the lines about one job from all processes.
//!
//! The log itself goes wherever the process's output is directed. Serving a log file would mean locating and
//! rotating it, and containers usually have none.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, LazyLock},
};

use chrono::DateTime;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thalweg_graph::JobId;
use thalweg_rpc::JobLog;

use crate::{clock::Timestamp, log_warnings};

const BYTES_MAX: usize = 1 << 20;
/// Whole lines are dropped, so a ring that has dropped some is not quite full.
const FULL_BYTES: usize = BYTES_MAX - (16 << 10);
/// Limits the warnings that a worker sends to its leader at once.
const WARNINGS_BYTES_MAX: usize = 32 << 10;

/// A ring buffer with the last 1 MiB of log output. Clones share the buffer.
#[derive(Debug, Clone, Default)]
pub struct LogRing(Arc<Mutex<Ring>>);

#[derive(Debug, Default)]
struct Ring {
    bytes: VecDeque<u8>,
    /// The lines for [`LogRing::take_warnings`].
    warnings: String,
    changed: Option<Timestamp>,
    /// When the process started, if this is its ring.
    started: Option<Timestamp>,
}

/// The log events about one job from all processes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "JobLogs")]
pub struct MergedLog {
    /// In the order of time, by each process's own clock.
    pub lines: Vec<LogLine>,
    /// The processes whose lines are missing or incomplete.
    pub gaps: Vec<LogGap>,
}

/// One event of a job's merged log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// `jobmanager`, with its address in a quorum of several, or `worker` with its id.
    pub process: String,
    /// In milliseconds since the Unix epoch.
    pub time: u64,
    /// As the process wrote it. It may have several lines.
    pub text: String,
}

/// A process whose lines are missing from a job's merged log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogGap {
    pub process: String,
    pub reason: String,
}

impl LogRing {
    /// Returns the ring for this process's log. There is only one, as there is one `tracing` subscriber.
    pub fn of_process() -> LogRing {
        static RING: LazyLock<LogRing> = LazyLock::new(|| {
            LogRing(Arc::new(Mutex::new(Ring { started: Some(Timestamp::wall()), ..Ring::default() })))
        });
        RING.clone()
    }

    /// Returns when the process started, if this is [its ring](Self::of_process).
    pub fn started(&self) -> Option<Timestamp> {
        self.0.lock().started
    }

    /// Returns the buffered events that name a job.
    pub fn about(&self, job: JobId) -> JobLog {
        about(&self.contents(), job)
    }

    /// Returns the lines in which tasks have warned of their results since the last call.
    pub fn take_warnings(&self) -> String {
        std::mem::take(&mut self.0.lock().warnings)
    }

    /// Returns the buffered lines, oldest first.
    pub fn contents(&self) -> Vec<u8> {
        let ring = self.0.lock();
        let (front, back) = ring.bytes.as_slices();
        [front, back].concat()
    }

    /// Returns the number of buffered bytes.
    pub fn size(&self) -> usize {
        self.0.lock().bytes.len()
    }

    /// Returns the time of the last write.
    pub fn changed(&self) -> Option<Timestamp> {
        self.0.lock().changed
    }
}

impl io::Write for LogRing {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut ring = self.0.lock();
        ring.changed = Some(Timestamp::wall());
        if ring.warnings.len() + line.len() <= WARNINGS_BYTES_MAX
            && let Ok(text) = str::from_utf8(line)
            && log_warnings::message(text, "task", "").is_some()
        {
            ring.warnings.push_str(text);
        }
        let kept = &line[line.len().saturating_sub(BYTES_MAX)..];
        ring.bytes.extend(kept);
        let excess = ring.bytes.len().saturating_sub(BYTES_MAX);
        if excess > 0 {
            // Drop whole lines.
            let end = ring.bytes.range(excess..).position(|byte| *byte == b'\n');
            let cut = end.map_or(excess, |end| excess + end + 1);
            ring.bytes.drain(..cut);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Picks the events that name a job from a ring's contents. Each line that starts with a time begins one.
pub fn about(contents: &[u8], job: JobId) -> JobLog {
    let mut events: Vec<(u64, String)> = Vec::new();
    for line in String::from_utf8_lossy(contents).lines() {
        match (time_ms(line), events.last_mut()) {
            (Some(time_ms), _) => events.push((time_ms, line.to_owned())),
            (None, Some((_, text))) => text.extend(["\n", line]),
            // The rest of an event whose start was dropped.
            (None, None) => {}
        }
    }
    let dropped_before_ms =
        events.first().map(|(time_ms, _)| *time_ms).filter(|_| contents.len() > FULL_BYTES);
    let id = job.to_string();
    events.retain(|(_, text)| text.contains(&id));
    JobLog { events, dropped_before_ms }
}

fn time_ms(line: &str) -> Option<u64> {
    let time = DateTime::parse_from_rfc3339(line.split(' ').next()?).ok()?;
    u64::try_from(time.timestamp_millis()).ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn events_about_a_job_keep_all_their_lines_and_a_full_ring_says_so() {
        let (mut ring, job, other) = (LogRing::default(), JobId(1), JobId(2));
        let event = format!("1970-01-01T00:00:01.500000Z ERROR a query\n  ^ is wrong job={job}");
        writeln!(ring, "{event}\n1970-01-01T00:00:02.000000Z  INFO job={other}").unwrap();
        assert_eq!(ring.about(job), JobLog { events: vec![(1_500, event)], dropped_before_ms: None });
        let line = format!("1970-01-01T00:00:03.000000Z  INFO job={other}\n");
        (0..BYTES_MAX / 50).for_each(|_| ring.write_all(line.as_bytes()).unwrap());
        assert_eq!(ring.about(job), JobLog { events: Vec::new(), dropped_before_ms: Some(3_000) });
    }

    #[test]
    fn the_newest_lines_are_kept_whole() {
        let mut ring = LogRing::default();
        assert_eq!((ring.size(), ring.changed()), (0, None));
        for number in 0..200_000 {
            writeln!(ring, "line {number}").unwrap();
        }
        assert!(ring.size() <= BYTES_MAX && ring.size() > BYTES_MAX - 100, "{}", ring.size());
        let text = String::from_utf8(ring.contents()).unwrap();
        assert!(text.starts_with("line ") && text.ends_with("line 199999\n"));
        assert!(ring.changed().is_some());
    }

    #[test]
    fn a_line_longer_than_all_that_is_kept_is_cut() {
        let mut ring = LogRing::default();
        ring.write_all(&vec![b'x'; 3 * BYTES_MAX]).unwrap();
        assert_eq!(ring.size(), BYTES_MAX);
    }
}
