//! The value of `jobmanager --workers`: a number or a range.

use std::{str::FromStr, time::Duration};

use thalweg_graph::{Options, options::InvalidValue};

use crate::scaler::Policy;

/// How many local workers to run, written as `3` or `0..8`. Both ends are included.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Workers {
    pub min: u32,
    pub max: u32,
}

/// The error for a string that is neither a number nor an ascending range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected a number of workers such as `3`, or a range from fewest to most such as `0..8`")]
pub struct InvalidWorkers;

impl Workers {
    /// Returns the policy for this range. With a single host, there is none to prefer or to avoid.
    pub fn policy(self, options: &Options) -> Result<Policy, InvalidValue> {
        let policy = Policy::from_options(options)?;
        Ok(Policy {
            slots_min: self.min.saturating_mul(policy.worker.slots),
            slots_max: self.max.saturating_mul(policy.worker.slots),
            locality_wait: Duration::ZERO,
            awaits_inherited_workers: false,
            host_exclusion: Duration::ZERO,
            ..policy
        })
    }
}

impl FromStr for Workers {
    type Err = InvalidWorkers;

    fn from_str(text: &str) -> Result<Self, InvalidWorkers> {
        let (min, max) = text.split_once("..").unwrap_or((text, text));
        match (min.parse(), max.parse()) {
            (Ok(min), Ok(max)) if min <= max => Ok(Self { min, max }),
            _ => Err(InvalidWorkers),
        }
    }
}
