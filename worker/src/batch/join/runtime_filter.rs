//! Publishes the keys of a join's build side, so that probe rows without a match are dropped early.
//!
//! A Parquet scan gets the keys' range and, if they are few, their list, and skips row groups and pages by
//! those. A `HasKey` condition gets the set itself. A join that spills publishes nothing.

use std::{sync::Arc, time::Duration};

use arrow::{array::ArrayRef, datatypes::SchemaRef};
use datafusion::{
    error::Result,
    physical_expr::{PhysicalExprRef, conjunction, expressions::DynamicFilterPhysicalExpr},
};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::{key_bounds, key_filter::FilterTargets, key_sets::KeySets, spec::Join, table::Table};
use crate::batch::run::Run;

/// How long a partition waits for the keys of the others. They finish at about the same time, and probing
/// without the filter is only slower.
const WAIT: Duration = Duration::from_secs(1);

/// The filter of one join. It is published once all of the join's tables are built.
pub struct RuntimeFilter {
    join: Arc<Join>,
    probe_schema: SchemaRef,
    scan_filter: Option<Arc<DynamicFilterPhysicalExpr>>,
    /// For each column of the key, whether the scans look it up in `sets`.
    is_looked_up: Vec<bool>,
    /// What conditions look keys up in, from when the filter is published until the join has ended.
    pub sets: Arc<KeySets>,
    tables: usize,
    state: Mutex<State>,
    /// Fires when the filter is published, or it is clear that it will not be.
    settled: CancellationToken,
}

#[derive(Default)]
struct State {
    reported: Vec<Vec<ArrayRef>>,
    finished: usize,
}

impl RuntimeFilter {
    /// Creates the filter of a join that builds `tables` tables in this process.
    pub fn new(
        join: &Arc<Join>,
        probe_schema: SchemaRef,
        scan_filter: Option<Arc<DynamicFilterPhysicalExpr>>,
        targets: Option<&FilterTargets>,
        tables: usize,
    ) -> Arc<Self> {
        let (state, settled) = Default::default();
        let sets = KeySets::new(targets.map(FilterTargets::parts).unwrap_or_default(), join.nulls_match);
        let is_looked_up = |column| targets.is_some_and(|targets| targets.is_checked_by_scans(column));
        let is_looked_up = (0..join.probe_keys.len()).map(is_looked_up).collect();
        Arc::new(Self {
            join: Arc::clone(join),
            probe_schema,
            scan_filter,
            is_looked_up,
            sets,
            tables,
            state,
            settled,
        })
    }

    fn publish(&self, tables: &[Vec<ArrayRef>], last: &Table, run: &Run) -> Result<()> {
        let whole = last.index.as_ref().filter(|_| tables.len() == 1).map(|index| &index.keys);
        self.sets.publish(tables, whole, run.room_bytes(), run)?;
        if let Some(filter) = &self.scan_filter {
            filter.update(self.predicate(tables, run)?)?;
            filter.mark_complete();
        }
        Ok(())
    }

    fn predicate(&self, tables: &[Vec<ArrayRef>], run: &Run) -> Result<PhysicalExprRef> {
        let listed_max =
            run.context.session_config().options().optimizer.hash_join_inlist_pushdown_max_distinct_values;
        let mut conditions: Vec<PhysicalExprRef> = Vec::new();
        for (index, key) in self.join.probe_keys.iter().enumerate() {
            let columns: Vec<&ArrayRef> = tables.iter().map(|keys| &keys[index]).collect();
            let listed_max = (!self.is_looked_up[index]).then_some(listed_max);
            conditions.extend(key_bounds::conditions(
                key,
                &self.probe_schema,
                &columns,
                self.join.nulls_match,
                listed_max,
            )?);
        }
        Ok(conjunction(conditions))
    }
}

/// One table's part in a [`RuntimeFilter`]. Drop it when the table is no longer probed.
pub struct Reporter(pub Arc<RuntimeFilter>);

impl Reporter {
    /// Adds the keys of a complete table, and waits for those of the others.
    pub async fn report(&self, table: &Table, run: &Run) -> Result<()> {
        let filter = &self.0;
        let all = {
            let mut state = filter.state.lock();
            if !filter.settled.is_cancelled() {
                state.reported.push(table.keys.clone());
            }
            (state.reported.len() == filter.tables).then(|| std::mem::take(&mut state.reported))
        };
        if let Some(tables) = all {
            filter.publish(&tables, table, run)?;
            filter.settled.cancel();
        }
        let _ = tokio::time::timeout(WAIT, filter.settled.cancelled()).await;
        Ok(())
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        self.0.settled.cancel();
        state.reported.clear();
        state.finished += 1;
        if state.finished == self.0.tables {
            self.0.sets.withdraw();
        }
    }
}
