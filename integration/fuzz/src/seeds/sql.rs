//! Seed inputs for the SQL targets: the example and benchmark scripts, and every statement of the SQL tests.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::Inputs;

/// Returns the inputs for `sql_scripts` and for `sql_tables` (the text after each `CREATE TABLE`).
pub fn seeds() -> io::Result<(Inputs, Inputs)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for folder in ["../sql", "../nexmark", "../../examples"] {
        find(&root.join(folder), &mut files)?;
    }
    files.sort();
    let mut statements = Vec::new();
    for file in files {
        read(&file, &mut statements)?;
    }
    let table =
        |statement: &String| statement.strip_prefix("CREATE TABLE ").map(|rest| rest.as_bytes().to_vec());
    let tables = statements.iter().filter_map(table).collect();
    Ok((statements.into_iter().map(String::into_bytes).collect(), tables))
}

fn find(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        match path.extension().and_then(|extension| extension.to_str()) {
            None if path.is_dir() => find(&path, files)?,
            Some("slt" | "sql") => files.push(path),
            _ => {}
        }
    }
    Ok(())
}

/// Adds a `.sql` file as a whole, or the SQL of each `statement` and `query` record of an `.slt` file.
fn read(file: &Path, statements: &mut Vec<String>) -> io::Result<()> {
    let text = fs::read_to_string(file)?;
    if file.extension().is_some_and(|extension| extension == "sql") {
        statements.push(text);
        return Ok(());
    }
    let blocks = text.split("\n\n").filter_map(|block| {
        let mut lines = block.lines().skip_while(|line| line.is_empty() || line.starts_with('#'));
        let head = lines.next()?;
        let is_sql = head.starts_with("statement") || head.starts_with("query");
        is_sql.then(|| lines.take_while(|line| *line != "----").collect::<Vec<_>>().join("\n"))
    });
    statements.extend(blocks);
    Ok(())
}
