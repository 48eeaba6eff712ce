//! Describes what the metastore has under a name: a view, a table of Iceberg or Delta, or a table of this connector.

use thalweg_connector_core::{
    error::Result,
    options::{self, TableOptions},
};
use thalweg_formats::options::HIVE_SERDE;
use thalweg_graph::options::SqlDialect;
use thalweg_graph::table::{TableDescriptor, TablePath};
use thalweg_metastore::{Metastore, Table};
use thalweg_plan::external_catalog::{ExternalEntry, ExternalTable, ExternalView};

use crate::{
    definition::TableDefinition,
    error::refusal,
    options::{
        CONNECTOR, DATABASE, NTZ_COLUMNS, Options, READ_ONLY, TABLE, declared, is_table_property, owned,
    },
    spark, statistics,
    storage::FileEncoding,
};

/// Describes a table or view for the planner. `address` has the catalog's options that lead to the metastore.
pub async fn entry(
    metastore: &Metastore,
    address: &Options,
    path: &TablePath,
    table: Table,
) -> Result<ExternalEntry> {
    if table.kind == "VIRTUAL_VIEW" {
        return view(table).map(ExternalEntry::View);
    }
    let comment = table.parameters.get("comment").cloned();
    let mut descriptor = TableDescriptor {
        path: path.clone(),
        columns: Vec::new(),
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options: address.clone(),
    };
    descriptor.options.extend(owned([(DATABASE, table.database.as_str()), (TABLE, table.name.as_str())]));
    let mut column_comments = Options::new();
    // The metastore's columns of Iceberg and Delta tables are placeholders or stale, so their connectors find them.
    if table.parameters.get("table_type").is_some_and(|kind| kind.eq_ignore_ascii_case("iceberg")) {
        descriptor.options.extend(owned([("connector", "iceberg"), ("catalog-type", "hive")]));
    } else if spark::provider(&table).is_some_and(|provider| provider == "delta") {
        descriptor.options = owned([("connector", "delta"), ("path", spark::location(&table))]);
    } else {
        let definition = TableDefinition::of(table)?;
        descriptor.options.extend(options_of(&definition));
        descriptor.options.extend(statistics::options(metastore, &definition).await);
        (descriptor.columns, descriptor.partition_keys) = (definition.columns, definition.partition_keys);
        column_comments = definition.column_comments;
    }
    Ok(ExternalEntry::Table(ExternalTable { comment, column_comments, ..ExternalTable::new(descriptor) }))
}

/// Writers work from these options, without the metastore. A table that cannot be read is still described.
pub fn options_of(definition: &TableDefinition) -> Options {
    let mut all = owned([("connector", CONNECTOR), ("path", definition.location())]);
    if let Ok(FileEncoding { format, options }) = definition.encoding() {
        all.insert("format".to_owned(), format.name().to_owned());
        // A scan gets the hidden options of a SerDe from the metastore.
        all.extend(options.into_iter().filter(|(name, _)| !name.starts_with('$')));
    }
    all.extend(owned((!definition.is_spark_table()).then_some((HIVE_SERDE.name, "true"))));
    all.extend(definition.writable_encoding().err().map(|reason| (READ_ONLY.to_owned(), reason)));
    let ntz_names = spark::ntz_columns(&definition.table);
    let ntz_columns = definition
        .columns
        .iter()
        .enumerate()
        .filter(|(_, column)| ntz_names.contains(&column.name.to_lowercase()));
    let positions = Vec::from_iter(ntz_columns.map(|(position, _)| position.to_string()));
    if !positions.is_empty() {
        all.insert(NTZ_COLUMNS.to_owned(), positions.join(","));
    }
    // Other tools' properties may have the same names with other values, such as a codec that we lack.
    let known = declared(TableOptions(&all)).0;
    for (name, value) in definition.table.parameters.iter().filter(|(name, _)| is_table_property(name)) {
        let property = Options::from([(name.clone(), value.clone())]);
        if known.get(name).is_some_and(|option| options::check(CONNECTOR, &property, &[*option]).is_ok()) {
            all.extend(property);
        }
    }
    all
}

/// Describes a view of Hive or Spark.
pub fn view(view: Table) -> Result<ExternalView> {
    if view.parameters.contains_key("presto_view") || view.parameters.contains_key("metadata_location") {
        return Err(refusal(
            "read",
            &view,
            "it is a view of Trino, Presto or Iceberg; query its tables instead",
        ));
    }
    let is_of_spark = view
        .parameters
        .keys()
        .any(|key| key.starts_with("view.query.out.") || key == "spark.sql.create.version");
    let text = if view.expanded_view_text.is_empty() { &view.view_text } else { &view.expanded_view_text };
    Ok(ExternalView {
        dialect: if is_of_spark { SqlDialect::Spark } else { SqlDialect::Hive },
        query: [spark::view_query(&view, text), spark::view_options(&view)].concat(),
        database: spark::view_database(&view).unwrap_or_else(|| view.database.clone()),
        comment: view.parameters.get("comment").cloned(),
        columns: TableDefinition::of(view)?.columns,
    })
}
