//! Answers Flight SQL's questions about catalogs, databases, tables and keys from a copy of a SQL session.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int32Array, RecordBatch, StringArray, new_null_array},
    compute::kernels::comparison::like,
    datatypes::{DataType, Field, Schema},
};
use arrow_flight::sql::{Command, CommandGetPrimaryKeys, CommandGetTables};
use thalweg_graph::{JobId, table::TablePath};
use thalweg_sql::{Session, catalog::Entry};

use super::{quoting, results::sent_schema, server_info, status::unsupported};
use crate::{
    columns,
    error::{Result, internal},
};

const TABLE: &str = "TABLE";
const VIEW: &str = "VIEW";

/// Returns the rows of a command that asks for metadata.
pub async fn metadata(mut session: Session, command: Command) -> Result<RecordBatch> {
    let batch = match command {
        Command::CommandGetSqlInfo(request) => server_info::sql_info(request),
        Command::CommandGetXdbcTypeInfo(request) => server_info::type_info(request),
        Command::CommandGetCatalogs(request) => {
            let mut rows = request.into_builder();
            session.catalogs().catalogs.keys().for_each(|catalog| rows.append(catalog));
            rows.build()
        }
        Command::CommandGetDbSchemas(request) => {
            let databases = databases(&mut session, request.catalog.as_deref()).await?;
            let mut rows = request.into_builder();
            databases.into_iter().for_each(|(catalog, database)| rows.append(catalog, database));
            rows.build()
        }
        Command::CommandGetTableTypes(request) => {
            let mut rows = request.into_builder();
            [TABLE, VIEW].into_iter().for_each(|kind| rows.append(kind));
            rows.build()
        }
        Command::CommandGetTables(request) => Ok(tables(&mut session, request).await?),
        Command::CommandGetPrimaryKeys(request) => Ok(primary_key(&mut session, request).await?),
        Command::CommandGetImportedKeys(_)
        | Command::CommandGetExportedKeys(_)
        | Command::CommandGetCrossReference(_) => Ok(no_foreign_keys()),
        other => return Err(unsupported(format!("`{}`", other.type_url()))),
    };
    batch.map_err(internal)
}

/// Completes a table's name with the current catalog and database, and finds a lasting table below them.
pub fn table_path(
    session: &Session,
    catalog: Option<String>,
    database: Option<String>,
    table: String,
) -> TablePath {
    let catalogs = session.catalogs();
    let catalog = catalog.filter(|name| !name.is_empty()).unwrap_or_else(|| catalogs.current_catalog.clone());
    let default = match catalog == catalogs.current_catalog {
        true => catalogs.current_database.as_deref(),
        false => catalogs.catalogs.get(&catalog).map(|other| other.first_database()),
    };
    let database =
        database.filter(|name| !name.is_empty()).unwrap_or_else(|| default.unwrap_or_default().to_owned());
    let path = TablePath { catalog, database, table };
    catalogs.path_below(&path).unwrap_or(path)
}

/// Makes the session know a table's definition. An external catalog reads only the tables that a statement names.
pub async fn load(session: &mut Session, path: &TablePath) {
    // A table that cannot be described then has no columns.
    let _ = ask_external(session, &path.catalog, &format!("DESCRIBE {}", quoting::path(path))).await;
}

async fn ask_external(session: &mut Session, catalog: &str, statement: &str) -> Result<()> {
    if session.catalogs().is_external(catalog) {
        for statement in Session::parse(statement)? {
            session.execute(&statement, JobId(0)).await?;
        }
    }
    Ok(())
}

/// Lists the databases of the `wanted` catalog, or of all catalogs that can be reached.
async fn databases(session: &mut Session, wanted: Option<&str>) -> Result<Vec<(String, String)>> {
    let names = session.catalogs().catalogs.keys().filter(|name| wanted.is_none_or(|wanted| wanted == *name));
    let mut found = Vec::new();
    for catalog in Vec::from_iter(names.cloned()) {
        match ask_external(session, &catalog, &format!("SHOW DATABASES FROM {}", quoting::name(&catalog)))
            .await
        {
            Ok(()) => {
                let databases = session.catalogs().get_catalog(&catalog)?.databases.keys();
                found.extend(databases.map(|database| (catalog.clone(), database.clone())));
            }
            Err(error) if wanted.is_some() => return Err(error),
            Err(error) => tracing::warn!(catalog, ?error, "leaving out a catalog that cannot be listed"),
        }
    }
    Ok(found)
}

async fn tables(session: &mut Session, request: CommandGetTables) -> Result<RecordBatch> {
    let mut rows = request.clone().into_builder();
    // The builder filters too, but only after every table has been described.
    for (catalog, database) in databases(session, request.catalog.as_deref()).await? {
        if !is_like(&database, request.db_schema_filter_pattern.as_deref()) {
            continue;
        }
        let listing = format!("SHOW TABLES FROM {}.{}", quoting::name(&catalog), quoting::name(&database));
        ask_external(session, &catalog, &listing).await?;
        let entries = session.catalogs().list(&catalog, &database)?.into_iter();
        let wanted = entries.filter(|(table, _)| {
            is_like(table, request.table_name_filter_pattern.as_deref())
                && session.catalogs().has_own(&catalog, &database, table)
        });
        let wanted = Vec::from_iter(wanted.map(|(table, entry)| (table, matches!(entry, Entry::View(_)))));
        for (table, is_view) in wanted {
            let path = TablePath { catalog: catalog.clone(), database: database.clone(), table };
            let mut schema = Schema::empty();
            if request.include_schema {
                load(session, &path).await;
                // One table with a broken computed column must not hide the others.
                schema = sent_schema(&columns::schema(&session.columns(&path).unwrap_or_default())?, false);
            }
            let kind = if is_view { VIEW } else { TABLE };
            rows.append(&catalog, &database, &path.table, kind, &schema).map_err(internal)?;
        }
    }
    rows.build().map_err(internal)
}

fn is_like(name: &str, pattern: Option<&str>) -> bool {
    pattern.is_none_or(|pattern| {
        let matches = like(&StringArray::from(vec![name]), &StringArray::new_scalar(pattern));
        matches.is_ok_and(|matches| matches.value(0))
    })
}

async fn primary_key(session: &mut Session, request: CommandGetPrimaryKeys) -> Result<RecordBatch> {
    let path = table_path(session, request.catalog, request.db_schema, request.table);
    load(session, &path).await;
    let key = match session.catalogs().find(&path) {
        Some(Entry::Table(table)) => table.primary_key.as_ref(),
        Some(Entry::View(_)) | None => None,
    };
    let columns = key.map(|key| key.columns.clone()).unwrap_or_default();
    let count = columns.len();
    let repeated = |text: &str| Arc::new(StringArray::from(vec![text; count])) as ArrayRef;
    let name = key
        .and_then(|key| key.name.as_deref())
        .map_or_else(|| new_null_array(&DataType::Utf8, count), repeated);
    let rows = RecordBatch::try_from_iter_with_nullable([
        ("catalog_name", repeated(&path.catalog), true),
        ("db_schema_name", repeated(&path.database), true),
        ("table_name", repeated(&path.table), false),
        ("column_name", Arc::new(StringArray::from(columns)) as ArrayRef, false),
        ("key_name", name, true),
        ("key_sequence", Arc::new(Int32Array::from_iter_values(1..=count as i32)) as ArrayRef, false),
    ]);
    rows.map_err(internal)
}

fn no_foreign_keys() -> RecordBatch {
    let names =
        [("catalog_name", true), ("db_schema_name", true), ("table_name", false), ("column_name", false)];
    let of_side =
        |side| names.map(|(name, nullable)| Field::new(format!("{side}_{name}"), DataType::Utf8, nullable));
    let of_key = [
        Field::new("key_sequence", DataType::Int32, false),
        Field::new("fk_key_name", DataType::Utf8, true),
        Field::new("pk_key_name", DataType::Utf8, true),
        Field::new("update_rule", DataType::UInt8, false),
        Field::new("delete_rule", DataType::UInt8, false),
    ];
    let fields = of_side("pk").into_iter().chain(of_side("fk")).chain(of_key);
    RecordBatch::new_empty(Arc::new(Schema::new(Vec::from_iter(fields))))
}
