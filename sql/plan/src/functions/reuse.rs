//! Exposes DataFusion functions that already behave like Flink's under their Flink names.

use std::sync::Arc;

use datafusion::logical_expr::ScalarUDF;

/// A DataFusion function with its Flink name and documentation.
#[derive(Debug, Clone)]
pub struct Reused {
    /// Flink's name for the function, in lower case.
    pub name: &'static str,
    /// The call syntax shown in `docs/sql/functions.md`.
    pub usage: &'static str,
    /// The description shown in `docs/sql/functions.md`.
    pub doc: &'static str,
    function: Arc<ScalarUDF>,
}

impl Reused {
    /// Pairs a DataFusion function with its Flink name and documentation.
    pub fn new(name: &'static str, usage: &'static str, doc: &'static str, function: Arc<ScalarUDF>) -> Self {
        Self { name, usage, doc, function }
    }

    /// Returns the DataFusion function, adding the Flink name as an alias if needed.
    pub fn into_udf(self) -> Arc<ScalarUDF> {
        let known =
            self.function.name() == self.name || self.function.aliases().iter().any(|a| a == self.name);
        match known {
            true => self.function,
            false => Arc::new(self.function.as_ref().clone().with_aliases([self.name])),
        }
    }
}
