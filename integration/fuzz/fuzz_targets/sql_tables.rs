//! Fuzzes `CREATE TABLE`. The input is the text after these two words.
//!
//! `SHOW CREATE TABLE` must print a statement that creates the same table.

#![no_main]

use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::{
    catalog::{Catalogs, show_create_table},
    deep_stack,
    parser::{Command, Source, command::CreateTable, parse},
};

/// Parses a self-contained `CREATE TABLE`, that is, one without `LIKE` or `AS`.
fn declared(statement: &str) -> Option<CreateTable> {
    match parse(Source::new(statement)) {
        Ok(Command::CreateTable(create)) if create.like.is_none() && create.query.is_none() => Some(*create),
        _ => None,
    }
}

fn check(statement: &str) {
    let Some(create) = declared(statement) else { return };
    let Ok(path) = Catalogs::default().resolve(&create.name) else { return };
    let printed = show_create_table(&path, &create.table, create.temporary);
    let again = declared(&printed).unwrap_or_else(|| panic!("this cannot be read:\n{printed}"));
    // Compare the printed forms, which spell out what a primary key implies for its columns.
    assert_eq!(show_create_table(&path, &again.table, create.temporary), printed);
    assert_eq!(again.name.parts, [path.catalog, path.database, path.table]);
}

fuzz_target!(|input: &str| {
    deep_stack::call(|| check(&format!("CREATE TABLE {input}")));
});
