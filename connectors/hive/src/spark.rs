//! Spark's own tables (`CREATE TABLE .. USING`), which Spark describes in the properties `spark.sql.sources.*`.
//! Their storage descriptors may be placeholders.

use datafusion::sql::sqlparser::{
    dialect::BigQueryDialect,
    tokenizer::{Token, Tokenizer},
};
use serde_json::Value;
use thalweg_formats::FileFormat;
use thalweg_metastore::Table;
use thalweg_plan::sql_type::{RowField, SqlType};

use crate::{
    error::Reason,
    options::{Options, owned},
    storage::FileEncoding,
    types::{self, nullable},
};

pub const SCHEMA: &str = "spark.sql.sources.schema";

/// Options of Spark's JSON source that change nothing about reading. All others may.
const NEUTRAL_OPTIONS: [&str; 3] = ["path", "serialization.format", "compression"];

/// Returns the name of the data source in lower case, unless the table is one of Hive's.
pub fn provider(table: &Table) -> Option<String> {
    let provider = table.parameters.get("spark.sql.sources.provider")?.to_lowercase();
    (provider != "hive").then_some(provider)
}

/// Returns the table's directory. The storage descriptor has a placeholder if Hive cannot read the table.
pub fn location(table: &Table) -> &str {
    table.storage.serde.parameters.get("path").unwrap_or(&table.storage.location)
}

/// Returns the encoding of the files of a data source, if they can be read.
pub fn encoding(table: &Table, provider: &str) -> Result<FileEncoding, Reason> {
    let advice = "copy the table to Parquet or ORC in Spark";
    let is_listed =
        table.parameters.get("spark.sql.partitionProvider").is_some_and(|lister| lister == "catalog");
    if !is_listed && !partition_keys(table).is_empty() {
        return Err("the metastore does not have its partitions; run `MSCK REPAIR TABLE` in Spark".to_owned());
    }
    let mut given = table.storage.serde.parameters.keys();
    let (format, options) = match provider {
        "parquet" => (FileFormat::Parquet, Options::new()),
        "orc" => (FileFormat::Orc, Options::new()),
        "avro" if !given.any(|name| name.eq_ignore_ascii_case("avroSchema")) => {
            (FileFormat::Avro, Options::new())
        }
        "json" => match given.find(|name| !NEUTRAL_OPTIONS.contains(&name.as_str())) {
            None => (FileFormat::Json, owned([("json.timestamp-format.standard", "ISO-8601")])),
            Some(name) => return Err(format!("Spark's option `{name}` is not supported; {advice}")),
        },
        _ => {
            return Err(format!(
                "Spark's data source `{provider}` is not supported as it is set up; {advice}"
            ));
        }
    };
    Ok(FileEncoding { format, options })
}

/// Returns the partition columns, in the case that their directories have.
pub fn partition_keys(table: &Table) -> Vec<String> {
    numbered(table, &format!("{SCHEMA}.partCol"))
}

pub fn is_bucketed(table: &Table) -> bool {
    table.parameters.contains_key(&format!("{SCHEMA}.numBuckets"))
}

/// Returns whether a column stores timestamps as they are, where Hive's convention would shift them.
pub fn has_local_timestamps(table: &Table) -> bool {
    schema_text(table).contains("\"timestamp_ntz\"")
}

/// Returns the columns in which all timestamps are `timestamp_ntz`, in lower case.
pub fn ntz_columns(table: &Table) -> Vec<String> {
    let all = columns(table, |_| SqlType::TimestampLtz(6)).unwrap_or_default();
    let is_ntz = |sql_type: &str| sql_type.contains("TIMESTAMP(") && !sql_type.contains("TIMESTAMP_LTZ(");
    all.iter()
        .filter(|(_, sql_type, _)| is_ntz(&sql_type.to_string()))
        .map(|(name, ..)| name.to_lowercase())
        .collect()
}

/// Returns the database in which a view of Spark looks for unqualified tables.
pub fn view_database(view: &Table) -> Option<String> {
    let namespace = numbered(view, "view.catalogAndNamespace.part").into_iter().nth(1);
    namespace.or_else(|| view.parameters.get("view.default.database").cloned())
}

/// Returns the query of a view. Spark stores `*` unexpanded and finds the view's columns by the names that they had,
/// so such a query is wrapped to select those names. Its tables may have other columns by now, or another order.
/// Without a record of those names, they are the view's own.
pub fn view_query(view: &Table, text: &str) -> String {
    let mut names = numbered(view, "view.query.out.col");
    if names.is_empty() {
        names.extend(
            view.storage.columns.iter().chain(&view.partition_keys).map(|column| column.name.clone()),
        );
    }
    if names.is_empty() || !selects_all(text) {
        return text.to_owned();
    }
    let names = Vec::from_iter(names.iter().map(|name| format!("`{}`", name.replace('`', "``"))));
    // The text may end in a comment.
    format!("SELECT {} FROM (\n{text}\n) AS stored_view", names.join(", "))
}

/// Returns the comment in which the translator finds the options of a view, or nothing if the view has none.
pub fn view_options(view: &Table) -> String {
    // No option that changes answers has other characters, which could end the comment.
    let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "._/+-:".contains(c));
    let mut options = Vec::new();
    for (name, value) in &view.parameters {
        if let Some(key) = name.strip_prefix("view.sqlConfig.spark.sql.")
            && is_plain(key)
            && is_plain(value.trim())
        {
            options.push(format!("spark.sql.{key}={}", value.trim()));
        }
    }
    let is_of_spark_4 =
        view.parameters.get("spark.sql.create.version").is_some_and(|version| version.starts_with("4."));
    if is_of_spark_4 && !view.parameters.contains_key("view.sqlConfig.spark.sql.ansi.enabled") {
        options.push("spark.sql.ansi.enabled=true".to_owned());
    }
    if options.is_empty() { String::new() } else { format!("\n-- view.sqlConfig: {}", options.join(" ")) }
}

/// Returns whether a select list outside the subqueries has `*`, or the query is `TABLE t`.
fn selects_all(query: &str) -> bool {
    // This dialect has Spark's quotes and escapes. The translator reports text that cannot be read.
    let mut tokens = Tokenizer::new(&BigQueryDialect, query).tokenize().unwrap_or_default();
    tokens.retain(|token| !matches!(token, Token::Whitespace(_)));
    let mut depth = 0;
    let mut previous = String::new();
    for token in tokens.iter().skip_while(|token| **token == Token::LParen) {
        let text = token.to_string().to_uppercase();
        match (previous.as_str(), text.as_str()) {
            (_, "(") => depth += 1,
            (_, ")") => depth -= 1,
            ("SELECT" | "DISTINCT" | "ALL" | "," | ".", "*") | ("", "TABLE") if depth <= 0 => return true,
            _ => {}
        }
        previous = text;
    }
    false
}

/// Returns all columns with their comments. `timestamp` gives the type of Spark's `timestamp` in a named column.
pub fn columns(
    table: &Table,
    timestamp: impl Fn(&str) -> SqlType,
) -> Result<Vec<(String, SqlType, String)>, Reason> {
    let schema: Value = serde_json::from_str(&schema_text(table)).unwrap_or_default();
    let fields =
        schema["fields"].as_array().ok_or_else(|| format!("its property `{SCHEMA}` is not a schema"))?;
    let column = |field: &Value| {
        let name = field["name"].as_str().unwrap_or_default();
        // Spark stores `char(n)` as `string`, and the declared type beside it.
        let declared = field["metadata"].get("__CHAR_VARCHAR_TYPE_STRING");
        let sql_type = parse(declared.unwrap_or(&field["type"]), &timestamp(name)).ok_or_else(|| {
            format!(
                "column `{name}` has the unsupported type {}; copy the other columns in Spark",
                field["type"]
            )
        })?;
        // Spark gives the default to rows that were written before the column was added.
        if field["metadata"].get("EXISTS_DEFAULT").is_some_and(|default| default != "NULL") {
            return Err(format!(
                "column `{name}` has a default value, which is not supported; copy the table in Spark"
            ));
        }
        Ok((name.to_owned(), sql_type, field["metadata"]["comment"].as_str().unwrap_or_default().to_owned()))
    };
    fields.iter().map(column).collect()
}

/// Spark cuts a long schema into parts.
pub fn schema_text(table: &Table) -> String {
    table
        .parameters
        .get(SCHEMA)
        .cloned()
        .unwrap_or_else(|| numbered(table, &format!("{SCHEMA}.part")).concat())
}

/// Returns the properties `PREFIX.0`, `PREFIX.1` and so on.
fn numbered(table: &Table, prefix: &str) -> Vec<String> {
    (0_usize..).map_while(|index| table.parameters.get(&format!("{prefix}.{index}")).cloned()).collect()
}

/// The JSON parser limits the depth.
fn parse(json: &Value, timestamp: &SqlType) -> Option<SqlType> {
    let element = |json: &Value| parse(json, timestamp).map(nullable);
    match json.as_str().or(json["type"].as_str())? {
        "byte" => Some(SqlType::TinyInt),
        "short" => Some(SqlType::SmallInt),
        "long" => Some(SqlType::BigInt),
        "array" => Some(SqlType::Array(Box::new(element(&json["elementType"])?))),
        "map" => {
            Some(SqlType::Map(Box::new(element(&json["keyType"])?), Box::new(element(&json["valueType"])?)))
        }
        "struct" => {
            let field = |field: &Value| {
                Some(RowField { name: field["name"].as_str()?.to_owned(), element: element(&field["type"])? })
            };
            json["fields"].as_array()?.iter().map(field).collect::<Option<_>>().map(SqlType::Row)
        }
        name => types::parse(name, timestamp),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(parts: &[&str]) -> Table {
        let parts = parts
            .iter()
            .enumerate()
            .map(|(index, part)| (format!("{SCHEMA}.part.{index}"), (*part).to_owned()));
        Table { parameters: parts.collect(), ..Table::default() }
    }

    #[test]
    fn an_instant_is_no_ntz_column() {
        let schema = r#"{"fields":[{"name":"a","type":"timestamp"},{"name":"B","type":"timestamp_ntz"}]}"#;
        assert_eq!(ntz_columns(&table(&[schema])), ["b"]);
    }

    #[test]
    fn a_schema_is_joined_from_its_parts() {
        let table = table(&[
            r#"{"type":"struct","fields":[{"name":"At","type":{"type":"map","keyType":"lo"#,
            r#"ng","valueType":{"type":"array","elementType":"timestamp"}},"metadata":{"comment":"c"}}]}"#,
        ]);
        let expected = ("At".to_owned(), "MAP<BIGINT, ARRAY<TIMESTAMP(6)>>".parse().unwrap(), "c".to_owned());
        assert_eq!(columns(&table, |_| types::TIMESTAMP), Ok(vec![expected]));
    }

    #[test]
    fn a_bad_schema_is_refused() {
        for (schema, reason) in [
            ("{", "is not a schema"),
            (r#"{"fields":[{"name":"v","type":"variant"}]}"#, "column `v`"),
            (r#"{"fields":[{"name":"v","type":"long","metadata":{"EXISTS_DEFAULT":"1"}}]}"#, "default value"),
        ] {
            assert!(columns(&table(&[schema]), |_| types::TIMESTAMP).unwrap_err().contains(reason));
        }
    }
}
