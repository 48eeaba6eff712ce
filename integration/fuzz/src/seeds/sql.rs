//! Seed inputs for the SQL targets: the example and benchmark scripts, and every statement of the SQL tests.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::Inputs;

/// Returns the inputs for `sql_scripts` and for `sql_tables` (the text after each `CREATE TABLE`).
pub fn seeds() -> io::Result<(Inputs, Inputs)> {
    let statements = statements(&["../sql", "../nexmark", "../../examples"])?;
    let table =
        |statement: &String| statement.strip_prefix("CREATE TABLE ").map(|rest| rest.as_bytes().to_vec());
    let tables = statements.iter().filter_map(table).collect();
    Ok((statements.into_iter().map(String::into_bytes).collect(), tables))
}

/// Returns the inputs for `sql_dialects`. Those written here read the columns of that target's table.
pub fn dialect_seeds() -> io::Result<Inputs> {
    let own = [
        "SET hivevar:a=i + 1; SET b=${a}; SELECT ${a}, '${hiveconf:b}' FROM t; RESET b;\n!echo x\n",
        "SELECT l[i], m['k'], r.x, CAST(ts AS DATE), d / f, c || s, CASE WHEN b THEN 1 END FROM t SORT BY 1",
        "SELECT s, sum(d), grouping(s) FROM t LATERAL VIEW OUTER explode(l) v AS x GROUP BY s WITH ROLLUP",
        "SELECT * FROM (SELECT i, s, d FROM t) PIVOT (max(d) FOR s IN ('a' a, 'b'))",
        "WITH w AS (SELECT * FROM t) SELECT lag(w.f) OVER (ORDER BY i) FROM w LEFT SEMI JOIN t u USING (i)",
        "FROM t INSERT OVERWRITE TABLE u PARTITION (p = 'a') SELECT i, s, d, f, b, c, ts, l, m, r",
        "INSERT OVERWRITE DIRECTORY '/d' ROW FORMAT DELIMITED FIELDS TERMINATED BY ',' SELECT l, r FROM t",
        "MERGE INTO t USING u ON t.i = u.i WHEN MATCHED THEN UPDATE SET s = u.s; DELETE FROM t WHERE b",
        "ALTER TABLE t ADD PARTITION (p = 'a') LOCATION '/p'; ALTER TABLE t CHANGE i j BIGINT AFTER s",
    ];
    let statements = statements(&["../sql/hiveql"])?.into_iter().chain(own.map(String::from));
    Ok(statements.map(String::into_bytes).collect())
}

fn statements(folders: &[&str]) -> io::Result<Vec<String>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = Vec::new();
    for folder in folders {
        find(&root.join(folder), &mut files)?;
    }
    files.sort();
    let mut statements = Vec::new();
    for file in files {
        read(&file, &mut statements)?;
    }
    Ok(statements)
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
