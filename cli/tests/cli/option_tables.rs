//! Checks that the manual's tables of options match the declarations in the connectors.
//!
//! A page owns a table's first column, so it orders and groups the options. The other two columns come from
//! each `OptionSpec`. An option that the page does not name at all gets a row.
//!
//! To regenerate the tables, run `THALWEG_UPDATE_DOCS=1 cargo test --workspace --test cli option_tables::`.
//! The suites `drivers` and `mongodb` run the tests that need a feature.

use std::{collections::BTreeMap, env, fs};

use thalweg_connectors::{
    Connector,
    lookup::KEYED_OPTIONS,
    options::{self, COMMON_OPTIONS, DeclaredOptions, NO_EFFECT, OptionSpec, TableOptions, ValueType},
};
use thalweg_formats::FileFormat;
use thalweg_plan::model;

use crate::thalweg::in_package;

type Options = BTreeMap<String, OptionSpec>;

/// The line between a table's header and its rows.
const DELIMITER_ROW: &str = "\n| --- | --- | --- |\n";

// Tests run in parallel, so no two of them may share a page.
#[test]
fn connectors_without_a_driver() {
    check("connectors/filesystem.md", &["Options", "Success files"], &of_connector("filesystem"));
    check("connectors/delta.md", &["Delta Lake"], &of_connector("delta"));
    check("connectors/iceberg.md", &["Tables"], &of_connector("iceberg"));
    check("connectors/hbase.md", &["Options"], &of_connector("hbase-2.2"));
    check("connectors/flume.md", &["Reading", "Writing"], &of_connector("flume"));
    check("connectors/generators.md", &["datagen"], &after("fields.c.", of_connector("datagen")));
    check("connectors/generators.md", &["nexmark"], &of_connector("nexmark"));
    check("connectors/generators.md", &["socket"], &of_connector("socket"));
    let mut hive = of_connector("hive");
    hive.retain(|name, _| name.starts_with("streaming-source.") || name == "scan.parallelism");
    check("connectors/hive.md", &["Streams and schedules"], &hive);
    check("sql/joins.md", &["Lookups by key"], &DeclaredOptions::of(&[KEYED_OPTIONS]).0);
}

#[test]
fn formats() {
    let of = |format| DeclaredOptions::of(&[thalweg_formats::options::of(format)]).0;
    check("connectors/text-formats.md", &["CSV", "Files from spreadsheets"], &of(FileFormat::Csv));
    check("connectors/text-formats.md", &["JSON"], &of(FileFormat::Json));
    check("connectors/mapreduce.md", &["SequenceFiles"], &of(FileFormat::SequenceFile));
    check("connectors/formats.md", &["Parquet"], &of(FileFormat::Parquet));
    check("connectors/formats.md", &["Hive's text"], &of(FileFormat::HiveText));
    check("connectors/formats.md", &["ORC"], &of(FileFormat::Orc));
    check("connectors/formats.md", &["Avro"], &of(FileFormat::Avro));
    #[cfg(feature = "kafka")]
    {
        let kafka = thalweg_connectors::list().get("kafka").unwrap();
        let all = declared(kafka, &[("connector", "kafka"), ("format", "avro-confluent")]);
        check("connectors/formats.md", &["Confluent Avro"], &after("avro-confluent.", all));
    }
}

#[test]
fn models() {
    let connector = thalweg_adapters::connectors::INTERNAL.get(model::CONNECTOR).unwrap();
    let page = "libraries/machine-learning.md";
    check(page, &["Weights and versions"], &declared(connector, &[]));
    check(page, &["OpenAI"], &declared(connector, &[(model::PROVIDER, "openai")]));
}

#[cfg(feature = "kafka")]
#[test]
fn kafka() {
    check("connectors/kafka.md", &["Reading", "Writing"], &of_connector("kafka"));
}

#[cfg(feature = "jdbc")]
#[test]
fn jdbc() {
    check("connectors/jdbc.md", &["Options"], &of_connector("jdbc"));
    let mut cdc = of_connector("postgres-cdc");
    cdc.extend(of_connector("mysql-cdc"));
    check("connectors/cdc.md", &["Options"], &cdc);
}

#[cfg(feature = "elasticsearch")]
#[test]
fn elasticsearch() {
    check("connectors/elasticsearch.md", &["Options"], &of_connector("elasticsearch-6"));
}

#[cfg(feature = "mongodb")]
#[test]
fn mongodb() {
    check("connectors/mongodb.md", &["Options"], &of_connector("mongodb"));
}

fn of_connector(name: &str) -> Options {
    declared(thalweg_connectors::list().get(name).unwrap(), &[("connector", name)])
}

/// Returns the options of a table that has the `given` ones, and the column `c`.
fn declared(connector: &dyn Connector, given: &[(&str, &str)]) -> Options {
    let given: BTreeMap<String, String> =
        given.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    connector.options(TableOptions(&given), &["c".to_owned()]).0
}

/// Returns the options that start with `prefix`, by the rest of their names.
fn after(prefix: &str, all: Options) -> Options {
    all.into_iter()
        .filter_map(|(name, option)| Some((name.strip_prefix(prefix)?.to_owned(), option)))
        .collect()
}

/// Checks or regenerates the first table of three columns under each heading.
fn check(page: &str, headings: &[&str], all: &Options) {
    let path = in_package("../docs").join(page);
    for heading in headings {
        let text = fs::read_to_string(&path).unwrap();
        let section = text.find(&format!("# {heading}\n")).expect(heading);
        let start = section + text[section..].find(DELIMITER_ROW).expect(heading) + DELIMITER_ROW.len();
        let rows: String =
            text[start..].split_inclusive('\n').take_while(|line| line.starts_with('|')).collect();
        let mut current = String::new();
        for line in rows.split_inclusive('\n') {
            let names = line.split('|').nth(1).unwrap().trim();
            // A row such as `lookup.*` only links to another table.
            let updated = if names.ends_with(".*`") { line.to_owned() } else { row(names, all) };
            current.push_str(&updated);
        }
        for (name, option) in all {
            if needs_row(&text, name, option) {
                current.push_str(&row(&format!("`{name}`"), all));
            }
        }
        if env::var_os("THALWEG_UPDATE_DOCS").is_some() {
            fs::write(&path, [&text[..start], current.as_str(), &text[start + rows.len()..]].concat())
                .unwrap();
        } else {
            assert!(
                rows == current,
                "docs/{page} differs from the declarations: set THALWEG_UPDATE_DOCS=1 and run this test. \
                 They give:\n{current}"
            );
        }
    }
}

/// Returns whether a user can choose something with the option, and the page does not name it.
fn needs_row(page: &str, name: &str, option: &OptionSpec) -> bool {
    let family = name.split('.').next().unwrap();
    let is_named = page.contains(&format!("`{name}`")) || page.contains(&format!("| `{family}.*` |"));
    // The connectors' README and Kafka's own manual describe these.
    let is_elsewhere = ["connector", "properties"].contains(&family)
        || COMMON_OPTIONS.iter().any(|common| common.name == name);
    let has_no_choice = matches!(option.value_type, ValueType::Refused(_) | ValueType::OneOf([_]))
        || option.doc == NO_EFFECT
        || option.doc.contains(", set by the ");
    !(is_named || is_elsewhere || has_no_choice)
}

/// Returns the row for the options that are between backticks in `names`.
fn row(names: &str, all: &Options) -> String {
    let (defaults, meanings): (Vec<String>, Vec<String>) = names
        .split('`')
        .skip(1)
        .step_by(2)
        .map(|name| cells(all.get(name).unwrap_or_else(|| panic!("the option `{name}` is not declared"))))
        .unzip();
    format!("| {names} | {} | {} |\n", merged(&defaults, ", "), merged(&meanings, ". "))
        .replace("|  |", "| |")
}

fn merged(texts: &[String], separator: &str) -> String {
    if texts.iter().all(|text| *text == texts[0]) { texts[0].clone() } else { texts.join(separator) }
}

/// Returns an option's default and its meaning. Fails if the option refuses its default.
fn cells(option: &OptionSpec) -> (String, String) {
    let (meaning, default) = match option.doc.strip_suffix(". Required") {
        Some(meaning) => (meaning, "required"),
        None => option.doc.rsplit_once(". Default: ").unwrap_or((option.doc, "")),
    };
    let mut others: Vec<String> = Vec::new();
    if let ["", value, ""] = default.split('`').collect::<Vec<_>>()[..] {
        let given = BTreeMap::from([(option.name.to_owned(), value.to_owned())]);
        options::check("", &given, &[*option]).unwrap();
        // A linked section lists the values itself.
        if let ValueType::OneOf(words) = option.value_type
            && !meaning.contains("](")
        {
            others = words.iter().map(|word| format!("`{word}`")).collect();
        }
    }
    others.retain(|word| !option.doc.contains(word.as_str()));
    let choices = if others.is_empty() { String::new() } else { format!("Or {}. ", others.join(", ")) };
    (default.to_owned(), choices + meaning)
}
