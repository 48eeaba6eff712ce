//! Lists the options that a table may have, and their values, for completion in the shell.
//!
//! The lists are those against which the connectors validate.

use std::collections::BTreeMap;

use thalweg_connector_core::options::{TableOptions, ValueType};
use thalweg_formats::{
    FileFormat, detect,
    options::{LEGACY_ROWS, SESSION_ZONE},
};

use crate::list::list;

/// Option names, each with the values that it can have if those are few.
pub type Vocabulary = BTreeMap<String, Vec<&'static str>>;

/// Returns the options that go with the connector and the formats among the `given` ones. Some are named
/// after the table's `columns`.
pub fn table_options(given: &BTreeMap<String, String>, columns: &[String]) -> Vocabulary {
    let given = TableOptions(given);
    let mut all = Vocabulary::new();
    if let Ok(connector) = list().get(given.text("connector").unwrap_or_default()) {
        for (name, option) in connector.options(given, columns).0 {
            let values = match option.value_type {
                // The planner sets these two.
                _ if [SESSION_ZONE.name, LEGACY_ROWS.name].contains(&option.name) => continue,
                ValueType::Refused(_) => continue,
                ValueType::Bool => vec!["true", "false"],
                ValueType::OneOf(words) => words.to_vec(),
                ValueType::Text
                | ValueType::Number
                | ValueType::Size
                | ValueType::Duration
                | ValueType::Character => Vec::new(),
            };
            all.insert(name, values);
        }
    }
    all.insert("connector".to_owned(), list().included().map(|(name, _)| name).collect());
    all
}

/// Returns the format whose options a query may give for a path. CSV has the most to set.
pub fn likely_format(path: &str) -> &'static str {
    detect::format_by_name(path).unwrap_or(FileFormat::Csv).name()
}
