//! Settings for asynchronous lookup joins, from the job's options and the `LOOKUP` hint.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use thalweg_graph::options::{self, InvalidValue, Options, OutputMode};

/// The asynchronous lookup settings of one join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AsyncLookup {
    /// Whether rows are emitted in input order. Otherwise each is emitted when its lookup completes.
    pub in_order: bool,
    /// The maximum number of pending requests per subtask. A request covers one batch.
    pub capacity: u32,
    /// The maximum time that a row waits, including retries.
    pub timeout: Duration,
    /// Set if lookups that find nothing are retried.
    pub retry: Option<LookupRetry>,
}

/// The fixed-delay retry policy for lookups that find nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupRetry {
    pub delay: Duration,
    /// The maximum number of retries after the first lookup.
    pub attempts: u32,
}

/// The [`AsyncLookup`] settings that a `LOOKUP` hint overrides. `None` keeps the job's setting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AsyncLookupHint {
    pub in_order: Option<bool>,
    pub capacity: Option<u32>,
    pub timeout: Option<Duration>,
    pub retry: Option<LookupRetry>,
}

impl AsyncLookup {
    /// Reads the `table.exec.async-lookup.*` options.
    pub fn of(options: &Options) -> Result<Self, InvalidValue> {
        Ok(Self {
            in_order: options.get(&options::ASYNC_LOOKUP_OUTPUT_MODE)? == OutputMode::Ordered,
            capacity: options.get(&options::ASYNC_LOOKUP_CAPACITY)?.max(1),
            timeout: options.get(&options::ASYNC_LOOKUP_TIMEOUT)?,
            retry: None,
        })
    }

    /// Returns these settings with the hint's overrides applied.
    pub fn hinted(self, hint: &AsyncLookupHint) -> Self {
        Self {
            in_order: hint.in_order.unwrap_or(self.in_order),
            capacity: hint.capacity.unwrap_or(self.capacity),
            timeout: hint.timeout.unwrap_or(self.timeout),
            retry: hint.retry.or(self.retry),
        }
    }
}

impl Default for AsyncLookup {
    fn default() -> Self {
        Self::of(&Options::default()).expect("the default option values are valid")
    }
}
