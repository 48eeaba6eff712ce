//! Chooses whether a job runs as a batch or as a stream.

use datafusion::execution::SessionState;
use thalweg_graph::{
    RuntimeMode, SqlError,
    options::{self, ExecutionMode},
    sql_error::SqlErrorCode,
    table::TableDescriptor,
};
use thalweg_plan::{model::is_online, step::SYNC_DATABASE};

use super::{Session, step};
use crate::{
    bind::Binder,
    deep_stack,
    error::PlanError,
    parser::{
        Command, Statement,
        command::{Insert, Query},
    },
};

const ROWS_PER_SECOND: &str = "rows-per-second";

impl Session {
    /// Returns whether the statement would start a streaming job. Its job is not planned.
    pub fn is_streaming(&self, statement: &Statement) -> Result<bool, SqlError> {
        deep_stack::call(|| {
            let command = statement.command()?;
            let queries: Vec<&Query> = match &command {
                Command::Query(query) => vec![query],
                Command::Insert(insert) => vec![&insert.query],
                Command::StatementSet(inserts) => inserts.iter().map(|insert| &insert.query).collect(),
                Command::CreateTable(create) => create.query.iter().collect(),
                Command::Call(call) => return Ok(matches!(step::find(&call.name), Some((SYNC_DATABASE, _)))),
                Command::Model(ddl) => {
                    return Ok(ddl.training().is_some_and(|(model, _)| is_online(&model.options)));
                }
                _ => Vec::new(),
            };
            if queries.is_empty() {
                return Ok(false);
            }
            let mode = self.mode(&queries, &self.state()).map_err(|error| error.sql)?;
            Ok(mode == RuntimeMode::Streaming)
        })
    }

    /// Chooses the runtime mode for a job of inserts.
    pub(super) fn insert_mode(
        &self,
        inserts: &[Insert],
        state: &SessionState,
    ) -> Result<RuntimeMode, PlanError> {
        self.mode(&inserts.iter().map(|insert| &insert.query).collect::<Vec<_>>(), state)
    }

    /// Chooses the runtime mode. `AUTOMATIC` means batch if all sources are bounded, and streaming otherwise.
    pub(super) fn mode(&self, queries: &[&Query], state: &SessionState) -> Result<RuntimeMode, PlanError> {
        let key = options::RUNTIME_MODE.name;
        let requested: ExecutionMode = self.options.choice()?;
        if requested == ExecutionMode::Streaming {
            return Ok(RuntimeMode::Streaming);
        }
        let binder = self.binder(state, RuntimeMode::Batch);
        for query in queries {
            match binder.unbounded(query)? {
                Some(table) if requested == ExecutionMode::Batch => {
                    let message = format!(
                        "table `{table}` is unbounded, but `{key}` is `BATCH`: set it to `STREAMING` or \
                         `AUTOMATIC`, or bound the table with its options"
                    );
                    return Err(PlanError::new(SqlErrorCode::Invalid, message).about(table.to_string()));
                }
                Some(_) => return Ok(RuntimeMode::Streaming),
                None => {}
            }
        }
        if requested == ExecutionMode::Automatic {
            self.warn_of_stream_settings(queries, &binder)?;
        }
        Ok(RuntimeMode::Batch)
    }

    /// Warns if a job runs as a batch although the script sets it up as a stream. An interval from the
    /// configuration is for all jobs, and says nothing about this one.
    fn warn_of_stream_settings(&self, queries: &[&Query], binder: &Binder<'_>) -> Result<(), PlanError> {
        let find = |wanted: &dyn Fn(&TableDescriptor) -> bool| {
            queries.iter().find_map(|query| binder.find_table(query, wanted).transpose()).transpose()
        };
        let interval = options::CHECKPOINT_INTERVAL;
        let has_checkpoints = !self.options.get(&interval)?.is_zero()
            && self.options.0.get(interval.name) != self.initial.0.get(interval.name);
        let found = match find(&|table| table.options.contains_key(ROWS_PER_SECOND))? {
            Some(table) => Some((table, ROWS_PER_SECOND)),
            None if has_checkpoints => {
                find(&|table| self.connectors.is_generator(table))?.map(|table| (table, interval.name))
            }
            None => None,
        };
        if let Some((table, ignored)) = found {
            tracing::warn!(
                "table `{}` is bounded, so this job runs as a batch, which ignores `{ignored}`. Set `{}` to \
                 `STREAMING` to run it as a stream",
                table.table,
                options::RUNTIME_MODE.name
            );
        }
        Ok(())
    }
}
