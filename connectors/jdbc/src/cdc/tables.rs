//! Finds the tables in the database that the declared tables read, and maps their columns.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    guarantees::LossPolicy,
    source::LoggedTable,
};
use thalweg_graph::table::{Column, TableDescriptor};
use thalweg_plan::{sql_type::SqlType, stream::changelog::with_weight};

use super::{
    options::CdcOptions,
    snapshot::SnapshotProgress,
    state::{ReaderState, TableState},
};
use crate::{
    driver::{Connection, Select, change_log::CapturedTable},
    relation::Relation,
    schema::{self, Mapped, TableName},
};

pub const ACTION: &str = "read the changes of";

/// A table as the job has declared it.
pub struct DeclaredTable {
    /// Stays the same when other tables are added to the job.
    pub id: String,
    pub options: CdcOptions,
    /// The schema of the emitted batches, with the weight.
    pub schema: SchemaRef,
    /// For each column but the weight, its metadata key if it has one.
    pub metadata: Vec<Option<String>>,
    /// The declared columns, also those that are not read.
    pub columns: Vec<Column>,
    pub primary_key: Vec<String>,
    pub policy: LossPolicy,
}

impl DeclaredTable {
    /// `schema` has the columns that are read.
    pub fn new(env: &Environment, table: &TableDescriptor, id: String, schema: &SchemaRef) -> Result<Self> {
        let key_of = |name: &String| {
            table
                .metadata
                .iter()
                .find(|metadata| metadata.column.name == *name)
                .map(|found| found.key.clone())
        };
        Ok(Self {
            id,
            options: CdcOptions::revealed(env, table)?,
            schema: with_weight(schema),
            metadata: schema.fields().iter().map(|field| key_of(field.name())).collect(),
            columns: table.columns.clone(),
            primary_key: table.primary_key.clone(),
            policy: LossPolicy::of(table),
        })
    }

    pub fn all_of(env: &Environment, tables: &[LoggedTable]) -> Result<Vec<Self>> {
        let mut all: Vec<Self> = Vec::new();
        for (position, LoggedTable { scan, schema, .. }) in tables.iter().enumerate() {
            let table = &scan.table;
            let earlier =
                tables[..position].iter().filter(|other| other.scan.table.path == table.path).count();
            let declared = Self::new(env, table, format!("{} {}", table.path, earlier + 1), schema)?;
            // Otherwise a table could be read with the stored password of another.
            if all.first().is_some_and(|first| first.options.secrets != declared.options.secrets) {
                return Err(Error::InvalidOption(format!(
                    "tables `{}` and `{}` share a connection, and have different passwords: give both the same",
                    tables[0].scan.table.path, table.path
                )));
            }
            all.push(declared);
        }
        Ok(all)
    }

    /// Describes the tables that this one reads, each with its state. The state's `key` is the stored one.
    pub async fn captured(
        &self,
        connection: &dyn Connection,
        state: Option<&ReaderState>,
    ) -> Result<Vec<(CapturedTable, TableState)>> {
        let stored = state.iter().flat_map(|state| state.tables.iter());
        let stored = Vec::from_iter(stored.filter(|(_, table)| table.declared == self.id));
        let fields = self.schema.fields().iter().zip(&self.metadata).filter(|(_, key)| key.is_none());
        let physical = Schema::new(Vec::from_iter(fields.map(|(field, _)| Arc::clone(field))));
        let mut captured = Vec::new();
        let names = match &self.options.synced {
            Some(name) => vec![name.clone()],
            None => matching(&self.options, connection).await?,
        };
        if self.options.is_upsert && names.len() > 1 {
            self.policy.found(
                "`changelog-mode` is `upsert`, so rows of the pattern's tables with the same key would replace each \
                 other: set it to `all`, or declare each table by itself",
            )?;
        }
        for name in names {
            let relation = describe(&self.options, connection, &name).await?;
            self.check(&relation)?;
            let id = format!("{}: {}", self.id, relation.table.sql);
            let known = stored.iter().find(|(known, _)| **known == id).map(|(_, table)| *table);
            if known.is_some_and(|table| table.is_gone) {
                self.policy.found(format!(
                    "{} was dropped or left out and is back, and its copy may have rows of the former table: drop \
                     that copy before you restore the job",
                    relation.table.sql
                ))?;
            }
            let mut own = match known.filter(|table| !table.is_gone) {
                Some(table) => table.clone(),
                None => {
                    // A table that has come to match a pattern has rows that the job has not seen.
                    let has_snapshot = self.options.has_snapshot || !stored.is_empty();
                    let progress =
                        if has_snapshot { SnapshotProgress::Unread } else { SnapshotProgress::Done };
                    TableState {
                        declared: self.id.clone(),
                        key: Vec::new(),
                        progress,
                        added: Default::default(),
                        is_gone: false,
                    }
                }
            };
            let is_synced = self.options.synced.is_some();
            if is_synced {
                own.added.update(
                    self.columns.iter().map(|column| column.name.clone()).collect(),
                    &mut own.progress,
                );
            }
            let is_past_snapshot = known.is_some() && own.progress == SnapshotProgress::Done;
            let columns = mapped(&relation, &physical, self.options.is_postgres && is_past_snapshot)?;
            let select = Select::of(&relation.table, columns, self.options.chunk_rows);
            let table = CapturedTable {
                id,
                name,
                // Nobody has declared the types, so a value that does not fit is an error, and is not rounded.
                select: Select { is_copy: is_synced, is_inferred: is_synced, ..select },
                needs_snapshot: own.progress != SnapshotProgress::Done,
                is_synced,
                key_columns: 0,
                is_upsert: self.options.is_upsert,
                zone: self.options.zone,
                policy: self.policy.clone(),
            };
            captured.push((table, own));
        }
        for (id, _) in stored.iter().filter(|(id, _)| captured.iter().all(|(table, _)| table.id != **id)) {
            let name = id.strip_prefix(&self.id).unwrap_or(id).trim_start_matches([':', ' ']);
            self.policy.found(format!(
                "it no longer reads {name}, whose rows it has emitted; restore with the `table-name` that the job \
                 had, or start the job without state"
            ))?;
        }
        Ok(captured)
    }

    fn check(&self, relation: &Relation) -> Result<()> {
        let table = &relation.table;
        let reasons = [
            (table.is_view, "is a view"),
            (table.has_children, "has inheriting tables"),
            (!table.is_transactional, "lacks transactions, as MyISAM does"),
        ];
        if let Some((_, reason)) = reasons.iter().find(|(applies, _)| *applies) {
            return Err(Error::Invalid(format!(
                "{} {reason}, so the log does not have its changes in order: leave it out of `table-name`",
                relation.described()
            )));
        }
        let declared = self.primary_key.iter().map(|name| Ok(relation.column(name)?.name.clone()));
        let declared = declared.collect::<Result<Vec<_>>>()?;
        let is_same = declared.len() == table.primary_key.len()
            && declared.iter().all(|name| table.primary_key.contains(name));
        if self.options.is_upsert && !is_same {
            return Err(Error::Invalid(format!(
                "`changelog-mode` is `upsert`, so the declared primary key must be that of {}, which is ({})",
                relation.described(),
                table.primary_key.join(", ")
            )));
        }
        let key = self.columns.iter().filter(|column| self.primary_key.contains(&column.name));
        for Column { name, data_type, .. } in key.filter(|_| self.options.is_upsert) {
            let stored = relation.column(name)?;
            if data_type.parse().is_ok_and(|declared| may_round(&declared, stored)) {
                return Err(Error::Invalid(format!(
                    "`changelog-mode` is `upsert`, and the key `{name}` is {}, two values of which may be the same \
                     {data_type}: declare it STRING",
                    stored.definition
                )));
            }
        }
        Ok(())
    }
}

/// PostgreSQL's log has text, so with `reads_only_log` an integer that was widened is read for as long as it fits.
fn mapped(relation: &Relation, schema: &Schema, reads_only_log: bool) -> Result<Vec<Mapped>> {
    let mut columns = Vec::new();
    for field in schema.fields() {
        let column = relation.mapped(field)?;
        let is_integer = column.column.inferred.as_ref().is_some_and(DataType::is_integer);
        if reads_only_log && is_integer && field.data_type().is_integer() {
            columns.push(column);
        } else {
            columns.extend(relation.readable(&Schema::new([Arc::clone(field)]))?);
        }
    }
    Ok(columns)
}

fn may_round(declared: &SqlType, stored: &schema::Column) -> bool {
    let inferred = stored.inferred.as_ref().and_then(|inferred| SqlType::from_arrow(inferred).ok());
    match (declared, inferred) {
        (SqlType::String | SqlType::Varchar(_) | SqlType::Char(_), _) => false,
        _ if stored.definition == "numeric" => true,
        (SqlType::Decimal(_, scale), Some(SqlType::Decimal(_, stored))) => *scale < stored,
        (_, Some(SqlType::Decimal(_, scale))) => scale > 0,
        (SqlType::Float, Some(SqlType::Double)) => true,
        (_, inferred) => inferred.is_some_and(|inferred| {
            declared.with_stored_digits().second_digits().unwrap_or(0) < inferred.second_digits().unwrap_or(0)
        }),
    }
}

/// Returns the names of the tables that the options match. There is at least one.
pub async fn matching(options: &CdcOptions, connection: &dyn Connection) -> Result<Vec<TableName>> {
    if options.schema.is_name() && options.table.is_name() {
        return Ok(vec![TableName {
            schema: Some(options.schema.text.clone()),
            name: options.table.text.clone(),
        }]);
    }
    let rows = connection.query(options.database.dialect.find_logged_tables()).await;
    let rows = rows.map_err(|error| options.database.failed(ACTION, &options.table.text, error))?;
    let names =
        Vec::from_iter(rows.into_iter().filter_map(TableName::of_row).filter(|name| options.matches(name)));
    if names.is_empty() {
        return Err(Error::Invalid(format!(
            "no table that the user may read matches `{}` in `{}`: check `table-name` and the user's privileges",
            options.table.text, options.schema.text
        )));
    }
    Ok(names)
}

pub async fn describe(
    options: &CdcOptions,
    connection: &dyn Connection,
    name: &TableName,
) -> Result<Relation> {
    let written = format!("{}.{}", name.schema.as_deref().unwrap_or_default(), name.name);
    let table =
        connection.describe(name).await.map_err(|error| options.database.failed(ACTION, &written, error))?;
    Ok(Relation { table: Arc::new(table), dialect: options.database.dialect, written })
}
