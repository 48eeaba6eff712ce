//! Writes each flush of the buffer to the collection, or to a staging collection.

use arrow::{array::RecordBatch, error::ArrowError};
use async_trait::async_trait;
use bson::doc;
use mongodb::Database;
use thalweg_connector_core::{
    committable,
    error::{Error, Result},
};
use thalweg_database::{
    buffer::{FlushTarget, format_row},
    changes::Changes,
    write_order::WriteOrder,
};
use thalweg_graph::{CheckpointId, table::Committable};

use super::{
    command::{WriteFailure, first_failure, write_concern},
    ids::Ids,
    keys::KeyLookup,
    staging::Staging,
    statements::Statements,
};
use crate::{
    collection::{Collection, run},
    error::{Failure, FailureClass},
};

/// The collection that a writer's buffer flushes into.
pub struct Target {
    collection: Collection,
    /// The indices of the primary key's columns.
    key: Vec<usize>,
    shard_key: Vec<String>,
    /// The indices of the columns that are written.
    listed: Vec<usize>,
    lookup: KeyLookup,
    ids: Ids,
    /// The ids of an insert that was sent and not acknowledged.
    unacknowledged: Option<Ids>,
    /// Takes the documents with `exactly-once`.
    staging: Option<Staging>,
}

impl Target {
    /// Connects and logs in.
    pub async fn open(
        collection: Collection,
        key: Vec<usize>,
        shard_key: Vec<String>,
        listed: Vec<usize>,
        staging: Option<Staging>,
    ) -> Result<Self> {
        let answer = collection.repeatable(|database| run(database, doc! { "ping": 1 })).await;
        answer.map_err(|failure| collection.error("write", failure))?;
        Ok(Self {
            collection,
            key,
            shard_key,
            listed,
            lookup: KeyLookup::default(),
            ids: Ids::new(),
            unacknowledged: None,
            staging,
        })
    }

    /// Warns if the collection may take different strings for one `_id`.
    pub async fn warn_of_collation(&self) {
        // The collection need not exist yet. Without a UUID, the user may not see its options.
        if self
            .collection
            .describe()
            .await
            .is_ok_and(|found| found.may_have_collation && found.uuid.is_some())
        {
            self.collection
                .loss
                .possible("keys that are equal under the collection's collation share one document");
        }
    }

    async fn insert(&mut self, rows: &RecordBatch) -> Result<u64> {
        let is_repeated = self.unacknowledged.is_some();
        let ids = *self.unacknowledged.get_or_insert_with(|| self.ids.reserve(rows.num_rows()));
        let statements = Statements::insert(rows, ids, &self.collection.options);
        let bytes = self.send(statements, rows, is_repeated).await?;
        self.unacknowledged = None;
        if let Some(Staging { staged, .. }) = &mut self.staging {
            staged.last_id = ids.get(rows.num_rows() - 1).bytes();
            staged.rows += rows.num_rows() as u64;
        }
        Ok(bytes)
    }

    /// Sends the statements of `rows`, and returns their size. With `may_exist`, an earlier try may have
    /// inserted some of the rows.
    async fn send(
        &self,
        statements: Result<Statements, ArrowError>,
        rows: &RecordBatch,
        may_exist: bool,
    ) -> Result<u64> {
        let statements = statements.map_err(|error| Error::Rows(error.into()))?;
        let (collection, options) = (&self.collection, &self.collection.options);
        let name = self.staging.as_ref().map_or(&options.collection, |staging| &staging.staged.collection);
        let command_name = statements.names().0;
        let mut head = doc! {
            command_name: name,
            // An ordered insert would stop at the first row that exists.
            "ordered": options.orders_writes && !may_exist,
            "writeConcern": write_concern(collection),
        };
        if let Some(staging) = &self.staging {
            head.insert("collectionUUID", &staging.uuid);
        }
        if options.bypasses_validation && !matches!(statements, Statements::Delete { .. }) {
            head.insert("bypassDocumentValidation", true);
        }
        let rejected = |mut failure: Failure, row: usize| {
            failure.reason = format!("{}; the row is {}", failure.reason, format_row(rows, row));
            collection.error("write", failure)
        };
        let (mut row, mut bytes) = (0, 0);
        while row < rows.num_rows() {
            let first = row;
            let command = statements.command(&head, &mut row, rows.num_rows());
            let command = command
                .map_err(|error| rejected(Failure::new(FailureClass::Refused, error.to_string()), row))?;
            bytes += command.as_bytes().len() as u64;
            let send = |database: Database| {
                let command = command.clone();
                async move { database.run_raw_command(command).await }
            };
            let reply = collection.once(send).await.map_err(|failure| collection.error("write", failure))?;
            match first_failure(&reply, may_exist) {
                None => {}
                Some(WriteFailure { failure, statement: Some(index) }) if first + index < row => {
                    return Err(rejected(failure, first + index));
                }
                Some(WriteFailure { failure, .. }) => return Err(collection.error("write", failure)),
            }
        }
        Ok(bytes)
    }
}

#[async_trait]
impl FlushTarget for Target {
    async fn write(&mut self, changes: &Changes) -> Result<u64> {
        let Changes { upserts, deletes } = changes;
        let project = |columns: &[usize]| upserts.project(columns).map_err(|error| Error::Rows(error.into()));
        let rows = project(&self.listed)?;
        if self.key.is_empty() {
            return self.insert(&rows).await;
        }
        let keys = project(&self.key)?;
        // Deleting first may free a value that a new row needs in another unique index.
        let ids = self.lookup.ids(&self.collection, deletes, deletes, &[]).await?;
        let deleted = self.send(Ok(Statements::delete(ids)), deletes, false).await?;
        let ids = self.lookup.ids(&self.collection, &keys, &rows, &self.shard_key).await?;
        let upserting = Statements::upsert(&rows, ids, &self.shard_key, &self.collection.options);
        Ok(deleted + self.send(upserting, upserts, false).await?)
    }

    fn write_order(&self) -> Option<WriteOrder> {
        Some(WriteOrder::default())
    }

    async fn prepare(&mut self, _checkpoint: Option<CheckpointId>) -> Result<Option<Committable>> {
        let staged = self.staging.as_mut().map(|staging| &mut staging.staged);
        let Some(staged) = staged.filter(|staged| staged.rows > 0) else { return Ok(None) };
        let committable = committable::encode(staged)?;
        staged.rows = 0;
        Ok(Some(committable))
    }
}
