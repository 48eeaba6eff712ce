//! Connects the completion of SQL to the line editor, with the paths of this host.

use std::sync::{Arc, Mutex, PoisonError};

use reedline::{CompletionResult, Span, Suggestion};
use thalweg_client::completion::{Names, suggestions};

use super::file_names;

/// Shared with the shell loop, which refreshes the names after each statement.
pub type SharedNames = Arc<Mutex<Names>>;

pub struct Completer {
    names: SharedNames,
}

impl Completer {
    pub fn new(names: SharedNames) -> Self {
        Self { names }
    }
}

impl reedline::Completer for Completer {
    fn complete(&mut self, line: &str, pos: usize) -> CompletionResult {
        let names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        let (start, values) = suggestions(&line[..pos], &names, file_names::candidates);
        let suggestion = |value: String| Suggestion {
            append_whitespace: !value.ends_with(['(', '\'', '`', '/']),
            value,
            span: Span::new(start, pos),
            ..Suggestion::default()
        };
        CompletionResult::fresh(values.into_iter().map(suggestion).collect::<Vec<_>>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_completes_from_the_disk() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("days")).unwrap();
        for name in ["data.csv", "_SUCCESS"] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        let path = directory.path().display();
        let (_, paths) =
            suggestions(&format!("SUMMARIZE '{path}/"), &Names::default(), file_names::candidates);
        assert_eq!(paths, [format!("{path}/data.csv'"), format!("{path}/days/")]);
    }
}
