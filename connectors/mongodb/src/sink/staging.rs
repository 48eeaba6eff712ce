//! The commit of the exactly-once sink.
//!
//! MongoDB's clients cannot prepare a transaction. So each writer inserts into a staging collection of its own,
//! and the JobManager has the server merge the committed documents into the table. The documents keep their
//! `_id`s, which makes a repeated merge harmless.

use async_trait::async_trait;
use bson::{Bson, Document, doc, oid::ObjectId};
use mongodb::options::FindOptions;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{committable, connector::UndoableCommit, error::Result, writer::CommitOutcome};
use thalweg_graph::{Attempt, JobId, table::Committable};

use super::command::{first_failure, write_concern};
use crate::{
    collection::{Collection, field, first_listed, run},
    error::{DUPLICATE_KEY, Failure, FailureClass, VALIDATION_FAILED},
};

/// Servers before 7.0 answer this to a repeated `drop`, and the next to a repeated `create`.
const NAMESPACE_NOT_FOUND: i32 = 26;
const NAMESPACE_EXISTS: i32 = 48;
/// The documents that one request of an undo deletes.
const UNDO_ROWS: i64 = 10_000;

/// What a writer hands over. Checkpoints store it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Staged {
    pub collection: String,
    /// The highest `_id` to commit.
    pub last_id: [u8; 12],
    /// The documents since the writer's previous committable.
    pub rows: u64,
}

/// A writer's staging collection.
pub struct Staging {
    /// What the next committable covers.
    pub staged: Staged,
    /// An insert that names the UUID cannot create the collection again after its job has dropped it.
    pub uuid: Bson,
}

impl Staging {
    /// Creates the empty collection.
    pub async fn create(table: &Collection, attempt: Attempt, partition: u32) -> Result<Self> {
        let (name, failed) =
            (format!("thalweg_{attempt}_{partition}"), |failure| table.error("write", failure));
        // A job that is submitted again with a fixed id numbers its attempts from the start.
        drop_collection(table, &name).await?;
        match write(table, doc! { "create": &name }).await {
            Err(failure) if failure.code != Some(NAMESPACE_EXISTS) => return Err(failed(failure)),
            _ => {}
        }
        let uuid = uuid_of(table, &name).await.map_err(failed)?;
        let dropped =
            || failed(Failure::new(FailureClass::Interrupted, format!("`{name}` was dropped at once")));
        let uuid = uuid.ok_or_else(dropped)?;
        Ok(Self { staged: Staged { collection: name, last_id: [0; 12], rows: 0 }, uuid })
    }
}

/// Commits staged documents and deletes them, while their writers go on.
pub async fn commit_checkpoint(table: &Collection, committables: &[Committable]) -> Result<CommitOutcome> {
    let all = decoded(committables)?;
    for staged in &all {
        staged.merge(table).await.map_err(|failure| table.error("write", failure))?;
        let command =
            doc! { "delete": &staged.collection, "deletes": [{ "q": staged.filter(), "limit": 0 }] };
        write(table, command).await.map_err(|failure| table.error("write", failure))?;
    }
    Ok(outcome(&all))
}

/// Drops the staging collections of a job or of an attempt.
pub async fn drop_all(table: &Collection, owner: impl std::fmt::Display) -> Result<()> {
    let prefix = format!("thalweg_{owner}_");
    drop_where(table, |name| name.starts_with(&prefix)).await
}

/// Drops the staging collections of a subtask's earlier attempts, which would pile up in a job that never ends.
/// A stream restarts only after its last checkpoint's commit, so nothing in them is needed.
pub async fn drop_earlier(table: &Collection, attempt: Attempt) -> Result<()> {
    let prefix = format!("thalweg_{}_{}_{}_", attempt.job, attempt.subtask.vertex.0, attempt.subtask.index);
    let number = |name: &str| name.strip_prefix(&prefix)?.split('_').next()?.parse::<u32>().ok();
    drop_where(table, |name| number(name).is_some_and(|number| number < attempt.number)).await
}

async fn drop_where(table: &Collection, is_obsolete: impl Fn(&str) -> bool) -> Result<()> {
    let failed = |failure| table.error("write", failure);
    let list = |database: mongodb::Database| async move {
        database.list_collection_names().authorized_collections(true).await
    };
    let mut names = table.repeatable(list).await.map_err(failed)?;
    names.retain(|name| is_obsolete(name));
    for name in names {
        drop_collection(table, &name).await?;
    }
    Ok(())
}

async fn drop_collection(table: &Collection, name: &str) -> Result<()> {
    match write(table, doc! { "drop": name }).await {
        Err(failure) if failure.code != Some(NAMESPACE_NOT_FOUND) => Err(table.error("write", failure)),
        _ => Ok(()),
    }
}

/// The commit at the end of a job. Readers see a merge at once, so it waits for the last step that may fail. The
/// clean-up follows the commits of all sinks, and may therefore drop all of the job's staging collections.
pub struct FinalCommit {
    table: Collection,
    job: JobId,
    staged: Vec<Staged>,
}

impl FinalCommit {
    /// Begins the commit, without a request.
    pub fn new(table: Collection, job: JobId, committables: &[Committable]) -> Result<Self> {
        Ok(Self { table, job, staged: decoded(committables)? })
    }
}

#[async_trait]
impl UndoableCommit for FinalCommit {
    async fn apply(&self) -> Result<CommitOutcome> {
        Ok(outcome(&self.staged))
    }

    async fn confirm(&self) -> Result<()> {
        for staged in &self.staged {
            let Err(mut failure) = staged.merge(&self.table).await else { continue };
            // A retry would be rejected too, so the job fails, and must leave no part of its rows.
            if matches!(failure.code, Some(DUPLICATE_KEY | VALIDATION_FAILED)) {
                for merged in &self.staged {
                    if let Err(undo) = merged.undo(&self.table).await {
                        failure.reason =
                            format!("{}; a part of the rows stays: {}", failure.reason, undo.reason);
                        break;
                    }
                }
            }
            return Err(self.table.error("write", failure));
        }
        Ok(())
    }

    async fn clean_up(self: Box<Self>) -> Result<()> {
        drop_all(&self.table, self.job).await
    }
}

impl Staged {
    fn filter(&self) -> Document {
        doc! { "_id": { "$lte": ObjectId::from_bytes(self.last_id) } }
    }

    /// Deletes the staged documents from the table. Their `_id`s were generated, so no other document has one.
    async fn undo(&self, table: &Collection) -> Result<(), Failure> {
        let by_id = doc! { "_id": 1 };
        let options = FindOptions::builder().sort(by_id.clone()).projection(by_id).limit(UNDO_ROWS).build();
        let mut filter = self.filter();
        loop {
            let found = table.find_on_primary(&self.collection, filter, &options).await?;
            let ids: Vec<Bson> = found.into_iter().filter_map(|mut found| found.remove("_id")).collect();
            let Some(last) = ids.last().cloned() else { return Ok(()) };
            filter = doc! { "$and": [self.filter(), { "_id": { "$gt": last } }] };
            let delete = doc! { "q": { "_id": { "$in": ids } }, "limit": 0 };
            write(table, doc! { "delete": &table.options.collection, "deletes": [delete] }).await?;
        }
    }

    async fn merge(&self, table: &Collection) -> Result<(), Failure> {
        let merge = doc! { "into": &table.options.collection, "whenMatched": "keepExisting" };
        let command = doc! {
            "aggregate": &self.collection,
            "pipeline": [{ "$match": self.filter() }, { "$merge": merge }],
            "cursor": {},
            "bypassDocumentValidation": table.options.bypasses_validation,
        };
        write(table, command).await?;
        // A missing collection is merged like an empty one.
        if uuid_of(table, &self.collection).await?.is_some() {
            return Ok(());
        }
        let last = doc! { "find": &table.options.collection, "filter": { "_id": ObjectId::from_bytes(self.last_id) } };
        let reply = table.repeatable(|database| run(database, last.clone())).await?;
        if first_listed(&reply).is_some() {
            return Ok(());
        }
        let reason = format!(
            "staging collection `{}` is gone, and the last of its {} documents is not in the table; if that \
             one has expired or was deleted since its commit, create an empty collection of that name and restore \
             the job again, and otherwise restore an earlier checkpoint or savepoint",
            self.collection, self.rows
        );
        Err(Failure::new(FailureClass::Refused, reason))
    }
}

async fn uuid_of(table: &Collection, name: &str) -> Result<Option<Bson>, Failure> {
    let command = doc! { "listCollections": 1, "filter": { "name": name } };
    let reply = table.repeatable(|database| run(database, command.clone())).await?;
    Ok(first_listed(&reply).and_then(|found| field(found, &["info", "uuid"])).cloned())
}

async fn write(table: &Collection, mut command: Document) -> Result<(), Failure> {
    command.insert("writeConcern", write_concern(table));
    let reply = table.repeatable(|database| run(database, command.clone())).await?;
    first_failure(&reply, false).map_or(Ok(()), |first| Err(first.failure))
}

fn decoded(committables: &[Committable]) -> Result<Vec<Staged>> {
    committables.iter().map(committable::decode).collect()
}

fn outcome(staged: &[Staged]) -> CommitOutcome {
    CommitOutcome { rows: staged.iter().map(|staged| staged.rows).sum(), ..CommitOutcome::default() }
}
