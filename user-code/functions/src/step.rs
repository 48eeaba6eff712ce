//! The internal connector that carries out a [`Step`]. Its writer gets no rows, and does the work when it finishes.

use arrow::{array::RecordBatch, datatypes::Schema};
use async_trait::async_trait;
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, TableSink},
    error::{Error, Result},
    guarantees::SinkGuarantees,
    lease::Lease,
    options::{DeclaredOptions, TableOptions},
    storage::operations,
    writer::{OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    Attempt, CheckpointId,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::step::Step;

use crate::command;

/// The connector of commands and file operations.
#[derive(Debug)]
pub struct StepConnector;

impl Connector for StepConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { sink: Some(self), ..Capabilities::default() }
    }

    fn options(&self, _given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[])
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        allowed_step(env, table).map(drop)
    }
}

fn allowed_step(env: &Environment, table: &TableDescriptor) -> Result<Step> {
    let step = Step::of(&table.options).map_err(Error::Invalid)?;
    let paths = match &step {
        Step::Command(command) => {
            env.user_code.check(&format!("command `{}`", command.program))?;
            Vec::from_iter(&command.log)
        }
        Step::Delete(path) | Step::CreateDirectory(path) | Step::Touch(path) => vec![path],
        Step::Move { source, target } => vec![source, target],
        Step::Fail(_) => Vec::new(),
    };
    for path in paths {
        operations::locate(&env.file_systems, path)?;
    }
    Ok(step)
}

#[async_trait]
impl TableSink for StepConnector {
    /// This also rules out speculative attempts and preemption.
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::LEASED
    }

    fn validate_sink(&self, _env: &Environment, _sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        Err(Error::Unsupported("a step is not a table: run it with `CALL`".to_owned()))
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        let step = (request.partition == 0).then_some(allowed_step(env, &request.sink.table)?);
        Ok(Box::new(StepWriter { env: env.clone(), step, attempt: request.attempt, lease: Lease::current() }))
    }
}

struct StepWriter {
    env: Environment,
    /// Only the first partition has it.
    step: Option<Step>,
    attempt: Attempt,
    lease: Lease,
}

impl StepWriter {
    /// Runs a file operation under the lease. It starts again if the lease expires and is renewed. Its argument
    /// is whether it may have started before.
    async fn with_lease<F: Future<Output = Result<()>>>(&self, operation: impl Fn(bool) -> F) -> Result<()> {
        let mut was_interrupted = self.attempt.number > 0;
        if was_interrupted {
            tokio::time::sleep(self.lease.takeover_delay).await;
        }
        loop {
            if let Some(result) = self.lease.run(operation(was_interrupted)).await {
                return result;
            }
            was_interrupted = true;
        }
    }
}

#[async_trait]
impl SinkWriter for StepWriter {
    async fn write(&mut self, _batch: RecordBatch) -> Result<()> {
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        let files = &self.env.file_systems;
        match &self.step {
            None => {}
            Some(Step::Command(step)) => {
                command::run(&self.env, step, self.attempt, self.lease.clone()).await?
            }
            Some(Step::Delete(path)) => self.with_lease(|_| operations::delete(files, path)).await?,
            Some(Step::CreateDirectory(path)) => {
                self.with_lease(|_| operations::create_directory(files, path)).await?
            }
            Some(Step::Touch(path)) => self.with_lease(|_| operations::touch(files, path)).await?,
            Some(Step::Move { source, target }) => {
                self.with_lease(|was_interrupted| operations::rename(files, source, target, was_interrupted))
                    .await?
            }
            Some(Step::Fail(message)) => return Err(Error::Invalid(message.clone())),
        }
        Ok(SinkOutcome::default())
    }

    async fn abort(self: Box<Self>) {}
}
