//! Warns of the files that a killed Flume agent has left in use. Their events have left its channel, and scans
//! skip them.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant, UNIX_EPOCH},
};

use super::FileStatus;
use crate::guarantees::warn;

/// Sinks roll their files at least daily, and HDFS does not update the time of an open file.
const IN_USE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// A stream lists its directory again and again. In this time it gets at most `WARNINGS_MAX` warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const WARNINGS_MAX: usize = 10;

/// When each file was last warned of. It is shared like the log that it protects.
static WARNED: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

/// Warns if a file that is marked as in use has not changed for a day.
pub(super) fn warn_if_abandoned(file: &FileStatus) {
    let modified = Duration::from_millis(u64::try_from(file.modified_ms).unwrap_or(0));
    if UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(modified) < IN_USE_MAX {
        return;
    }
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    warned.retain(|_, at| at.elapsed() < WARNING_INTERVAL);
    if warned.len() >= WARNINGS_MAX || warned.contains_key(&file.path) {
        return;
    }
    warned.insert(file.path.clone(), Instant::now());
    warn(&format!(
        "`{}` is not read, because Flume marks it as in use, but it has not changed for a day; if its agent was \
         killed, close it with `hdfs debug recoverLease`, and remove `.tmp` from its name",
        file.path
    ));
}
