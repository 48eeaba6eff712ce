//! Reads splits of a `jdbc` table through a server-side cursor, so that only one fetch is in memory at a
//! time.

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    error::DataFusionError, execution::SendableRecordBatchStream,
    physical_plan::stream::RecordBatchStreamAdapter,
};
use futures::{TryStreamExt as _, stream};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::source::Split;
use thalweg_plan::exec::ConnectorScan;
use tokio_postgres::Statement;

use crate::{decode, options::JdbcOptions, relation::Relation, session::Session};

/// Reads the splits one after another as batches of `schema`. Each split sees its own database snapshot.
pub fn open(scan: &ConnectorScan, splits: &[Split], schema: SchemaRef) -> Result<SendableRecordBatchStream> {
    let options = JdbcOptions::of(&scan.table)?;
    let conditions = splits.iter().map(|split| condition(&split.descriptor)).collect::<Result<Vec<_>>>()?;
    let filter = condition(&scan.taken)?;
    let (columns, limit) = (schema.clone(), scan.limit);
    let rows = stream::iter(conditions.into_iter().map(Ok::<_, DataFusionError>)).and_then(move |range| {
        let (options, columns) = (options.clone(), columns.clone());
        let conditions = [range, filter.clone()].into_iter().filter(|condition| !condition.is_empty());
        let conditions: Vec<String> = conditions.collect();
        async move {
            let cursor = Cursor::open(&options, columns, &conditions, limit).await?;
            Ok(stream::try_unfold(cursor, |cursor| async move {
                let batch = cursor.next().await?;
                Ok::<_, DataFusionError>((batch.num_rows() > 0).then_some((batch, cursor)))
            }))
        }
    });
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, rows.try_flatten())))
}

fn condition(bytes: &[u8]) -> Result<String> {
    String::from_utf8(bytes.to_vec()).map_err(|error| Error::Internal(error.to_string()))
}

struct Cursor {
    session: Session,
    fetch: Statement,
    schema: SchemaRef,
}

impl Cursor {
    async fn open(
        options: &JdbcOptions,
        schema: SchemaRef,
        conditions: &[String],
        limit: Option<usize>,
    ) -> Result<Self> {
        let session = Session::open(options).await?;
        let relation = Relation::of(&session, options).await?;
        let columns = schema.fields().iter().map(|field| relation.read(field)).collect::<Result<Vec<_>>>()?;
        let condition = match conditions {
            [] => String::new(),
            all => format!(" WHERE {}", all.join(" AND ")),
        };
        let limit = limit.map(|limit| format!(" LIMIT {limit}")).unwrap_or_default();
        let query = format!("SELECT {} FROM {}{condition}{limit}", columns.join(", "), relation.name);
        // A restored streaming job rereads the split and skips the rows it already emitted. That needs a
        // stable order, and a synchronized scan could start in the middle of the table.
        let begin = format!(
            "BEGIN READ ONLY; SET LOCAL synchronize_seqscans = off; DECLARE thalweg NO SCROLL CURSOR FOR {query}"
        );
        let failed = |error| session.failed("read", error);
        session.client.batch_execute(&begin).await.map_err(failed)?;
        let fetch = format!("FETCH {} FROM thalweg", options.fetch_rows);
        let fetch = session.client.prepare(&fetch).await.map_err(failed)?;
        Ok(Self { session, fetch, schema })
    }

    /// Fetches the next batch, which is empty at the end.
    async fn next(&self) -> Result<RecordBatch> {
        let rows = self.session.client.query(&self.fetch, &[]).await;
        decode::batch(&rows.map_err(|error| self.session.failed("read", error))?, &self.schema)
    }
}
