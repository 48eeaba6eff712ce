//! The sink's prepared INSERT and DELETE statements. Each takes one array parameter per column.

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use thalweg_connector_core::error::{Error, Result};
use tokio_postgres::{
    Statement,
    types::{ToSql, Type},
};

use crate::{encode::Column, options::JdbcOptions, relation::Relation, session::Session, types::wire_type};

/// A connection with the statements that write one table.
pub struct Target {
    session: Session,
    insert: Statement,
    /// `None` if the table has no primary key.
    delete: Option<Statement>,
}

impl Target {
    /// Connects and prepares the statements, which checks the schema against the database.
    pub async fn open(options: &JdbcOptions, schema: &SchemaRef, key: &[usize]) -> Result<Self> {
        let session = Session::open(options).await?;
        let relation = Relation::of(&session, options).await?;
        let insert = prepared(&session, &insert(&relation, schema, key)?).await?;
        let delete = match key {
            [] => None,
            key => Some(prepared(&session, &delete(&relation, schema, key)?).await?),
        };
        Ok(Self { session, insert, delete })
    }

    /// Inserts or upserts rows, and returns the number of bytes sent.
    pub async fn insert(&self, rows: &RecordBatch) -> Result<u64> {
        self.run(&self.insert, rows).await
    }

    /// Deletes rows by key, and returns the number of bytes sent.
    pub async fn delete(&self, keys: &RecordBatch) -> Result<u64> {
        match &self.delete {
            Some(delete) => self.run(delete, keys).await,
            None => Err(Error::Internal("cannot delete rows from a table without a primary key".to_owned())),
        }
    }

    /// Returns whether the database rejects the rows. The trial insert is always rolled back.
    pub async fn rejects(&mut self, rows: &RecordBatch) -> bool {
        let Ok(columns) = columns(rows) else { return true };
        let Ok(trial) = self.session.client.transaction().await else { return false };
        let outcome = trial.execute(&self.insert, &parameters(&columns)).await;
        let _ = trial.rollback().await;
        outcome.is_err()
    }

    async fn run(&self, statement: &Statement, rows: &RecordBatch) -> Result<u64> {
        let columns = columns(rows)?;
        let done = self.session.client.execute(statement, &parameters(&columns)).await;
        done.map_err(|error| self.session.failed("write to", error))?;
        Ok(columns.iter().map(|column| column.bytes() as u64).sum())
    }
}

/// Encodes each column as an array.
pub fn columns(rows: &RecordBatch) -> Result<Vec<Column>> {
    rows.columns().iter().map(Column::of).collect()
}

/// Borrows encoded columns as the parameters of a statement.
pub fn parameters(columns: &[Column]) -> Vec<&(dyn ToSql + Sync)> {
    columns.iter().map(|column| column as _).collect()
}

async fn prepared(session: &Session, sql: &str) -> Result<Statement> {
    // The statement casts its parameters, so no types are needed here.
    let types: &[Type] = &[];
    session.client.prepare_typed(sql, types).await.map_err(|error| session.failed("write to", error))
}

/// Builds a row source such as `unnest($1::int8[], $2::text[]) AS r (c0, c1)`.
pub fn rows(schema: &SchemaRef, columns: &[usize]) -> Result<String> {
    let mut arrays = Vec::with_capacity(columns.len());
    for (position, column) in columns.iter().enumerate() {
        let field = schema.field(*column);
        let wire = wire_type(field.data_type())
            .ok_or_else(|| Error::Internal(format!("column `{}` cannot be written", field.name())))?;
        arrays.push(format!("${}::{wire}[]", position + 1));
    }
    let names: Vec<String> = (0..columns.len()).map(|position| format!("c{position}")).collect();
    Ok(format!("unnest({}) AS r ({})", arrays.join(", "), names.join(", ")))
}

fn insert(relation: &Relation, schema: &SchemaRef, key: &[usize]) -> Result<String> {
    let all: Vec<usize> = (0..schema.fields().len()).collect();
    let quoted = |column: &usize| relation.quoted(schema.field(*column).name());
    let names = all.iter().map(quoted).collect::<Result<Vec<_>>>()?;
    let values = all.iter().map(|column| relation.written(schema.field(*column), &format!("r.c{column}")));
    let values = values.collect::<Result<Vec<_>>>()?;
    let insert = format!(
        "INSERT INTO {} ({}) SELECT {} FROM {}",
        relation.name,
        names.join(", "),
        values.join(", "),
        rows(schema, &all)?
    );
    if key.is_empty() {
        return Ok(insert);
    }
    let keys = key.iter().map(quoted).collect::<Result<Vec<_>>>()?.join(", ");
    let others = all.iter().filter(|column| !key.contains(column));
    let set: Vec<String> = others.map(|column| format!("{0} = EXCLUDED.{0}", names[*column])).collect();
    let conflict =
        if set.is_empty() { "NOTHING".to_owned() } else { format!("UPDATE SET {}", set.join(", ")) };
    Ok(format!("{insert} ON CONFLICT ({keys}) DO {conflict}"))
}

fn delete(relation: &Relation, schema: &SchemaRef, key: &[usize]) -> Result<String> {
    let equal = |(position, column): (usize, &usize)| {
        let field = schema.field(*column);
        let value = relation.written(field, &format!("r.c{position}"))?;
        Ok(format!("t.{} = {value}", relation.quoted(field.name())?))
    };
    let equal = key.iter().enumerate().map(equal).collect::<Result<Vec<_>>>()?.join(" AND ");
    Ok(format!("DELETE FROM {} AS t USING {} WHERE {equal}", relation.name, rows(schema, key)?))
}
