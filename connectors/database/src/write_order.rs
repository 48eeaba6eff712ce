//! Divides buffered rows into steps that keep their order, for tables whose constraints depend on it: a row
//! can take a unique value only after another has given it up.

use std::collections::HashMap;

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use thalweg_connector_core::error::{Error, Result};

use crate::changes::{Changelog, Changes, encoded};

/// How the order of changes matters to a table.
#[derive(Debug, Clone, Default)]
pub struct WriteOrder {
    /// The columns that constraints read, or `None` for all. Changes of a key that agree in them are merged.
    pub columns: Option<Vec<usize>>,
    /// Whether rows refer to other rows of the table. If not, deletes go first, which can only free values.
    pub is_self_referencing: bool,
    /// Whether each delete needs a step of its own, because one statement deletes in the order of the keys.
    pub separates_deletes: bool,
    /// Whether constraints are checked only by a later commit.
    pub is_staged: bool,
}

impl WriteOrder {
    /// Returns whether a wrong order would go unnoticed. If not, the order of the keys is tried first, which
    /// takes one step and avoids deadlocks.
    pub(crate) fn is_required(&self, changes: &Changes) -> bool {
        let may_cascade = changes.deletes.num_rows() > 0 && changes.upserts.num_rows() > 0;
        self.is_staged || (self.is_self_referencing && may_cascade)
    }

    /// Returns steps with the effect of [`Changes::of`]. None deletes a key that has a row in the end.
    pub(crate) fn steps(
        &self,
        batches: &[RecordBatch],
        schema: &SchemaRef,
        key: &[usize],
    ) -> Result<Vec<Changes>> {
        let changelog = Changelog::new(batches, schema, key)?;
        let keys = encoded(changelog.keys.columns())?;
        let constrained = match &self.columns {
            Some(columns) => changelog.rows.project(&[key, columns.as_slice()].concat()),
            None => Ok(changelog.rows.clone()),
        };
        let constrained = encoded(constrained.map_err(|error| Error::Rows(error.into()))?.columns())?;
        let last: HashMap<_, _> =
            changelog.last()?.into_iter().map(|last| (keys.row(last.0), last)).collect();
        let mut steps: Vec<Vec<(usize, bool)>> = vec![Vec::new()];
        // The step and the position in it of each key's latest upsert.
        let mut latest = HashMap::<_, (usize, usize)>::new();
        for (row, key) in keys.iter().enumerate() {
            let Some(&(last_row, exists)) = last.get(&key) else { continue };
            let current = steps.len() - 1;
            if !exists && row == last_row {
                let needs_step =
                    steps[current].last().is_some_and(|(_, is_upsert)| *is_upsert || self.separates_deletes);
                match (self.is_self_referencing, needs_step) {
                    (false, _) => steps[0].push((row, false)),
                    (true, false) => steps[current].push((row, false)),
                    (true, true) => steps.push(vec![(row, false)]),
                }
            } else if exists && (row == last_row || (row < last_row && changelog.is_insertion(row))) {
                match latest.get(&key).copied() {
                    Some((step, at)) if constrained.row(steps[step][at].0) == constrained.row(row) => {
                        steps[step][at].0 = row;
                    }
                    Some((step, _)) if step == current => {
                        latest.insert(key, (current + 1, 0));
                        steps.push(vec![(row, true)]);
                    }
                    _ => {
                        latest.insert(key, (current, steps[current].len()));
                        steps[current].push((row, true));
                    }
                }
            }
        }
        steps.iter().map(|step| changelog.take(step)).collect()
    }
}
