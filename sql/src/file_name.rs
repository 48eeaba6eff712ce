//! Recognizes a file's path where a table's name belongs. A query reads such files without a declaration.

/// The formats that a file name or a function such as `read_csv` may name.
const FORMATS: &[&str] = &["csv", "json", "parquet", "orc", "avro"];
/// Other extensions that make a name a path.
const EXTENSIONS: &[&str] =
    &["tsv", "tab", "psv", "txt", "dat", "log", "jsonl", "ndjson", "parq", "pq", "gz", "zip", "xlsx"];

/// Returns whether a name that no table has means files.
pub fn is_path(name: &str) -> bool {
    let is_known =
        |extension| FORMATS.iter().chain(EXTENSIONS).any(|known| known.eq_ignore_ascii_case(extension));
    name.contains(['/', '*']) || name.split('.').skip(1).any(is_known)
}

/// Returns a string that stands for files in a form that [`is_path`] accepts.
pub fn as_path(text: &str) -> String {
    if is_path(text) || text.trim().is_empty() { text.to_owned() } else { format!("./{text}") }
}

/// Returns the name by which a query refers to a path without an alias: `orders` for `data/orders.csv.gz`.
pub fn stem(path: &str) -> Option<&str> {
    let name = path.trim_end_matches('/').rsplit('/').next()?.split('.').next()?;
    (!name.is_empty() && !name.contains(['*', '?', '[', '{'])).then_some(name)
}

/// Returns what to do if `name` looks like a path, but is used where files cannot be read.
pub fn advice(name: &str) -> Option<String> {
    let format = name.split('.').skip(1).find_map(known_format);
    (format.is_some() || name.contains('/')).then(|| {
        let literal = name.replace('\'', "''");
        format!(
            "`{name}` is a path. A query reads it in single quotes: SELECT * FROM '{literal}'. For anything \
             else, declare a table: CREATE TABLE t (...) WITH ('connector' = 'filesystem', 'path' = '{literal}', \
             'format' = '{}')",
            format.unwrap_or("<format>")
        )
    })
}

/// Returns what to do if `function` is one that reads files in other engines.
pub fn function_advice(function: &str) -> Option<String> {
    let lower = function.to_lowercase();
    let format = lower.strip_prefix("read_")?.split('_').find_map(known_format)?;
    Some(format!(
        "there is no table function `{function}`: write the path in its place, as in SELECT * FROM \
         'data/*.{format}'"
    ))
}

fn known_format(word: &str) -> Option<&'static str> {
    FORMATS.iter().copied().find(|format| format.eq_ignore_ascii_case(word))
}
