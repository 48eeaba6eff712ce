//! What the planner tells a stream's upsert sinks about a replay of its sources.

use crate::Options;

const OPTION: &str = "$internal.replay";

/// What a stream reads after a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replay {
    /// All rows again, even without a checkpoint, and then it ends.
    Bounded,
    /// The rows since its checkpoint, or since its start as far as the sources still have them.
    Unbounded,
    /// Like `Unbounded`, but without a checkpoint a source starts at its latest offset.
    OnlyFromCheckpoint,
}

impl Replay {
    /// A job of an earlier release, or without an upsert sink, counts as unbounded.
    pub fn of(options: &Options) -> Self {
        match options.0.get(OPTION).map(String::as_str) {
            Some("bounded") => Self::Bounded,
            Some("from-checkpoint") => Self::OnlyFromCheckpoint,
            _ => Self::Unbounded,
        }
    }

    /// Stores this among a job's options.
    pub fn record(self, options: &mut Options) {
        match self {
            Self::Bounded => options.0.insert(OPTION.to_owned(), "bounded".to_owned()),
            Self::OnlyFromCheckpoint => options.0.insert(OPTION.to_owned(), "from-checkpoint".to_owned()),
            Self::Unbounded => options.0.remove(OPTION),
        };
    }
}
