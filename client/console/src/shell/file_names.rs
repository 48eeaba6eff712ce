//! Completes a local path that stands in place of a table.

use std::fs;

/// Returns the paths that begin with `typed`. A directory ends with `/`, and a file with the closing quote.
/// Hidden names appear only once their first character is typed.
pub fn candidates(typed: &str) -> Vec<String> {
    let (directory, prefix) = typed.split_at(typed.rfind('/').map_or(0, |slash| slash + 1));
    let Ok(entries) = fs::read_dir(if directory.is_empty() { "." } else { directory }) else {
        return Vec::new();
    };
    let candidate = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        let is_wanted = name.starts_with(prefix) && (!prefix.is_empty() || !name.starts_with(['.', '_']));
        is_wanted.then(|| {
            let path = format!("{directory}{name}").replace('\'', "''");
            path + if entry.path().is_dir() { "/" } else { "'" }
        })
    };
    let mut paths: Vec<String> = entries.flatten().filter_map(candidate).collect();
    paths.sort();
    paths
}
