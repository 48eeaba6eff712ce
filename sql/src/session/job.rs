//! Plans the statements that run as jobs: queries, inserts and statement sets.

use std::borrow::Cow;

use datafusion::execution::SessionState;
use thalweg_graph::{
    JobGraph, JobId, RuntimeMode,
    options::{self, NotNullEnforcer, ResultMode},
    secret::masked_sql,
};
use thalweg_plan::target::Target;

use super::{Outcome, Session, set::check_zone};
use crate::{
    bind::InsertInto,
    error::PlanError,
    parser::command::{Insert, Query},
    planner::{PlanRequest, Root, RootOutput, build_job_graph, growing},
};

/// Maximum length of a job name that is derived from the statement's text.
const NAME_CHARS_MAX: usize = 80;

impl Session {
    pub(super) async fn query_job(
        &self,
        query: &Query,
        text: &str,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        let state = self.state();
        let mode = self.mode(&[query], &state)?;
        let root = self.query_root(query, &state, mode).await?;
        let graph = self.plan(vec![root], text, job, &state, mode).await?;
        self.warn_of_unbounded_state(&graph, &[query], &state)?;
        Ok(Outcome::Job(Box::new(graph)))
    }

    pub(super) async fn insert_job(
        &self,
        inserts: &[Insert],
        text: &str,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        let state = self.state();
        let mode = self.insert_mode(inserts, &state)?;
        let roots = self.insert_roots(inserts, &state, mode).await?;
        let graph = self.plan(roots, text, job, &state, mode).await?;
        let queries: Vec<&Query> = inserts.iter().map(|insert| &insert.query).collect();
        self.warn_of_unbounded_state(&graph, &queries, &state)?;
        Ok(Outcome::Job(Box::new(graph)))
    }

    /// Logs a warning for each operator with unbounded state, if the job reads an unbounded table.
    fn warn_of_unbounded_state(
        &self,
        graph: &JobGraph,
        queries: &[&Query],
        state: &SessionState,
    ) -> Result<(), PlanError> {
        if graph.mode == RuntimeMode::Batch {
            return Ok(());
        }
        let binder = self.binder(state, graph.mode);
        for query in queries {
            let Some(table) = binder.unbounded(query)? else { continue };
            for operator in growing(graph)? {
                tracing::warn!(job = %graph.job, "{operator}, and table `{table}` is unbounded: its state grows without limit");
            }
            return Ok(());
        }
        Ok(())
    }

    pub(super) async fn query_root(
        &self,
        query: &Query,
        state: &SessionState,
        mode: RuntimeMode,
    ) -> Result<Root, PlanError> {
        let plan = self.binder(state, mode).bind_result(query).await?;
        let columns = self.binder(state, mode).declared_columns(&plan)?;
        let live = mode == RuntimeMode::Streaming && self.has_continuous_result(query, state)?;
        Ok(Root { plan, output: RootOutput::Result { columns, live } })
    }

    /// Returns whether a streaming query returns its changelog continuously: if its input is unbounded or the
    /// result mode is `changelog`.
    fn has_continuous_result(&self, query: &Query, state: &SessionState) -> Result<bool, PlanError> {
        match self.options.choice()? {
            ResultMode::Changelog => Ok(true),
            ResultMode::Table | ResultMode::Tableau => {
                Ok(self.binder(state, RuntimeMode::Streaming).unbounded(query)?.is_some())
            }
        }
    }

    pub(super) async fn insert_roots(
        &self,
        inserts: &[Insert],
        state: &SessionState,
        mode: RuntimeMode,
    ) -> Result<Vec<Root>, PlanError> {
        let mut roots = Vec::with_capacity(inserts.len());
        for insert in inserts {
            let bound = self.binder(state, mode).bind_insert(insert).await?;
            roots.extend(self.checked_roots(bound, &insert.checks, state).await?);
        }
        self.refuse_early_output(&roots, mode)?;
        Ok(roots)
    }

    /// Turns a bound insert into a job root, applying the `NOT NULL` enforcer option.
    pub(super) fn sink_root(&self, insert: InsertInto) -> Result<Root, PlanError> {
        let InsertInto { plan, sink } = if self.drops_nulls()? { insert.without_nulls()? } else { insert };
        Ok(Root { plan, output: RootOutput::Sink(Box::new(sink)) })
    }

    /// Returns the insert into the late rows table, if the job is streaming and a table is configured.
    pub(super) fn late_root(
        &self,
        state: &SessionState,
        mode: RuntimeMode,
    ) -> Result<Option<Root>, PlanError> {
        let name = self.options.get(&options::LATE_ROWS_TABLE).unwrap_or_default();
        match mode {
            RuntimeMode::Streaming if !name.is_empty() => {
                self.sink_root(self.binder(state, mode).bind_late_rows(&name)?).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Returns whether rows that violate `NOT NULL` are dropped. Otherwise the sink fails on them.
    fn drops_nulls(&self) -> Result<bool, PlanError> {
        Ok(self.options.choice::<NotNullEnforcer>()? == NotNullEnforcer::Drop)
    }

    /// Plans a job, and fits it to the checkpoint that it restores.
    pub(super) async fn plan(
        &self,
        roots: Vec<Root>,
        text: &str,
        job: JobId,
        state: &SessionState,
        mode: RuntimeMode,
    ) -> Result<JobGraph, PlanError> {
        let mut graph = self.plan_anew(roots, text, job, state, mode).await?;
        Box::pin(self.restore(&mut graph, state)).await?;
        if self.describes_jobs
            && let Err(error) = self.describe_operators(&mut graph)
        {
            tracing::warn!(%job, %error, "the job's plan will not show the operators that run");
        }
        Ok(graph)
    }

    /// Plans a job as if it restored nothing.
    pub(super) async fn plan_anew(
        &self,
        mut roots: Vec<Root>,
        text: &str,
        job: JobId,
        state: &SessionState,
        mode: RuntimeMode,
    ) -> Result<JobGraph, PlanError> {
        self.check_options()?;
        let mut late = self.late_root(state, mode)?;
        if self.options.get(&options::LEGACY_STATE)? {
            roots.iter_mut().chain(&mut late).for_each(|root| self.use_legacy_sink_name(root));
        }
        let plans: Vec<_> = roots.iter().map(|root| &root.plan).collect();
        let mut operators = Box::pin(self.binder(state, mode).bind_operators(&plans)).await?;
        if mode == RuntimeMode::Batch {
            let inputs = operators.iter_mut().flat_map(|operator| &mut operator.inputs);
            let plans = roots.iter_mut().map(|root| &mut root.plan).chain(inputs).collect();
            Box::pin(self.pin_model_versions(plans)).await?;
        }
        let mut target = self.target();
        let mut state = Cow::Borrowed(state);
        if let Target::Cluster { parallelism: parallelism @ 0, max_slots } = &mut target
            && mode == RuntimeMode::Streaming
        {
            *parallelism = Box::pin(self.default_stream_parallelism(*max_slots)).await?;
            state.to_mut().config_mut().options_mut().execution.target_partitions = *parallelism as usize;
        }
        let text = masked_sql(text);
        let request = PlanRequest {
            job,
            name: self.job_name(&text),
            statement: text.into_owned(),
            roots,
            late,
            operators,
            mode,
            options: &self.options,
            target,
            connectors: self.connectors.as_ref(),
            state: &state,
        };
        build_job_graph(&request).await
    }

    /// A restored stream keeps its parallelism. A new one leaves room, because it never gives slots back.
    async fn default_stream_parallelism(&self, slots: u32) -> Result<u32, PlanError> {
        let checkpoint = self.options.get(&options::RECOVERY_PATH)?;
        // The restore reports a checkpoint that cannot be read.
        if !checkpoint.is_empty()
            && let Ok(manifest) = self.connectors.checkpoint(&checkpoint).await
            && let Some(last) = manifest.subtasks.iter().map(|(subtask, _)| subtask.index).max()
        {
            return Ok(last + 1);
        }
        let share = self.options.get(&options::STREAM_SHARE)?.of(slots);
        Ok(share.min(self.options.get(&options::MAX_PARALLELISM)?).max(1))
    }

    /// Validates initial options, which did not go through the checks of `SET`.
    pub(super) fn check_options(&self) -> Result<(), PlanError> {
        check_zone(&self.options.get(&options::LOCAL_TIME_ZONE).unwrap_or_default())?;
        Ok(())
    }

    fn job_name(&self, text: &str) -> String {
        match self.options.get(&options::PIPELINE_NAME) {
            Ok(name) if !name.is_empty() => name,
            _ => shortened(text),
        }
    }
}

/// Collapses whitespace and truncates the statement at a word boundary.
fn shortened(text: &str) -> String {
    let mut line = String::new();
    for word in text.split_whitespace() {
        if line.chars().count() + word.chars().count() > NAME_CHARS_MAX {
            line.push('…');
            break;
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    line
}
