//! Writes a client's names and values into SQL, so that they stay text.

use thalweg_graph::table::TablePath;

pub fn name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub fn path(path: &TablePath) -> String {
    [&path.catalog, &path.database, &path.table].map(|part| name(part)).join(".")
}

pub fn string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
