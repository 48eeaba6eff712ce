//! Plans `CREATE MODEL AS`: a job that trains the model on the rows of a query, and whose sink publishes the
//! weights as a new version in the model's folder.

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::{execution::SessionState, logical_expr::LogicalPlan};
use thalweg_graph::{
    JobId, RuntimeMode, SqlError,
    options::{CHECKPOINT_INTERVAL, MODEL_DIR, RECOVERY_PATH},
    sql_error::SqlErrorCode,
    table::{Column, SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_ml::TrainingPlan;
use thalweg_plan::{
    model::{PATH, Provider, STORAGE_OPTIONS, is_online},
    sql_type,
    table_as::CatalogAddress,
    table_function::{AddedColumn, Execution, Library, TableFunctionNode, TableFunctionSpec},
    target::Target,
};

use super::{DONE, Outcome, Prepared, Session};
use crate::{
    catalog::{Model, TableColumn},
    error::PlanError,
    parser::command::{ModelDdl, Query},
    planner::{Root, RootOutput},
};

/// The column in which the training passes the model to the sink.
const MODEL_COLUMN: &str = "$model";

/// A bound `CREATE MODEL AS`.
struct Training {
    /// With the columns that the query gives it.
    model: Model,
    plan: LogicalPlan,
    mode: RuntimeMode,
}

impl Session {
    pub(super) async fn train(
        &mut self,
        ddl: &ModelDdl,
        text: &str,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        let Some(path) = self.model_to_create(ddl)? else { return self.skip_training(ddl) };
        let state = self.state();
        let (model, root, mode) = self.training_root(&path, ddl, job, &state).await?;
        if !ddl.replaces() {
            self.check_folder(&path, &model).await.map_err(|error| error.at(ddl.name.position))?;
        }
        let graph = self.plan(vec![root], text, job, &state, mode).await?;
        self.catalogs.set_model(path, ddl.temporary, Some(model))?;
        Ok(Outcome::Job(Box::new(graph)))
    }

    fn skip_training(&self, ddl: &ModelDdl) -> Result<Outcome, PlanError> {
        let learns_online = ddl.training().is_some_and(|(model, _)| is_online(&model.options));
        if learns_online && !self.options.get(&RECOVERY_PATH)?.is_empty() {
            let message = "the model exists, so `IF NOT EXISTS` would not go on from the savepoint: use CREATE OR \
                           REPLACE MODEL";
            return Err(ddl.name.error(SqlErrorCode::AlreadyExists, message).into());
        }
        Ok(DONE)
    }

    /// Refuses the folder of another model, whose predictions the new version would change.
    async fn check_folder(&self, path: &TablePath, model: &Model) -> Result<(), SqlError> {
        let folder = &model.options[PATH];
        let trains_there = |other: &Model| {
            let is_there = |its: &String| its.trim_end_matches('/') == folder.trim_end_matches('/');
            other.options.contains_key("algorithm") && other.options.get(PATH).is_some_and(is_there)
        };
        if let Some((name, _)) = self.catalogs.all_models().find(|(_, other)| trains_there(other)) {
            let message = format!(
                "`{folder}` holds the versions of model `{name}`: choose another `{PATH}`, or use CREATE OR \
                 REPLACE MODEL"
            );
            return Err(SqlError::new(SqlErrorCode::AlreadyExists, message));
        }
        let Ok(other) = self.newest_version(path, model).await else { return Ok(()) };
        let (own, others) = (model.descriptor(path).primary_key, other.input_columns());
        if others.iter().map(Field::name).eq(&own)
            && other.label() == model.options.get("label").map(|it| &**it)
        {
            return Ok(());
        }
        let message = format!(
            "`{folder}` holds a model with other columns or another label: choose another `{PATH}`, or use \
             CREATE OR REPLACE MODEL"
        );
        Err(SqlError::new(SqlErrorCode::AlreadyExists, message))
    }

    /// Declares the model of a `CREATE MODEL AS` without planning the job that trains it.
    pub(super) async fn prepare_training(&mut self, ddl: &ModelDdl) -> Result<Prepared, PlanError> {
        let Some(path) = self.model_to_create(ddl)? else { return Ok(Prepared::Nothing) };
        let Training { mut model, .. } = self.bind_training(ddl, &self.state()).await?;
        match self.weights_folder(&path, ddl, &model, JobId(0)) {
            Ok(folder) => _ = model.options.insert(PATH.to_owned(), folder),
            // Whoever plans the job may have a `table.model.dir`, and stores the definition.
            Err(_) if !ddl.temporary && self.catalogs.is_lasting(&path.catalog) => {}
            Err(error) => return Err(error),
        }
        self.catalogs.set_model(path, ddl.temporary, Some(model))?;
        Ok(Prepared::Job)
    }

    pub(super) async fn explained_training(
        &self,
        ddl: &ModelDdl,
        job: JobId,
        state: &SessionState,
    ) -> Result<(Vec<Root>, RuntimeMode), PlanError> {
        let (_, root, mode) = self.training_root(&self.catalogs.resolve(&ddl.name)?, ddl, job, state).await?;
        Ok((vec![root], mode))
    }

    async fn training_root(
        &self,
        path: &TablePath,
        ddl: &ModelDdl,
        job: JobId,
        state: &SessionState,
    ) -> Result<(Model, Root, RuntimeMode), PlanError> {
        let Training { mut model, plan, mode } = self.bind_training(ddl, state).await?;
        model.options.insert(PATH.to_owned(), self.weights_folder(path, ddl, &model, job)?);
        let column = Column { name: MODEL_COLUMN.to_owned(), data_type: "STRING".to_owned(), nullable: true };
        let table =
            TableDescriptor { columns: vec![column], primary_key: Vec::new(), ..model.descriptor(path) };
        let sink = SinkDescriptor { table, overwrite: ddl.replaces(), static_partition: Default::default() };
        self.connectors.validate_sink(&sink, plan.schema().as_arrow())?;
        Ok((model, Root { plan, output: RootOutput::Sink(Box::new(sink)) }, mode))
    }

    async fn bind_training(&self, ddl: &ModelDdl, state: &SessionState) -> Result<Training, PlanError> {
        let invalid = |message: String| PlanError::from(ddl.name.error(SqlErrorCode::InvalidOption, message));
        let Some((model, query)) = ddl.training() else {
            return Err(ddl.name.error(SqlErrorCode::Internal, "this model has no query").into());
        };
        if Provider::of(&model.options)? != Provider::Trained {
            return Err(invalid(
                "a model of this `provider` is trained elsewhere: remove `AS` and the query".into(),
            ));
        }
        let mode = self.training_mode(model, query, state)?;
        let input = self.binder(state, mode).bind_query(query).await?;
        let mut options = model.options.clone();
        options.retain(|name, _| !STORAGE_OPTIONS.contains(&name.as_str()));
        let training = TrainingPlan::new(&options, input.schema().as_arrow())
            .map_err(|error| invalid(error.to_string()))?;
        // Online training may go on from a savepoint at another learning rate.
        let described = options.iter().filter(|(name, _)| *name != "learning-rate");
        let spec = TableFunctionSpec {
            library: Library::Training,
            name: "TRAIN".to_owned(),
            description: Vec::from_iter(described.map(|(name, value)| format!("{name}={value}"))).join(", "),
            parameters: serde_json::to_string(&training).map_err(|error| invalid(error.to_string()))?,
            execution: match mode {
                RuntimeMode::Batch => Execution::Iteration,
                RuntimeMode::Streaming => Execution::Stateful { retracts: false },
            },
        };
        let (arguments, added) =
            (input.schema().columns(), AddedColumn::fixed(MODEL_COLUMN, DataType::Utf8View));
        let (inputs, outputs) =
            (declared_columns(training.input_columns())?, declared_columns(training.output_columns())?);
        let plan = TableFunctionNode::plan(spec, input, arguments, vec![added])?;
        Ok(Training { model: Model { inputs, outputs, ..model.clone() }, plan, mode })
    }

    /// The option `online` decides, so that one script can train a model and then apply it to a stream.
    fn training_mode(
        &self,
        model: &Model,
        query: &Query,
        state: &SessionState,
    ) -> Result<RuntimeMode, PlanError> {
        let refuse = |message| Err(PlanError::new(SqlErrorCode::Invalid, message));
        match (is_online(&model.options), self.binder(state, RuntimeMode::Batch).unbounded(query)?) {
            (false, None) => Ok(RuntimeMode::Batch),
            (false, Some(table)) => refuse(format!(
                "table `{table}` is unbounded: bound it with its options, or set the model's option \
                 `online` to `true`"
            )),
            (true, Some(_)) if self.options.get(&CHECKPOINT_INTERVAL)?.is_zero() => refuse(format!(
                "online training publishes the model at each checkpoint: set `{}`",
                CHECKPOINT_INTERVAL.name
            )),
            (true, _) => Ok(RuntimeMode::Streaming),
        }
    }

    /// Returns the option `path`, or its default. A replaced model keeps its folder, in which running jobs
    /// look for new versions. Any other gets a new one, because a renamed or dropped model may still use the
    /// old.
    fn weights_folder(
        &self,
        path: &TablePath,
        ddl: &ModelDdl,
        model: &Model,
        job: JobId,
    ) -> Result<String, PlanError> {
        let replaced = self.catalogs.stored_model(path, ddl.temporary);
        let replaced =
            replaced.filter(|old| Provider::of(&old.options).is_ok_and(|old| old == Provider::Trained));
        if let Some(folder) = model.options.get(PATH).or_else(|| replaced?.options.get(PATH)) {
            return Ok(folder.clone());
        }
        let lasting = self.lasting_version(&path.catalog).filter(|_| !ddl.temporary);
        let (name, configured) = (folder_name(&path.table), self.options.get(&MODEL_DIR)?);
        // A script that is replayed reads the same version of the catalog, and so finds the same folder.
        let in_catalog = |version| format!("{}/{name}-{version}", folder_name(&path.database));
        match (lasting, self.target) {
            (Some((version, _)), _) if !configured.is_empty() => {
                Ok(format!("{}/{}/{}", configured.trim_end_matches('/'), path.catalog, in_catalog(version)))
            }
            (Some((version, Some(CatalogAddress::Folder(catalog)))), _) => {
                Ok(format!("{}/models/{}", catalog.display(), in_catalog(version)))
            }
            (None, Target::Embedded { .. }) => {
                Ok(format!("{}/{name}-{job}", self.connectors.temporary_dir()?))
            }
            (lasting, _) => {
                let or = match (lasting, self.catalogs.get_model(&ddl.name)) {
                    (Some(_), _) => format!(", or set `{}`", MODEL_DIR.name),
                    (None, Ok((found, _))) if self.catalogs.model_lasts(&found) => {
                        format!(". To train the lasting model `{found}`, write its full name")
                    }
                    (None, _) => String::new(),
                };
                let message = format!(
                    "model `{path}` needs a folder for its weights that all JobManagers and workers reach: \
                     give it the option `{PATH}`{or}"
                );
                Err(ddl.name.error(SqlErrorCode::InvalidOption, message).into())
            }
        }
    }
}

/// Escapes all that a file system or a URL might give a meaning.
pub(super) fn folder_name(name: &str) -> String {
    let escaped = |byte: u8| match byte {
        b'_' | b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' => char::from(byte).to_string(),
        _ => format!("-{byte:02x}"),
    };
    name.bytes().map(escaped).collect()
}

/// Converts the columns of a trained model.
pub(super) fn declared_columns(fields: Vec<Field>) -> Result<Vec<TableColumn>, PlanError> {
    Ok(TableColumn::physical(&sql_type::columns(&Schema::new(fields))?)?)
}
