//! Plans mutations as jobs, and executes `SHOW PARTITIONS`.

use datafusion::execution::SessionState;
use thalweg_graph::{JobId, RuntimeMode};

use super::{DONE, Outcome, Prepared, Rows, Session};
use crate::{
    catalog::Name,
    error::PlanError,
    parser::command::{Mutate, PartitionValue},
    planner::Root,
};

impl Session {
    /// Plans a batch job whatever the runtime mode, so that a script can empty a table before a stream
    /// fills it.
    pub(super) async fn mutation_job(
        &self,
        mutate: &Mutate,
        text: &str,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        if self.prepare_mutation(mutate)? == Prepared::Nothing {
            return Ok(DONE);
        }
        let state = self.state();
        let root = self.mutation_root(mutate, &state).await?;
        Ok(Outcome::Job(Box::new(self.plan(vec![root], text, job, &state, RuntimeMode::Batch).await?)))
    }

    /// Checks only the target's name. Binding lists partitions, which a remote client may be unable to do.
    pub(super) fn prepare_mutation(&self, mutate: &Mutate) -> Result<Prepared, PlanError> {
        // A script that cleans up after itself with `IF EXISTS` must not reach a lasting table's data.
        let own = self.catalogs.check_own(&mutate.target).and_then(|()| self.catalogs.get(&mutate.target));
        if mutate.if_exists && own.is_err() {
            return Ok(Prepared::Nothing);
        }
        self.catalogs.get_table(&mutate.target)?;
        Ok(Prepared::Job)
    }

    pub(super) async fn mutation_root(
        &self,
        mutate: &Mutate,
        state: &SessionState,
    ) -> Result<Root, PlanError> {
        self.sink_root(self.binder(state, RuntimeMode::Batch).bind_mutation(mutate).await?)
    }

    pub(super) async fn show_partitions(
        &self,
        name: &Name,
        clause: &[PartitionValue],
    ) -> Result<Outcome, PlanError> {
        let (path, table) = self.catalogs.get_table(name)?;
        let state = self.state();
        let partitions = self.binder(&state, RuntimeMode::Batch).partitions(&path, &table).await?;
        Ok(Rows::of("partition name", partitions.matching(clause)?).outcome()?)
    }
}
