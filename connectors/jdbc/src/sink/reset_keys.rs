//! PostgreSQL's queries for the foreign keys that an overwrite sets to NULL or to their default. None evaluates a
//! default, which may be volatile.

use super::{constraints::ForeignKey, staging::Staged};
use crate::{
    dialect::Dialect,
    schema::{Target, names},
};

/// Returns the query for a checksum of a foreign key's values, and for the number of rows that this transaction
/// has updated in its table. Other clients change only the first. The second is NULL if it is not tracked.
pub fn checksum(dialect: &dyn Dialect, reference: &ForeignKey) -> String {
    format!(
        "SELECT SUM(checksum),
           SUM(pg_stat_get_xact_tuples_updated(id)) FILTER (WHERE current_setting('track_counts')::bool)
         FROM (SELECT tableoid, SUM(hashtext(ROW({})::text)) FROM {} GROUP BY 1) AS t (id, checksum)",
        referring_columns(dialect, reference),
        reference.table
    )
}

/// The rows to count for a foreign key within the overwritten table.
pub struct SelfReference {
    /// Before the update: the referred values that change.
    pub changed_values: String,
    /// Before the update: the rows that stay, and refer to those values.
    pub referring_rows: String,
    /// After the update: the rows whose foreign key is not the staged one. `None` unless it is written.
    pub wrong_rows: Option<String>,
}

impl SelfReference {
    /// Returns `None` if no referred value is written.
    pub fn new(
        dialect: &dyn Dialect,
        reference: &ForeignKey,
        target: &Target,
        staged: &[&Staged],
    ) -> Option<Self> {
        let position = |name: &String| target.columns.iter().position(|it| it.column.name == *name);
        let parts = staged.iter().flat_map(|staged| staged.parts.iter().map(|parts| staged.rows(*parts)));
        let new = Vec::from_iter(parts).join(" UNION ALL ");
        let written = Vec::from_iter(reference.columns.iter().filter_map(|(_, name)| position(name)));
        if written.is_empty() || new.is_empty() {
            return None;
        }
        let differ = |positions: &[usize]| {
            let differs = |at: &usize| format!("t.{} IS DISTINCT FROM s.c{at}", target.columns[*at].sql);
            Vec::from_iter(positions.iter().map(differs)).join(" OR ")
        };
        let table = &target.table;
        let key = Vec::from_iter(target.key_columns().map(|key| format!("t.{}", key.sql))).join(", ");
        let new_key = Vec::from_iter(target.key.iter().map(|at| format!("s.c{at}"))).join(", ");
        let pairs = format!("{table} AS t JOIN ({new}) AS s ON ({key}) = ({new_key})");
        let changed_values = format!("{pairs} WHERE {}", differ(&written));
        let referred = reference.columns.iter().map(|(_, name)| format!("t.{}", dialect.quote(name)));
        let referring_rows = format!(
            "(SELECT {} FROM {} WHERE ({}) IN (SELECT {} FROM {changed_values}) \
             INTERSECT SELECT {new_key} FROM ({new}) AS s) AS r",
            names(target.key_columns()),
            reference.table,
            referring_columns(dialect, reference),
            Vec::from_iter(referred).join(", ")
        );
        let referring: Option<Vec<usize>> =
            reference.columns.iter().map(|(name, _)| position(name)).collect();
        // A key may be staged several times.
        let wrong_rows = referring.map(|referring| {
            format!("(SELECT FROM {pairs} GROUP BY {key} HAVING bool_and({})) AS r", differ(&referring))
        });
        Some(Self { changed_values, referring_rows, wrong_rows })
    }
}

fn referring_columns(dialect: &dyn Dialect, reference: &ForeignKey) -> String {
    Vec::from_iter(reference.columns.iter().map(|(name, _)| dialect.quote(name))).join(", ")
}
