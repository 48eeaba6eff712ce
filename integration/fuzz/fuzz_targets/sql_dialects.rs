//! Fuzzes scripts in HiveQL and Spark SQL: splitting, variables, parsing and translation.
//!
//! An error must point into the script, and a translation must have the syntax of the default dialect.

#![no_main]

use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::{deep_stack, parser::parse_script};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_hiveql::{
    Dialect, Result, Settings,
    ast::{self, Set},
    catalog::{Catalog, Column, Function, Table},
    script::{Span, split},
    statement::Statement,
    types::Type,
};

const COLUMNS: [(&str, &str); 11] = [
    ("i", "INT"),
    ("s", "STRING"),
    ("d", "DECIMAL(38, 10)"),
    ("f", "DOUBLE"),
    ("b", "BOOLEAN"),
    ("c", "CHAR(3)"),
    ("ts", "TIMESTAMP(6)"),
    ("l", "ARRAY<INT>"),
    ("m", "MAP<STRING, DATE>"),
    ("r", "ROW<x BIGINT, y BYTES>"),
    ("p", "STRING"),
];

/// Has a Hive table of every name.
struct Tables;

impl Catalog for Tables {
    fn table(&self, name: &[String]) -> Result<Option<Table>, String> {
        Ok(Some(Table {
            name: name.to_vec(),
            columns: COLUMNS.map(|(name, sql)| Column::new(name, Type::from_sql(sql))).into(),
            partition_keys: vec!["p".to_owned()],
            options: [("connector".to_owned(), "hive".to_owned())].into(),
            ..Table::default()
        }))
    }

    fn function(&self, _: &[String], _: &[Type]) -> Result<Option<Function>, String> {
        Ok(None)
    }

    fn catalog_type(&self, _: &[String]) -> String {
        "hive".to_owned()
    }

    fn current_database(&self) -> String {
        "default".to_owned()
    }

    fn current_user(&self) -> Option<String> {
        None
    }
}

fn run(script: &str, span: Span, settings: &mut Settings) -> Result<()> {
    let statement = Statement::parse(&script[span.range], span.position, settings)?;
    drop((statement.tables(), statement.functions()));
    match &statement.ast {
        ast::Statement::Set(Set::Assign { key, value }) => settings.set(key, value)?,
        ast::Statement::Set(Set::Reset(keys)) => settings.reset(keys),
        _ => {}
    }
    let translation = statement.translate(&Tables)?;
    for sql in translation.declarations.iter().chain(&translation.sql) {
        if let Err(refused) = parse_script(sql) {
            assert_ne!(refused.code, SqlErrorCode::Syntax, "{}:\n{sql}", refused.message);
        }
    }
    Ok(())
}

fn check(script: &str, dialect: Dialect) {
    let mut settings = Settings::new(dialect);
    for span in split(script, dialect) {
        let last_line = span.next_position.line;
        if let Err(refused) = run(script, span, &mut settings) {
            assert!(!refused.message.is_empty() && refused.position.line <= last_line, "{refused:?}");
        }
    }
}

fuzz_target!(|script: &str| deep_stack::call(|| {
    check(script, Dialect::Hive);
    check(script, Dialect::Spark);
}));
