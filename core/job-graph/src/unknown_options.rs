//! Warnings about the names of options that have no effect.

use crate::options::{HIVECONF, HIVEVAR, KNOWN, is_harmless, is_object_store, nearest};

/// Prefixes of Flink's option names. An unknown option with such a prefix is reported as having no effect,
/// not as a typo.
const FLINK_PREFIXES: [&str; 45] = [
    "akka",
    "blob",
    "classloader",
    "client",
    "cluster",
    "compiler",
    "containerized",
    "env",
    "execution",
    "external-resource",
    "external-resources",
    "flink",
    "fs",
    "heartbeat",
    "high-availability",
    "historyserver",
    "io",
    "jmx",
    "job-event",
    "jobmanager",
    "jobstore",
    "kubernetes",
    "metrics",
    "mesos",
    "parallelism",
    "pekko",
    "pipeline",
    "plugin",
    "process",
    "python",
    "query",
    "queryable-state",
    "resourcemanager",
    "rest",
    "restart-strategy",
    "security",
    "slot",
    "slotmanager",
    "sql-client",
    "sql-gateway",
    "state",
    "table",
    "taskmanager",
    "web",
    "yarn",
];

/// Returns warnings for the names that are unknown, with the closest known name if there is one.
pub fn warnings<'a>(names: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut without_effect = Vec::new();
    for name in names {
        if KNOWN.iter().any(|known| known.name == name) || is_open_ended(name) || is_harmless(name) {
            continue;
        }
        match nearest(name) {
            Some(near) => warnings.push(format!("unknown option `{name}`; did you mean `{near}`?")),
            None if is_flink_option(name) => without_effect.push(format!("`{name}`")),
            None => warnings.push(format!("unknown option `{name}`")),
        }
    }
    if !without_effect.is_empty() {
        warnings.push(format!("options without effect here: {}", without_effect.join(", ")));
    }
    warnings
}

/// Returns whether an option belongs to a family in which the user chooses part of the name.
fn is_open_ended(name: &str) -> bool {
    const FAMILIES: [(&str, &str); 10] = [
        ("$internal.", ""),
        (HIVEVAR, ""),
        (HIVECONF, ""),
        (crate::parameters::PREFIX, ""),
        ("flink.hadoop.", ""),
        ("flink.yarn.", ""),
        ("containerized.master.env.", ""),
        ("containerized.taskmanager.env.", ""),
        ("external-resource.", ".amount"),
        ("external-resource.", ".yarn.config-key"),
    ];
    is_object_store(name)
        || FAMILIES.iter().any(|(prefix, suffix)| name.starts_with(prefix) && name.ends_with(suffix))
}

fn is_flink_option(name: &str) -> bool {
    name.split('.').next().is_some_and(|family| FLINK_PREFIXES.contains(&family))
}
