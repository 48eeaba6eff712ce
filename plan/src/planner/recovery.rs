//! Matches a checkpoint's state to a job's operators by uid. Used to validate a restore and by
//! `EXPLAIN UPGRADE`.

use std::collections::BTreeSet;

use thalweg_graph::{
    JobGraph, Options, SqlError,
    checkpoint::Manifest,
    options::{self, MAX_PARALLELISM},
    sql_error::SqlErrorCode,
};

use crate::{
    error::PlanError,
    stream::{Head, StreamFragment},
};

/// The outcome of a restore for the state of one operator, source or sink.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fate {
    /// One of "kept" (restored), "rebuilt" (starts empty) or "dropped" (not claimed by the job).
    pub what: &'static str,
    pub uid: String,
    /// An explanation for the user.
    pub why: &'static str,
}

/// Returns the outcome for each uid that has state in the checkpoint or in the job, sorted by uid.
pub fn fates(graph: &JobGraph, manifest: &Manifest) -> Result<Vec<Fate>, SqlError> {
    let old = checkpoint_uids(manifest);
    let new = stateful_uids(graph, &old)?;
    let fate = |uid: &String| match (new.contains(uid), old.contains(uid)) {
        (true, true) => {
            Fate { what: "kept", uid: uid.clone(), why: "the checkpoint has state with this uid" }
        }
        (true, false) => Fate {
            what: "rebuilt",
            uid: uid.clone(),
            why: "the checkpoint has no state with this uid; it starts empty",
        },
        _ => Fate { what: "dropped", uid: uid.clone(), why: "the job has no operator with this uid" },
    };
    Ok(new.union(&old).map(fate).collect())
}

/// Rejects a checkpoint with a different number of key groups, or with unclaimed state unless the options
/// allow that.
pub fn check(graph: &JobGraph, manifest: &Manifest, given: &Options) -> Result<(), PlanError> {
    let groups = given.get(&MAX_PARALLELISM).unwrap_or_default();
    if groups != u32::from(manifest.key_groups) {
        return Err(incompatible(format!(
            "the checkpoint divides its keys into {} groups and the job into {groups}: set `{}` to {0}",
            manifest.key_groups, MAX_PARALLELISM.name
        )));
    }
    let ignore = given.get(&options::RECOVERY_IGNORE_UNCLAIMED).unwrap_or_default();
    let dropped = fates(graph, manifest)?.into_iter().find(|fate| fate.what == "dropped");
    match dropped {
        Some(fate) if !ignore => Err(incompatible(format!(
            "the checkpoint keeps the state of `{}`, which the job does not have: set `{}` to `true` to \
             discard that state, or see `EXPLAIN UPGRADE`",
            fate.uid,
            options::RECOVERY_IGNORE_UNCLAIMED.name
        ))),
        _ => Ok(()),
    }
}

fn incompatible(message: String) -> PlanError {
    PlanError::new(SqlErrorCode::Invalid, message)
}

/// Returns the uids of the job's sources and stateful operators. Sinks rarely have state, so they count only
/// if they are in `old`.
fn stateful_uids(graph: &JobGraph, old: &BTreeSet<String>) -> Result<BTreeSet<String>, SqlError> {
    let mut uids = BTreeSet::new();
    for vertex in &graph.vertices {
        let fragment = StreamFragment::decode(&vertex.fragment.plan)
            .map_err(|error| SqlError::new(SqlErrorCode::Internal, error.to_string()))?;
        match &fragment.head {
            Head::Source { uid, .. } | Head::Pair { uid, .. } => drop(uids.insert(uid.clone())),
            Head::Edges { .. } => {}
        }
        let operators = fragment.chain.iter().filter(|operator| operator.kind.has_state());
        uids.extend(operators.map(|operator| operator.uid.clone()));
        uids.extend(fragment.sink.filter(|uid| old.contains(uid)));
    }
    Ok(uids)
}

/// Returns the uids that have state in the checkpoint.
fn checkpoint_uids(manifest: &Manifest) -> BTreeSet<String> {
    let subtasks = manifest.subtasks.iter().map(|(_, subtask)| subtask);
    let operators =
        subtasks.clone().flat_map(|subtask| &subtask.operators).map(|operator| operator.uid.clone());
    let sinks = subtasks.clone().filter_map(|subtask| subtask.sink.as_ref()).map(|sink| sink.uid.clone());
    let sources = subtasks.filter_map(|subtask| subtask.source.as_ref()).map(|source| source.uid.clone());
    operators.chain(sources).chain(sinks).collect()
}
