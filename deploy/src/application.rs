//! An *application* is a cluster that runs one script and then ends.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The SQL script that an application runs.
#[derive(Clone, Serialize, Deserialize)]
pub struct Script {
    pub name: String,
    pub text: String,
    /// Whether the submitter waits for the results.
    pub attached: bool,
}

/// Omits the text, which can contain passwords.
impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Script").field("name", &self.name).finish_non_exhaustive()
    }
}

/// How a cluster ends, as its container system will show it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub status: FinalStatus,
    pub diagnostics: String,
}

/// An application's own verdict on its work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FinalStatus {
    Succeeded,
    Failed,
    Killed,
}
