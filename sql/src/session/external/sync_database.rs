//! Plans `CALL system.sync_database(..)`: one streaming job that copies each table of a pattern into a catalog.
//!
//! Planning creates and extends the target's tables. The job's source fails when the database's schema changes,
//! and the job is then planned again, and goes on from its last checkpoint.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::execution::SessionState;
use thalweg_graph::{
    JobId, RuntimeMode, SqlError,
    change_log::FOLLOWS_SCHEMA,
    options::{CHECKPOINT_INTERVAL, NOT_NULL_ENFORCER, PARALLELISM_DEFAULT, UPSERT_MATERIALIZE},
    sql_error::SqlErrorCode,
    table::{Column, TableDescriptor, TablePath},
};
use thalweg_plan::{
    external_catalog::{ExternalCatalog, ExternalEntry, SyncTarget},
    guarantees::{ON_DATA_LOSS, allows_data_loss},
    sql_type::SqlType,
    step::SYNC_DATABASE,
};

use crate::{
    catalog::Table,
    error::PlanError,
    parser,
    planner::Root,
    session::{DONE, Outcome, Session, change_log::required, create_table::select},
};

/// A schema change is followed from a checkpoint, so the job takes them even if the session does not ask for any.
const INTERVAL: &str = "10 s";
const GUARANTEE: &str = "sink.delivery-guarantee";
/// Each table has a task, and a connection or open files.
const TABLES_MAX: usize = 1_000;

impl Session {
    pub(super) async fn sync_job(
        &self,
        arguments: &BTreeMap<String, String>,
        text: &str,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        let source = self.logged_table(SYNC_DATABASE, arguments)?;
        let target = parser::parse_name(required(SYNC_DATABASE, arguments, "target")?)?;
        let (name, database) = self.catalogs.resolve_database(&target)?;
        self.catalogs.get_catalog(&name)?;
        let catalog = self.catalogs.is_external(&name).then(|| self.external_source(&name)).transpose()?;
        let Some((catalog, ddl)) = catalog.as_deref().and_then(|it| Some((it, it.as_sync_target()?))) else {
            let message = format!(
                "catalog `{name}` cannot be a target: name a database of an `iceberg` or `jdbc` catalog, such as \
                 'lake.shop'"
            );
            return Err(PlanError::new(SqlErrorCode::Unsupported, message));
        };
        let mut tables = BTreeMap::new();
        for table in self.connectors.synced_tables(&source).await? {
            let own = &table.path.table;
            let stored = if catalog.ignores_case() { own.to_lowercase() } else { own.clone() };
            let path = TablePath { catalog: name.clone(), database: database.clone(), table: stored };
            let problem = match () {
                () if ddl.is_source(&path, &table) => "is its own source: name another database in `target`",
                () if tables.contains_key(&path) => "would get two tables: narrow the source's patterns",
                () if tables.len() == TABLES_MAX => {
                    "exceeds the limit of 1,000 tables: divide them among jobs"
                }
                () => {
                    tables.insert(path, table);
                    continue;
                }
            };
            return Err(PlanError::new(SqlErrorCode::Invalid, format!("`{path}` {problem}")));
        }
        if self.lasting.is_rehearsal {
            return Ok(DONE);
        }
        let session = self.for_sync()?;
        let state = session.state();
        let mut roots = Vec::with_capacity(tables.len());
        for (path, mut table) in tables {
            let mut target = fitted_table(catalog, ddl, &path, &table).await?;
            if target.connector() == "jdbc" {
                target.options.insert(GUARANTEE.to_owned(), "exactly-once".to_owned());
            }
            let options =
                arguments.iter().filter_map(|(key, value)| Some((key.strip_prefix("options.")?, value)));
            target.options.extend(options.map(|(key, value)| (key.to_owned(), value.clone())));
            table.path.table = format!("{}.{}", source.path.table, table.path.table);
            roots.push(session.copy_root(&table, target, &state).await?);
        }
        let mut graph = session.plan(roots, text, job, &state, RuntimeMode::Streaming).await?;
        graph.options.0.insert(FOLLOWS_SCHEMA.to_owned(), true.to_string());
        Ok(Outcome::Job(Box::new(graph)))
    }

    /// Returns the session with the options of such a job.
    fn for_sync(&self) -> Result<Box<Session>, PlanError> {
        let mut session = Box::new(self.clone());
        let mut set = |name: &str, value: &str| session.options.0.insert(name.to_owned(), value.to_owned());
        // State with a table's rows would not fit the next plan, and the keys are unique anyway.
        set(UPSERT_MATERIALIZE.name, "NONE");
        set(NOT_NULL_ENFORCER.name, "ERROR");
        if self.options.get(&CHECKPOINT_INTERVAL)?.is_zero() {
            set(CHECKPOINT_INTERVAL.name, INTERVAL);
        }
        // The tables' tasks run side by side already, and more subtasks would write smaller files.
        if self.options.get(&PARALLELISM_DEFAULT)? == 0 {
            set(PARALLELISM_DEFAULT.name, "1");
        }
        Ok(session)
    }

    async fn copy_root(
        &self,
        source: &TableDescriptor,
        target: TableDescriptor,
        state: &SessionState,
    ) -> Result<Root, PlanError> {
        let binder = self.binder(state, RuntimeMode::Streaming);
        let names = target.columns.iter().filter_map(|column| find(&source.columns, &column.name));
        let rows = select(binder.bind_scan(source).await?, names.map(|column| column.name.as_str()))?;
        let path = target.path.clone();
        let insert = binder.bind_fill(&path, &Table::of(target)?, rows, false)?;
        // The undo log of any other sink has rows with the columns of the last plan.
        if !self.connectors.sink_guarantees(&insert.sink).is_some_and(|it| it.is_staged()) {
            let message = format!("`{SYNC_DATABASE}` writes `{path}` exactly once: leave out `{GUARANTEE}`");
            return Err(PlanError::new(SqlErrorCode::Unsupported, message));
        }
        self.sink_root(insert)
    }
}

/// Makes the table at `path` hold the rows of `source`. Returns it with only the columns that `source` has.
async fn fitted_table(
    catalog: &dyn ExternalCatalog,
    ddl: &dyn SyncTarget,
    path: &TablePath,
    source: &TableDescriptor,
) -> Result<TableDescriptor, SqlError> {
    let find_table = || async {
        match catalog.lookup(path).await? {
            Some(ExternalEntry::Table(table)) => Ok::<_, SqlError>(Some(table.descriptor)),
            Some(ExternalEntry::View(_)) | None => Ok(None),
        }
    };
    let mut target = find_table().await?;
    match &target {
        None => {
            let table = TableDescriptor { path: path.clone(), options: BTreeMap::new(), ..source.clone() };
            ddl.create_synced_table(&table).await?;
            target = find_table().await?;
        }
        Some(found) => {
            let changed = changed_columns(source, found)?;
            if !changed.is_empty() {
                ddl.extend_table(found, &changed).await?;
                target = find_table().await?;
            }
        }
    }
    let mut target =
        target.ok_or_else(|| invalid(format!("`{path}` was created, but the catalog lacks it")))?;
    // The catalog may have taken a narrower type than it was asked for.
    if let Some(Column { name, data_type, .. }) = changed_columns(source, &target)?.first() {
        return Err(invalid(format!(
            "column `{name}` of `{path}` cannot hold {data_type}: leave the table out of `table-name`"
        )));
    }
    target.columns.retain(|column| find(&source.columns, &column.name).is_some());
    Ok(target)
}

/// Returns the columns that `target` must add or widen. Fails for any other difference.
fn changed_columns(source: &TableDescriptor, target: &TableDescriptor) -> Result<Vec<Column>, SqlError> {
    let path = &target.path;
    let start_over = format!("drop `{path}` and start the job without state");
    let key =
        |table: &TableDescriptor| BTreeSet::from_iter(table.primary_key.iter().map(|it| it.to_lowercase()));
    if key(source) != key(target) {
        return Err(invalid(format!(
            "`{path}` has the primary key ({}), and its source has ({}): {start_over}",
            target.primary_key.join(", "),
            source.primary_key.join(", ")
        )));
    }
    let lost = target.columns.iter().find(|column| find(&source.columns, &column.name).is_none());
    if let Some(Column { name, .. }) = lost.filter(|_| !allows_data_loss(source)) {
        return Err(invalid(format!(
            "`{path}` has the column `{name}`, which its source lacks: drop or rename it there too (in Iceberg, with \
             Spark), and restore the job; to leave it unwritten, set the source's option `{ON_DATA_LOSS}` to `warn`"
        )));
    }
    let holds = |one: &Column, other: &Column| {
        let types = one.data_type.parse::<SqlType>().ok().zip(other.data_type.parse::<SqlType>().ok());
        types.is_some_and(|(one, other)| one.holds(&other))
    };
    let mut changed = Vec::new();
    for column in &source.columns {
        match find(&target.columns, &column.name) {
            None => changed.push(column.clone()),
            Some(stored) if holds(stored, column) => {}
            Some(stored) if holds(column, stored) => {
                changed.push(Column { data_type: column.data_type.clone(), ..stored.clone() });
            }
            Some(Column { name, data_type, .. }) => {
                return Err(invalid(format!(
                    "column `{name}` of `{path}` is {data_type}, and that of its source {}: {start_over}",
                    column.data_type
                )));
            }
        }
    }
    Ok(changed)
}

/// Finds a column by its exact name, or else in another case.
fn find<'a>(columns: &'a [Column], name: &str) -> Option<&'a Column> {
    let exact = columns.iter().find(|column| column.name == name);
    exact.or_else(|| columns.iter().find(|column| column.name.to_lowercase() == name.to_lowercase()))
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlErrorCode::Invalid, message)
}
