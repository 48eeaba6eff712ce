//! `DISTINCT` aggregates, such as `COUNT(DISTINCT x)`.

use arrow::{array::ArrayRef, datatypes::DataType};
use datafusion::{common::internal_err, error::Result};

use super::{
    accumulators::{Accumulators, Rows},
    entries::{Changes, Entries},
};

/// Passes a value to `inner` when it first appears in a group, and retracts it when its last occurrence is
/// retracted.
pub struct Distinct {
    /// Counts how often each value occurs in each group.
    pub entries: Entries,
    pub inner: Box<dyn Accumulators>,
}

impl Distinct {
    fn apply(&mut self, changes: &Changes) -> Result<()> {
        let Changes { groups, columns, weights } = changes;
        self.inner.update(&Rows { groups, columns, filter: None, weights: Some(weights) })
    }
}

impl Accumulators for Distinct {
    fn resize(&mut self, groups: usize) {
        self.inner.resize(groups);
    }

    fn update(&mut self, rows: &Rows<'_>) -> Result<()> {
        let changes = self.entries.update(rows)?;
        self.apply(&changes)
    }

    fn results(&mut self, groups: &[u32]) -> Result<ArrayRef> {
        self.inner.results(groups)
    }

    fn state_types(&self) -> Vec<DataType> {
        // The state is rebuilt from the entries.
        Vec::new()
    }

    fn states(&mut self, _: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(Vec::new())
    }

    fn merge(&mut self, _: &[usize], _: &[ArrayRef]) -> Result<()> {
        internal_err!("an aggregate that counts individual values cannot merge partial states")
    }

    fn set(&mut self, _: &[usize], _: &[ArrayRef]) -> Result<()> {
        Ok(())
    }

    fn clear_groups(&mut self, groups: &[u32]) -> Result<()> {
        self.entries.clear_groups(groups)?;
        self.inner.clear_groups(groups)?;
        Ok(())
    }

    fn keep(&mut self, groups: &[u32]) -> Result<()> {
        self.inner.keep(groups)
    }

    fn bytes(&self) -> usize {
        self.inner.bytes() + self.entries.bytes()
    }

    fn entries(&mut self) -> Option<&mut Entries> {
        Some(&mut self.entries)
    }

    fn summary_types(&self) -> Vec<DataType> {
        self.inner.state_types()
    }

    fn summaries(&mut self, groups: &[u32]) -> Result<Vec<ArrayRef>> {
        self.inner.states(groups)
    }

    fn set_summaries(&mut self, groups: &[usize], summaries: &[ArrayRef]) -> Result<()> {
        self.inner.set(groups, summaries)
    }

    fn entries_changed(&mut self, changes: &Changes) -> Result<()> {
        self.apply(changes)
    }

    fn rebuild(&mut self) -> Result<()> {
        self.entries.all()?.iter().try_for_each(|part| self.apply(part))
    }
}
