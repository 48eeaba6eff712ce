//! Decides how long a stream's source may let rows gather once it has caught up.
//!
//! A wake-up costs about as much as several hundred rows. So a source waits where its rows would wait anyway.

use std::time::Duration;

use crate::{
    Options,
    options::{BUFFER_TIMEOUT, CHECKPOINT_INTERVAL, InvalidValue},
};

const SINK_DELAY_MS: &str = "$internal.sink-delay-ms";
/// A longer wait would save little more.
const INTERVAL_MAX: Duration = Duration::from_millis(100);
/// A source adds at most a tenth to the time that rows wait in a sink.
const SINK_DELAY_PARTS: u32 = 10;

/// Stores among a job's options how long the promptest of its outputs may keep rows from their readers.
pub fn record_sink_delay(options: &mut Options, delay: Duration) {
    let delay_ms = delay.min(INTERVAL_MAX * SINK_DELAY_PARTS).as_millis();
    options.set_or_remove(SINK_DELAY_MS, (delay_ms > 0).then(|| delay_ms.to_string()).as_deref());
}

/// Returns the interval of a source, or zero. `is_shuffled` tells whether all its rows go into shuffles.
pub fn of(options: &Options, is_shuffled: bool) -> Result<Duration, InvalidValue> {
    let mut sink_delay =
        Duration::from_millis(options.0.get(SINK_DELAY_MS).and_then(|ms| ms.parse().ok()).unwrap_or(0));
    let checkpoints = options.get(&CHECKPOINT_INTERVAL)?;
    if !checkpoints.is_zero() {
        sink_delay = sink_delay.min(checkpoints);
    }
    let timeout = options.get(&BUFFER_TIMEOUT)?;
    // Half, so that the fetch and the operators fit within the timeout too.
    let for_shuffle = if is_shuffled { timeout / 2 } else { Duration::ZERO };
    Ok((sink_delay / SINK_DELAY_PARTS).max(for_shuffle).min(timeout).min(INTERVAL_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_waits_only_where_its_rows_would() {
        for (sink_ms, checkpoints, timeout, is_shuffled, expected_ms) in [
            (0, "10 s", "100 ms", false, 0),
            (0, "10 s", "100 ms", true, 50),
            (200, "10 s", "100 ms", false, 20),
            (u64::MAX, "300 ms", "100 ms", false, 30),
            (u64::MAX, "0 ms", "1 min", true, 100),
            (u64::MAX, "10 s", "0 ms", true, 0),
        ] {
            let mut options =
                Options::from_iter([(CHECKPOINT_INTERVAL.name, checkpoints), (BUFFER_TIMEOUT.name, timeout)]);
            record_sink_delay(&mut options, Duration::from_millis(sink_ms));
            assert_eq!(of(&options, is_shuffled), Ok(Duration::from_millis(expected_ms)));
        }
    }
}
