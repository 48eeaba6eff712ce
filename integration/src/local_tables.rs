//! Declares tables on the local disk, and lists their files.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Returns the DDL of a table in a subdirectory of its name. Without `columns`, they are inferred.
pub fn create(table: &str, columns: &str, folder: &Path, format: &str) -> String {
    let columns = if columns.is_empty() { String::new() } else { format!("({columns}) ") };
    let path = folder.join(table);
    let path = path.display();
    format!(
        "CREATE TABLE {table} {columns}WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = '{format}')"
    )
}

/// Returns the files at any depth of a directory, which need not exist.
pub fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.unwrap().path();
        match path.is_dir() {
            true => found.extend(files(&path)),
            false => found.push(path),
        }
    }
    found
}
