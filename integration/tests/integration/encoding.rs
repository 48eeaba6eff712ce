//! Checks that `BUILD_ID` changes whenever one build might not understand another's plans or messages, and
//! the version of the program protocol whenever its types do.

use std::{collections::BTreeSet, fs, path::Path};

use datafusion::{DATAFUSION_VERSION, execution::SessionStateBuilder};
use thalweg_graph::{BUILD_ID, program_protocol};
use thalweg_integration::checkout;

/// The folders whose types travel between JobManagers and workers.
const FOLDERS: [&str; 4] = ["core", "sql", "connectors", "worker"];

/// Raise this for a change that neither a type nor a name shows, such as a new argument of a function.
const REVISION: u32 = 1;

/// Where the types of the program protocol are, each with a text that selects their definitions.
const PROGRAM_TYPES: &[(&str, &str)] = &[
    ("client/adapters/src/program_script.rs", ""),
    ("sql/plan/src/program/definition.rs", ""),
    ("user-code/functions/src/ipc.rs", ""),
    ("worker/src/program", ""),
    ("core/job-graph/src/failure.rs", "enumFailureKind{"),
    ("core/job-graph/src/function.rs", "enumKind{"),
    ("core/job-graph/src/function.rs", "structDescription{"),
    ("core/job-graph/src/function.rs", "structSignature{"),
    ("core/job-graph/src/options/mod.rs", "structOptions("),
    ("worker/src/state/chunk.rs", "structChunkId("),
    ("worker/src/watermark.rs", "structWatermark("),
];

/// What has been added to the JSON messages of functions for Python alone. A program never answers with
/// `has_close`, so it never gets `Close`.
const PYTHON_ONLY: [&str; 2] = ["Close,", "#[serde(default,skip_serializing)]pubhas_close:bool,"];

/// The fingerprint of each version of the program protocol. Those of released versions never change.
const PROGRAM_FINGERPRINTS: &[(u32, &str)] = &[(1, "22be77d0")];

/// Collects the definitions of the serialized types in a source tree, without comments and spacing.
fn serialized_types(path: &Path, found: &mut BTreeSet<String>) {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().for_each(|entry| serialized_types(&entry.unwrap().path(), found));
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return;
    }
    let source = fs::read_to_string(path).unwrap();
    let mut lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let is_serialized = |line: &str| line.contains("Serialize") || line.contains("Message");
    while lines.any(|line| line.starts_with("#[derive(") && is_serialized(line)) {
        let mut definition = String::new();
        for line in lines.by_ref() {
            definition.extend(line.split_whitespace());
            if line == "}" || line.ends_with(';') {
                break;
            }
        }
        found.insert(definition);
    }
}

#[test]
fn the_build_id_names_the_encoding() {
    let mut parts = BTreeSet::from([DATAFUSION_VERSION.to_owned(), REVISION.to_string()]);
    for name in FOLDERS {
        serialized_types(&checkout::root().join(name), &mut parts);
    }
    assert!(parts.iter().any(|part| part.starts_with("pubstructJobGraph{")));
    let mut session = SessionStateBuilder::new().build();
    thalweg_plan::functions::register(&mut session).unwrap();
    parts.extend(session.scalar_functions().keys().cloned());
    parts.extend(session.aggregate_functions().keys().cloned());
    parts.extend(session.window_functions().keys().cloned());

    let fingerprint = crc32fast::hash(Vec::from_iter(parts).join("\n").as_bytes());
    assert_eq!(
        BUILD_ID,
        format!("{}+encoding-{fingerprint:08x}", env!("CARGO_PKG_VERSION")),
        "update `BUILD_ID`, and list the last release's in `EARLIER_BUILD_IDS` if its plans still decode"
    );
}

#[test]
fn the_program_protocol_changes_only_with_its_version() {
    let mut parts = BTreeSet::new();
    for (path, wanted) in PROGRAM_TYPES {
        let mut found = BTreeSet::new();
        serialized_types(&checkout::root().join(path), &mut found);
        found.retain(|definition| definition.contains(wanted));
        assert!(!found.is_empty(), "`{path}` has no `{wanted}`");
        if path.ends_with("ipc.rs") {
            for part in PYTHON_ONLY {
                found = found.iter().map(|definition| definition.replace(part, "")).collect();
            }
        }
        parts.extend(found);
    }
    let fingerprint = format!("{:08x}", crc32fast::hash(Vec::from_iter(parts).join("\n").as_bytes()));
    assert_eq!(
        PROGRAM_FINGERPRINTS.last(),
        Some(&(program_protocol::VERSION, fingerprint.as_str())),
        "add a version, and keep the earlier ones working: see docs/internals/formats.md"
    );
}
