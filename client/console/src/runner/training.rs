//! Tells the user how the training of a model has ended.

use anyhow::Result;
use thalweg_client::client::Client;
use thalweg_graph::escape;

use super::rows_of_first_column;

/// The lines of `DESCRIBE MODEL EXTENDED` that are about the training.
const FACTS: [&str; 4] = ["rows", "skipped-rows", "rounds", "loss"];

/// Prints the facts of the newest version of a model. `model` is quoted.
pub(super) async fn print_outcome(client: &mut Client, model: &str) -> Result<()> {
    let mut lines = Vec::new();
    for batch in client.sql(&format!("DESCRIBE MODEL EXTENDED {model}")).await? {
        lines.extend(
            rows_of_first_column(&batch).into_iter().zip(rows_of_first_column(&batch.project(&[1])?)),
        );
    }
    let value = |name: &str| lines.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    let facts = Vec::from_iter(FACTS.iter().filter_map(|name| Some(format!("{name} {}", value(name)?))));
    eprintln!("[INFO] Trained the model {}: {}.", escape::message(model), facts.join(", "));
    if value("converged") == Some("false") {
        eprintln!("[WARNING] The training has not converged: raise `max-iterations`, or `tolerance`.");
    }
    Ok(())
}
