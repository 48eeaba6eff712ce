//! The connector through which the planner, tasks and the JobManager reach models.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, Committer, TableCatalog, TableLookup, TableSink, UndoableCommit},
    error::{Error, Result},
    guarantees::SinkGuarantees,
    lookup::KeyedSource,
    options::{self, DeclaredOptions, OptionSpec, TableOptions, ValueType, option},
    writer::{CommitOutcome, OpenWriter, SinkWriter},
};
use thalweg_graph::{
    JobId,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::{
    connect::LookupKind,
    model::{
        PATH, PROVIDER, Provider, REFRESH_INTERVAL, STORAGE_OPTIONS, VERSION, VERSIONS_RETAINED, is_online,
    },
};

use crate::{
    model_file::ModelFile,
    openai::{self, OpenAiLookup, OpenAiModel},
    sink::{VersionCommit, VersionWriter},
    versions::{Versions, path_of},
};

const FILE_OPTIONS: &[OptionSpec] = &[
    option(
        PATH,
        ValueType::Text,
        "The folder. All JobManagers and workers must reach it, so write it in full for a lasting model. \
         Default: see below",
    ),
    option(
        REFRESH_INTERVAL,
        ValueType::Duration,
        "How often a stream looks for a new version; 0 is never. Default: 1 min",
    ),
];
const TRAINED_OPTIONS: &[OptionSpec] = &[option(
    VERSIONS_RETAINED,
    ValueType::Number,
    "To go back to an earlier version, delete the later files. Default: 5",
)];

/// The connector of all models, whatever their provider.
#[derive(Debug)]
pub struct ModelConnector;

impl Connector for ModelConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities {
            catalog: Some(self),
            lookup: Some(self),
            sink: Some(self),
            committer: Some(self),
            ..Capabilities::default()
        }
    }

    fn options(&self, given: TableOptions<'_>, _: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(match Provider::of(&given) {
            Ok(Provider::OpenAi) => &[openai::OPTIONS],
            Ok(Provider::Onnx) => &[FILE_OPTIONS],
            _ => &[FILE_OPTIONS, TRAINED_OPTIONS],
        })
    }

    fn validate(&self, env: &Environment, model: &TableDescriptor) -> Result<()> {
        let provider = Provider::of(&model.options).map_err(|error| Error::InvalidOption(error.message))?;
        let mut given = model.options.clone();
        // The options of an algorithm were checked by the training.
        let is_training = provider == Provider::Trained && given.contains_key("algorithm");
        given.retain(|name, _| {
            name != "connector"
                && name != PROVIDER
                && (!is_training || STORAGE_OPTIONS.contains(&name.as_str()))
        });
        let declared = Vec::from_iter(self.options(TableOptions(&model.options), &[]).0.into_values());
        options::check(&model.path.to_string(), &given, &declared)
            .map_err(|error| Error::InvalidOption(error.to_string().replacen("connector `", "model `", 1)))?;
        match provider {
            Provider::OpenAi => openai::validate(env.file_systems.hosts(), model),
            _ if TableOptions(&model.options).value(VERSIONS_RETAINED) == Some(0_u64) => {
                Err(Error::InvalidOption(format!("option `{VERSIONS_RETAINED}` must be at least 1")))
            }
            Provider::Onnx if model.columns.is_empty() => Err(Error::Invalid(format!(
                "model `{}` must declare its columns: write INPUT (...) OUTPUT (...) before WITH",
                model.path
            ))),
            Provider::Onnx | Provider::Trained => env.check_path(path_of(model)?),
        }
    }
}

#[async_trait]
impl TableCatalog for ModelConnector {
    async fn discover(&self, env: &Environment, model: &mut TableDescriptor) -> Result<Schema> {
        let version = ModelFile::new(&env.file_systems, model.clone())?.pin().await?;
        model.options.insert(VERSION.to_owned(), version);
        Ok(Schema::empty())
    }
}

impl TableLookup for ModelConnector {
    fn lookup(&self, _: &TableDescriptor) -> Result<Option<LookupKind>> {
        Ok(Some(LookupKind::ByKey))
    }

    fn open_keyed_lookup(
        &self,
        env: &Environment,
        model: &TableDescriptor,
        columns: SchemaRef,
        _: Schema,
    ) -> Result<Arc<dyn KeyedSource>> {
        let inputs = model.primary_key.clone();
        Ok(Arc::new(OpenAiLookup {
            model: OpenAiModel::open(env.file_systems.hosts(), &*env.keyring.revealed(model)?)?,
            inputs,
            columns,
        }))
    }
}

#[async_trait]
impl TableSink for ModelConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::ATOMIC
    }

    fn validate_sink(&self, _: &Environment, _: &SinkDescriptor, _: &Schema) -> Result<()> {
        Ok(())
    }

    async fn open_writer(&self, env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        let versions = Versions::of(&env.file_systems, &request.sink.table)?;
        Ok(Box::new(VersionWriter::open(versions, request.attempt.job).await?))
    }
}

#[async_trait]
impl Committer for ModelConnector {
    async fn commit_checkpoint(
        &self,
        env: &Environment,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<CommitOutcome> {
        let commit = VersionCommit::new(env, &sink.table, committables)?;
        let outcome = commit.apply().await?;
        if outcome.files > 0 {
            commit.remove_old().await?;
        }
        Ok(outcome)
    }

    async fn begin_commit(
        &self,
        env: &Environment,
        _: JobId,
        sink: &SinkDescriptor,
        committables: &[Committable],
    ) -> Result<Option<Box<dyn UndoableCommit>>> {
        Ok(Some(Box::new(VersionCommit::new(env, &sink.table, committables)?)))
    }

    async fn undo_commit(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        // The versions of online training belong to completed checkpoints, and have replaced all earlier
        // ones.
        if is_online(&sink.table.options) {
            return Ok(());
        }
        let versions = Versions::of(&env.file_systems, &sink.table)?;
        versions.remove_staged(job).await?;
        versions.0.file_system.delete_files(&versions.published_by(job).await?).await
    }

    async fn abort(&self, env: &Environment, job: JobId, sink: &SinkDescriptor) -> Result<()> {
        Versions::of(&env.file_systems, &sink.table)?.remove_staged(job).await
    }
}
