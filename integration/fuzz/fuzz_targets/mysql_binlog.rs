//! Fuzzes the values, statements and GTIDs in MySQL's binlog. The events around them are `mysql_common`'s.
//!
//! An input is read as text, and as the number of a column, two bytes of its metadata, and a value.

#![no_main]

// The included files import from these crates what `mysql_common`, `sqlparser` and the library also have.
extern crate self as datafusion;
extern crate self as mysql_async;
extern crate thalweg_fuzz as thalweg_plan;

use std::{panic, sync::Arc};

use arrow::datatypes::{DataType, Field};
use futures::executor::block_on;
use libfuzzer_sys::fuzz_target;
use mysql_common::{Value, binlog, constants as consts, io::ParseBuf};
use thalweg_fuzz::seeds::logs::MYSQL_COLUMNS;

use crate::{
    driver::change_log::ColumnDefinition,
    mysql::{
        client::Client,
        decode::decoder,
        gtids::GtidSet,
        logged_statement::LoggedStatement,
        logged_values::{self, ValueConverter},
        stated_type,
        types::Type,
        url::ZeroDates,
    },
    schema::{Column, Mapped, TableName},
};

mod sql {
    pub use sqlparser;
}
#[path = "../../../connectors/jdbc/src/schema.rs"]
mod schema;
#[path = "../../../connectors/jdbc/src/mysql"]
mod mysql {
    pub mod decode;
    pub mod gtids;
    mod json_text;
    mod literal;
    pub mod logged_statement;
    pub mod logged_values;
    pub mod stated_type;
    pub mod types;

    // The real modules need the client library.
    pub mod client {
        pub struct Client;
        impl Client {
            /// Answers the query for the characters of `latin1`.
            pub async fn query(&mut self, _: &str) -> Result<Vec<Vec<Option<String>>>, String> {
                Ok(vec![vec![Some((0..=255_u8).map(char::from).collect())]])
            }
        }
    }
    mod error {
        pub use std::convert::identity as permanent;
    }
    pub mod url {
        #[derive(Clone, Copy)]
        pub enum ZeroDates {
            Fail,
            Null,
            NullByDefault,
            Round,
        }
    }
}
mod driver {
    pub type DriverResult<T> = Result<T, String>;
    pub mod change_log {
        pub const REPLACED: &str = "replaced";
        pub const TRUNCATED: &str = "truncated";
        pub fn converted(column: &str) -> String {
            column.to_owned()
        }
        #[derive(Clone, Default)]
        pub struct ColumnDefinition {
            pub name: String,
            pub type_name: String,
            pub collation: Option<String>,
            pub is_nullable: bool,
            pub is_auto_increment: bool,
        }
    }
}

fn definition(name: &str, type_name: &str) -> ColumnDefinition {
    let collation = Some("latin1_bin".to_owned());
    ColumnDefinition { name: name.into(), type_name: type_name.into(), collation, ..Default::default() }
}

/// Reads a value as its inferred type and as text.
fn check_value(input: &[u8]) {
    let Some(([position, metadata @ ..], row)) = input.split_first_chunk::<3>() else { return };
    let Some(&(type_name, kind, _)) = MYSQL_COLUMNS.get(usize::from(*position)) else { return };
    let column = Column { type_name: type_name.to_owned(), ..Column::default() };
    let metadata = &metadata[..if kind == consts::ColumnType::MYSQL_TYPE_TIME2 { 1 } else { 2 }];
    for declared in [Type::of(&column).inferred().to_arrow(), DataType::Utf8View] {
        let converter = block_on(ValueConverter::new(&mut Client, &definition("a", type_name), &declared));
        let Ok(converter) = converter else { continue };
        let value = logged_values::read(&mut ParseBuf(row), kind, metadata, converter.is_unsigned);
        let Some(value) = value.ok().and_then(|value| converter.convert(value, row.len())) else { return };
        if let ("json", Value::Bytes(text)) = (type_name, &value) {
            serde_json::from_slice::<serde::de::IgnoredAny>(text).expect("the text is JSON");
        }
        let field = Arc::new(Field::new("a", declared.clone(), true));
        let mapped = Mapped { field, column: column.clone(), sql: String::new() };
        let mut decoder = decoder(&mapped, true, ZeroDates::Fail, 1).expect("the type can be read");
        match decoder.push(&value) {
            Ok(_) => decoder.finish().to_data().validate_full().expect("a decoded array is valid"),
            Err(why) => drop(why.explain(&value, &declared)),
        }
    }
}

/// Applies a statement to `shop.t`. The column that is read must stay, unless the statement is refused.
fn check_statement(sql: &str) {
    let mut statement = LoggedStatement::new(sql, "shop", true);
    statement.is_strict = sql.len().is_multiple_of(2);
    let table = TableName { schema: Some("shop".to_owned()), name: "t".to_owned() };
    let mut columns = ["a", "b", "c"].map(|name| definition(name, "int")).to_vec();
    let read = Column { name: "a".to_owned(), ..Column::default() };
    let mut stated = Vec::new();
    drop((statement.created(), statement.alters(&table)));
    if statement.apply(&table, &mut columns, &[&read], &mut stated).is_ok() {
        assert!(columns.iter().any(|column| column.name.eq_ignore_ascii_case("a")));
    }
    for (_, type_name) in stated {
        stated_type::replaces(&type_name, "enum('a')");
    }
}

// The decoder catches the panics of `mysql_common`, on which libFuzzer's hook would abort.
fuzz_target!(init: panic::set_hook(Box::new(|_| {})), |input: &[u8]| {
    check_value(input);
    let text = String::from_utf8_lossy(input);
    check_statement(&text);
    for is_mariadb in [false, true] {
        if let Some(set) = GtidSet::parse(&text, is_mariadb) {
            assert_eq!(GtidSet::parse(&set.to_string(), is_mariadb), Some(set));
        }
    }
});
