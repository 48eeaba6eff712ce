//! Lists the options that a table may have, and their values, for completion in the shell.
//!
//! The lists are those against which the connectors validate.

use std::collections::BTreeMap;

use crate::{
    blackhole,
    builtin::CONNECTORS,
    datagen, filesystem,
    format::{
        self, FileFormat,
        options::{LEGACY_ROWS, SESSION_ZONE},
        record::{self, RecordFormat},
    },
    jdbc, kafka,
    lookup::{FULL_CACHE_OPTIONS, KEYED_OPTIONS},
    nexmark,
    options::{COMMON_OPTIONS, Known, TableOptions, Takes},
    print,
};

/// Option names, each with the values that it can have if those are few.
pub type Vocabulary = BTreeMap<String, Vec<&'static str>>;

/// Returns the options that go with the connector and the formats among the `given` ones. Some are named
/// after the table's `columns`.
pub fn table_options(given: &BTreeMap<String, String>, columns: &[String]) -> Vocabulary {
    let given = TableOptions(given);
    let mut all = Vocabulary::new();
    match given.text("connector").unwrap_or_default() {
        "filesystem" => {
            add(&mut all, "", &[filesystem::options::OPTIONS, FULL_CACHE_OPTIONS, COMMON_OPTIONS].concat());
            all.insert("format".to_owned(), FileFormat::names().collect());
            if let Some(format) = given.text("format").and_then(|name| FileFormat::parse(name).ok()) {
                add(&mut all, "", format::options::of(format));
            }
        }
        connector @ ("kafka" | "upsert-kafka") => {
            add(&mut all, "", &[&kafka::options::general(connector), COMMON_OPTIONS].concat());
            for prefix in ["", "key.", "value."] {
                add_record_format(&mut all, prefix, given);
            }
        }
        "jdbc" => add(&mut all, "", &[jdbc::options::OPTIONS, KEYED_OPTIONS].concat()),
        "datagen" => {
            add(&mut all, "", datagen::OPTIONS);
            for column in columns {
                add(&mut all, &format!("fields.{column}."), datagen::COLUMN_OPTIONS);
            }
        }
        "nexmark" => add(&mut all, "", nexmark::OPTIONS),
        "print" => add(&mut all, "", print::OPTIONS),
        "blackhole" => add(&mut all, "", blackhole::OPTIONS),
        _ => {}
    }
    all.insert("connector".to_owned(), CONNECTORS.to_vec());
    all
}

/// Returns the format whose options a query may give for a path. CSV has the most to set.
pub fn likely_format(path: &str) -> &'static str {
    format::detect::format_by_name(path).unwrap_or(FileFormat::Csv).name()
}

fn add_record_format(all: &mut Vocabulary, prefix: &str, given: TableOptions<'_>) {
    let name = format!("{prefix}format");
    let Some(values) = all.get_mut(&name) else { return };
    values.extend(RecordFormat::names());
    if let Some(format) = given.text(&name).and_then(|name| RecordFormat::parse(name).ok()) {
        add(all, prefix, record::options_of(format));
    }
}

fn add(all: &mut Vocabulary, prefix: &str, options: &[Known]) {
    // The planner sets these two.
    for option in
        options.iter().filter(|option| ![SESSION_ZONE.name, LEGACY_ROWS.name].contains(&option.name))
    {
        let values = match option.takes {
            Takes::Refused(_) => continue,
            Takes::Bool => vec!["true", "false"],
            Takes::OneOf(words) => words.to_vec(),
            Takes::Text | Takes::Number | Takes::Size | Takes::Duration | Takes::Character => Vec::new(),
        };
        all.insert(format!("{prefix}{}", option.name), values);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(given: &[(&str, &str)]) -> Vocabulary {
        table_options(
            &given.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect(),
            &["id".to_owned()],
        )
    }

    #[test]
    fn every_connector_has_options() {
        assert_eq!(of(&[]).into_keys().collect::<Vec<_>>(), ["connector"]);
        for connector in CONNECTORS {
            assert!(of(&[("connector", connector)]).len() > 1, "{connector}");
        }
        assert_eq!(of(&[("connector", "datagen")])["fields.id.kind"], ["random", "sequence"]);
    }

    #[test]
    fn the_options_of_a_format_follow_its_prefix() {
        let upsert = of(&[("connector", "upsert-kafka"), ("key.format", "raw"), ("value.format", "json")]);
        assert_eq!(upsert["value.json.ignore-parse-errors"], ["true", "false"]);
        assert!(upsert.contains_key("key.raw.endianness") && upsert["key.format"].contains(&"debezium-json"));
        for absent in ["format", "key.json.compression", "sink.buffer-flush.interval", SESSION_ZONE.name] {
            assert!(!upsert.contains_key(absent), "{absent}");
        }
    }
}
