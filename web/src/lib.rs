//! The web page: the ES modules, styles and SVG in the folder `page`, compiled into the binary as they are.
//! The JobManager serves them, and `scheduler::rest::dashboard` answers their calls.

#![forbid(unsafe_code)]

macro_rules! files {
    ($($path:literal,)+) => {
        &[$(($path, include_bytes!(concat!("../page/", $path)))),+]
    };
}

/// Each file's path in the folder `page`, and its content.
pub static FILES: &[(&str, &[u8])] = files![
    "icon.svg",
    "index.html",
    "lib/api.js",
    "lib/dom.js",
    "lib/format.js",
    "lib/live.js",
    "lib/route.js",
    "lib/sql.js",
    "main.js",
    "styles/base.css",
    "styles/figures.css",
    "styles/parts.css",
    "styles/sql.css",
    "ui/chart.js",
    "ui/dialog.js",
    "ui/graph.js",
    "ui/parts.js",
    "ui/table.js",
    "views/history.js",
    "views/job/actions.js",
    "views/job/charts.js",
    "views/job/details.js",
    "views/job/exceptions.js",
    "views/job/graph.js",
    "views/job/job.js",
    "views/job/vertices.js",
    "views/login.js",
    "views/overview.js",
    "views/schedules/actions.js",
    "views/schedules/grid.js",
    "views/schedules/schedule.js",
    "views/sql/catalog.js",
    "views/sql/chart.js",
    "views/sql/csv.js",
    "views/sql/editor.js",
    "views/sql/gateway.js",
    "views/sql/query.js",
    "views/sql/redeclare.js",
    "views/sql/results.js",
    "views/sql/sql.js",
    "views/workers.js",
];

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, env, fs, path::PathBuf};

    use super::*;

    #[test]
    fn every_file_of_the_page_is_listed() {
        let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("page");
        let (mut found, mut folders) = (BTreeSet::new(), vec![root.clone()]);
        while let Some(folder) = folders.pop() {
            for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                match path.is_dir() {
                    true => folders.push(path),
                    false => drop(found.insert(path)),
                }
            }
        }
        // Only `tsc` reads it.
        found.remove(&root.join("types.js"));
        assert_eq!(found, FILES.iter().map(|(path, _)| root.join(path)).collect());
    }

    #[test]
    fn the_page_is_under_300_kb_without_compression() {
        let bytes: usize = FILES.iter().map(|(_, content)| content.len()).sum();
        assert!(bytes < 300_000, "{bytes}");
    }
}
