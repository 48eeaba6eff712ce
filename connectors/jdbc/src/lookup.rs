//! Keyed lookups in PostgreSQL. One statement fetches many keys, and concurrent requests are pipelined on one
//! connection.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, RecordBatch},
    datatypes::{Schema, SchemaRef},
};
use async_trait::async_trait;
use thalweg_connector_core::{
    error::{Error, Result},
    lookup::KeyedSource,
};
use thalweg_graph::table::TableDescriptor;
use tokio::sync::Mutex;
use tokio_postgres::{Statement, types::ToSql};

use crate::{
    decode, encode::Column, options::JdbcOptions, relation::Relation, session::Session, types::wire_type,
};

/// Fetches the rows of a `jdbc` table by key, for lookup joins.
pub struct JdbcLookup {
    options: JdbcOptions,
    /// The columns to return.
    schema: SchemaRef,
    key: Schema,
    /// `None` until the first lookup.
    connection: Mutex<Option<Arc<LookupConnection>>>,
}

struct LookupConnection {
    session: Session,
    lookup_query: Statement,
}

impl JdbcLookup {
    /// Creates a lookup that returns the `schema` columns for values of the `key` columns. It connects on
    /// first use.
    pub fn new(table: &TableDescriptor, schema: SchemaRef, key: Schema) -> Result<Self> {
        Ok(Self { options: JdbcOptions::of(table)?, schema, key, connection: Mutex::default() })
    }

    /// Returns the connection, opening a new one if it is missing or closed.
    async fn connection(&self) -> Result<Arc<LookupConnection>> {
        let mut current = self.connection.lock().await;
        if let Some(connection) = current.as_ref().filter(|connection| !connection.session.client.is_closed())
        {
            return Ok(Arc::clone(connection));
        }
        let session = Session::open(&self.options).await?;
        let relation = Relation::of(&session, &self.options).await?;
        let lookup_query = lookup_query(&relation, &self.schema, &self.key)?;
        let lookup_query =
            session.client.prepare(&lookup_query).await.map_err(|error| session.failed("read", error))?;
        let connection = Arc::new(LookupConnection { session, lookup_query });
        *current = Some(Arc::clone(&connection));
        Ok(connection)
    }
}

#[async_trait]
impl KeyedSource for JdbcLookup {
    async fn rows_of(&self, keys: &[ArrayRef]) -> Result<Vec<RecordBatch>> {
        let connection = self.connection().await?;
        let columns = keys.iter().map(Column::of).collect::<Result<Vec<_>>>()?;
        let columns: Vec<&(dyn ToSql + Sync)> = columns.iter().map(|column| column as _).collect();
        let rows = connection.session.client.query(&connection.lookup_query, &columns).await;
        let rows = rows.map_err(|error| connection.session.failed("read", error))?;
        Ok(vec![decode::batch(&rows, &self.schema)?])
    }
}

/// Builds the lookup query. A single-column key uses `= ANY($1)`, for which PostgreSQL picks an index
/// regardless of statistics. A composite key joins with `unnest` of the key arrays.
fn lookup_query(relation: &Relation, schema: &SchemaRef, key: &Schema) -> Result<String> {
    let columns = schema.fields().iter().map(|field| relation.read(field)).collect::<Result<Vec<_>>>()?;
    let mut arrays = Vec::with_capacity(key.fields().len());
    for (position, field) in key.fields().iter().enumerate() {
        let wire = wire_type(field.data_type())
            .ok_or_else(|| Error::Internal(format!("column `{}` cannot be a key", field.name())))?;
        // Check the key column's type even if the column is not selected.
        relation.read(field)?;
        arrays.push(format!("${}::{wire}[]", position + 1));
    }
    if let ([field], [array]) = (&key.fields()[..], &arrays[..]) {
        let values = relation.written(field, array)?;
        let values = if values == *array { values } else { format!("{values}[]") };
        let name = relation.quoted(field.name())?;
        return Ok(format!(
            "SELECT {} FROM {} WHERE {name} = ANY({values})",
            columns.join(", "),
            relation.name
        ));
    }
    let equal = |(position, field): (usize, &Arc<arrow::datatypes::Field>)| {
        Ok(format!(
            "{} = {}",
            relation.quoted(field.name())?,
            relation.written(field, &format!("r.__key{position}"))?
        ))
    };
    let equal = key.fields().iter().enumerate().map(equal).collect::<Result<Vec<_>>>()?;
    let names: Vec<String> = (0..arrays.len()).map(|position| format!("__key{position}")).collect();
    Ok(format!(
        "SELECT {} FROM {}, unnest({}) AS r ({}) WHERE {}",
        columns.join(", "),
        relation.name,
        arrays.join(", "),
        names.join(", "),
        equal.join(" AND ")
    ))
}
