//! Implements [`Connector`] for `mysql-cdc` and `postgres-cdc` tables.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::{catalog::TableProvider, execution::SendableRecordBatchStream};
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, TableCatalog, TableSource},
    error::{Error, Result},
    guarantees::SourceGuarantees,
    options::{DeclaredOptions, TableOptions},
    source::{OpenChangeLog, OpenScan, SourceReader},
};
use thalweg_database::table::{ScanPlan, ScanPlanner, ScanRequest, provider};
use thalweg_graph::{
    JobId,
    table::{MetadataColumn, TableDescriptor},
};
use thalweg_plan::{changelog_mode::ChangelogMode, connect::ChangeLogId, sql_type};
use tokio::sync::watch;

use super::{
    options::{self, CdcOptions},
    reader::LogReader,
    slots::SlotRemoval,
    synced_tables,
    tables::{self, DeclaredTable},
};
use crate::{
    driver::change_log::{LogSettings, OpenLog},
    relation::{self, Relation},
};

/// The connector of a database's changes.
#[derive(Debug, PartialEq, Eq)]
pub enum CdcConnector {
    MySql,
    Postgres,
}

impl Connector for CdcConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        let reading = Capabilities { catalog: Some(self), source: Some(self), ..Capabilities::default() };
        match self {
            Self::MySql => reading,
            Self::Postgres => {
                Capabilities { sink: Some(&SlotRemoval), committer: Some(&SlotRemoval), ..reading }
            }
        }
    }

    fn options(&self, _given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[&options::declared(*self == Self::Postgres)])
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        let options = CdcOptions::of(table)?;
        options.database.check_access(env)?;
        if options.is_upsert && table.primary_key.is_empty() && !table.columns.is_empty() {
            return Err(Error::Invalid(
                "`changelog-mode` is `upsert`, so the table needs a PRIMARY KEY".to_owned(),
            ));
        }
        table.metadata.iter().try_for_each(|metadata| self.check_metadata(metadata))?;
        relation::check_types(table, options.database.dialect)
    }

    fn has_metadata_columns(&self) -> bool {
        true
    }
}

impl CdcConnector {
    fn check_metadata(&self, MetadataColumn { column, key }: &MetadataColumn) -> Result<()> {
        let keys = ["database_name", "table_name", "op_ts", "row_kind", "schema_name"];
        let keys = if *self == Self::Postgres { &keys[..] } else { &keys[..4] };
        if !keys.contains(&key.as_str()) {
            let message = format!("there is no metadata `{key}`; the connector has `{}`", keys.join("`, `"));
            return Err(Error::Invalid(message));
        }
        let schema =
            sql_type::schema(std::slice::from_ref(column)).map_err(|error| Error::Invalid(error.message))?;
        let declared = schema.field(0).data_type();
        let (fits, expected) = match key.as_str() {
            "op_ts" => (matches!(declared, DataType::Timestamp(..)), "TIMESTAMP_LTZ(3)"),
            _ => (declared.is_string(), "STRING"),
        };
        let error = || {
            Error::Invalid(format!(
                "column `{}` has the metadata `{key}`: declare it {expected}",
                column.name
            ))
        };
        fits.then_some(()).ok_or_else(error)
    }
}

#[async_trait]
impl TableCatalog for CdcConnector {
    fn can_infer_schema(&self, table: &TableDescriptor) -> bool {
        CdcOptions::of(table).is_ok()
    }

    async fn infer_schema(&self, env: &Environment, table: &TableDescriptor) -> Result<Schema> {
        describe_first(env, table).await?.inferred()
    }

    async fn infer_primary_key(&self, env: &Environment, table: &TableDescriptor) -> Result<Vec<String>> {
        let options = CdcOptions::of(table)?;
        // The tables of a pattern may have the same keys.
        if !options.schema.is_name() || !options.table.is_name() {
            return Ok(Vec::new());
        }
        Ok(describe_first(env, table).await?.table.primary_key.clone())
    }
}

#[async_trait]
impl TableSource for CdcConnector {
    fn source_guarantees(&self, _table: &TableDescriptor) -> SourceGuarantees {
        // A slot frees the log before the newest checkpoint.
        SourceGuarantees { can_replay: *self == Self::MySql, ..SourceGuarantees::EXACT }
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        CdcOptions::of(table).is_err()
    }

    fn source_changes(&self, table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(if CdcOptions::of(table)?.is_upsert { ChangelogMode::Upsert } else { ChangelogMode::All })
    }

    async fn table_provider(
        &self,
        env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        self.validate(env, table)?;
        Ok(provider(table, schema, WholeLog))
    }

    fn open_scan(&self, _env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        let table = &request.scan.table.path;
        Err(Error::Unsupported(format!(
            "only a stream can read table `{table}`: use connector `jdbc` for a batch"
        )))
    }

    fn change_log(&self, table: &TableDescriptor) -> Option<ChangeLogId> {
        CdcOptions::of(table).ok().map(|options| options.id)
    }

    async fn synced_tables(
        &self,
        env: &Environment,
        table: &TableDescriptor,
    ) -> Result<Vec<TableDescriptor>> {
        synced_tables::list(env, table).await
    }

    async fn check_change_log(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        // The tables of a pattern need not have the same columns.
        let declared = DeclaredTable::new(env, table, String::new(), &Arc::new(Schema::empty()))?;
        let options = &declared.options;
        let connection = options.database.connect().await?;
        let captured = declared.captured(connection.as_ref(), None).await?;
        let mut tables = Vec::from_iter(captured.into_iter().map(|(table, _)| table));
        // The server would end the connection of a running job with the same id.
        let settings = LogSettings { server_id: None, ..options.log_settings(&[options], JobId(0), false) };
        let request = OpenLog {
            tables: &mut tables,
            restored: None,
            settings: &settings,
            confirmed: watch::channel(0).1,
        };
        connection
            .check_log(request)
            .await
            .map_err(|error| options.database.failed(tables::ACTION, &options.id.name, error))
    }

    fn open_change_log(
        &self,
        env: &Environment,
        request: OpenChangeLog<'_>,
    ) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(LogReader::new(env, &request)?))
    }
}

/// Plans no splits and pushes no filter down, because a log cannot be divided or filtered.
#[derive(Debug)]
struct WholeLog;

#[async_trait]
impl ScanPlanner for WholeLog {
    async fn plan(&self, _request: ScanRequest<'_>) -> Result<ScanPlan> {
        Ok(ScanPlan::default())
    }
}

async fn describe_first(env: &Environment, table: &TableDescriptor) -> Result<Relation> {
    let options = CdcOptions::revealed(env, table)?;
    let connection = options.database.connect().await?;
    let names = tables::matching(&options, connection.as_ref()).await?;
    tables::describe(&options, connection.as_ref(), &names[0]).await
}
