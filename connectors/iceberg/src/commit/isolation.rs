//! The isolation levels of `DELETE`, `UPDATE` and `MERGE`, which decide whether rows that others have added
//! during the job are a conflict.

use datafusion::logical_expr::Expr;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
};
use thalweg_graph::table::TableDescriptor;

use crate::{
    manifest::entry::ManifestEntry,
    pin::{HiddenOption, PinnedSnapshot},
    scan::{Predicate, ResolvedColumns},
    table::Table,
};

/// The rows of its target that a statement has read.
#[derive(Serialize, Deserialize)]
pub struct ReadRows {
    /// `delete`, `update` or `merge`, as in the names of the table's properties.
    statement: String,
    predicate: Predicate,
}

impl HiddenOption for ReadRows {
    const NAME: &'static str = "$read-rows";
}

impl ReadRows {
    /// Describes a scan of `descriptor` with these filters.
    pub fn new(
        table: &Table,
        descriptor: &TableDescriptor,
        statement: &str,
        filters: &[Expr],
    ) -> Result<Self> {
        let schema = PinnedSnapshot::select(table, descriptor, None)?.schema(table)?;
        let columns = ResolvedColumns::resolve(table, schema, descriptor)?;
        Ok(Self { statement: statement.to_owned(), predicate: Predicate::of_filters(filters, &columns) })
    }
}

/// Checks the data files that others have `added`. `has_unmatched_rows` is set if a `MERGE` has inserted rows.
pub fn check(
    table: &Table,
    descriptor: &TableDescriptor,
    added: &[&ManifestEntry],
    has_unmatched_rows: bool,
) -> Result<()> {
    let ReadRows { statement, predicate } = match ReadRows::of(descriptor)? {
        Some(read) => read,
        // An earlier release has planned the job.
        None if has_unmatched_rows => {
            ReadRows { statement: "merge".to_owned(), predicate: Predicate::And(Vec::new()) }
        }
        None => return Ok(()),
    };
    let metadata = table.metadata();
    let property = format!("write.{statement}.isolation-level");
    let level = metadata.property::<String>(&property);
    if level.as_deref() == Some("snapshot") {
        return Ok(());
    }
    let what = format!("added rows that the {} might have matched", statement.to_uppercase());
    for ManifestEntry { file, snapshot_id, .. } in added.iter().copied() {
        let on_partitions = predicate.on_partitions(&metadata.spec(file.spec_id)?);
        if !on_partitions.may_match_partition(&file.partition) || !predicate.may_match_file(&file.metrics) {
            continue;
        }
        if has_unmatched_rows || level.is_some() {
            let advice =
                format!("; with the table property `{property}` = `snapshot`, new rows are no conflict");
            return Err(conflict(table, &what, &advice));
        }
        // An append gives the same rows as if it had followed the statement.
        if metadata.snapshot(*snapshot_id).is_none_or(|snapshot| snapshot.operation() != "append") {
            LossPolicy::of(descriptor).possible(format!(
                "another commit has {what}; to fail in that case, set the table property `{property}` to \
                 `serializable`"
            ));
            break;
        }
    }
    Ok(())
}

/// Returns the error for a statement that another commit has interfered with.
pub fn conflict(table: &Table, what: &str, advice: &str) -> Error {
    Error::Invalid(format!(
        "another commit to `{}` has {what} while the job ran; nothing was changed, so run the statement again{advice}",
        table.name
    ))
}
