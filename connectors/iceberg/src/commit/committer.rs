//! Commits staged output exactly once. docs/internals/decisions/0054 gives the reasoning.
//!
//! A commit is named by its staged lists. Each try loads the table, looks for that name, and only then reads
//! the lists. A successful commit deletes its lists before the sink's next commit replaces its marker. So for
//! every version of the table, an applied commit either has its marker there, or has no lists any more.

use futures::{StreamExt, TryStreamExt, stream};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
    writer::CommitOutcome,
};
use thalweg_graph::table::SinkDescriptor;
use xxhash_rust::xxh3::xxh3_128;

use super::{
    change,
    marker::CommitMarker,
    snapshot::{self, BaseManifests, has_commit_id},
    staging::{SinkCommittable, SinkId, StagedFiles},
};
use crate::{
    catalog::CommitStatus,
    manifest::entry::FileContent,
    options::IGNORE_MISSING_OUTPUT,
    spec::{
        metadata::{MAIN, SnapshotRef},
        update::MetadataUpdate,
    },
    table::{Backoff, READ_CONCURRENCY, Table},
};

/// Commits the outputs of one sink as one snapshot, unless that has happened.
pub async fn commit(
    table: Table,
    sink: &SinkDescriptor,
    mut outputs: Vec<SinkCommittable>,
) -> Result<CommitOutcome> {
    let Some(sink_id) = outputs.first().map(|output| output.sink_id) else {
        return Ok(CommitOutcome::default());
    };
    if outputs.iter().any(|output| output.table_uuid != table.metadata().table_uuid) {
        return Err(table.replaced());
    }
    table.check_writable()?;
    outputs.sort_by(|left, right| (left.epoch, &left.list).cmp(&(right.epoch, &right.list)));
    outputs.dedup_by(|left, right| left.list == right.list);
    let lists: Vec<_> = outputs.iter().map(|output| output.list.clone()).collect();
    let id = format!("{:032x}", xxh3_128(lists.join("\n").as_bytes()));
    let (storage, intent) = (table.storage.clone(), sink_id.intent(&table, &id));
    let is_in_doubt = storage.exists(&intent).await?;
    storage.write(&intent, Vec::new()).await?;
    let mut committer = Committer { table, sink, sink_id, outputs, id, is_in_doubt, attempts: Vec::new() };
    match committer.run().await {
        Ok(snapshot_id) => {
            storage.delete(&lists).await?;
            storage.delete(&[intent]).await?;
            Ok(committer.clean_up(snapshot_id).await)
        }
        Err(error) if committer.is_in_doubt => Err(error.with_advice(
            "an earlier try of the commit may have been applied, so look at the table's snapshots",
        )),
        Err(error) => {
            committer.clean_up(None).await;
            storage.discard(&[intent]).await;
            Err(error)
        }
    }
}

struct Committer<'a> {
    table: Table,
    sink: &'a SinkDescriptor,
    sink_id: SinkId,
    outputs: Vec<SinkCommittable>,
    id: String,
    /// Whether a request of this or an earlier process may have been applied, or may still be.
    is_in_doubt: bool,
    attempts: Vec<CommitAttempt>,
}

/// One snapshot that was written for the commit. The catalog accepts at most one.
#[derive(Default)]
struct CommitAttempt {
    snapshot_id: i64,
    /// The manifests and the manifest list.
    written: Vec<String>,
    /// The staged files that the snapshot does without.
    unused: Vec<String>,
    outcome: CommitOutcome,
}

impl Committer<'_> {
    /// Returns the commit's snapshot, if that is known.
    async fn run(&mut self) -> Result<Option<i64>> {
        let (mut backoff, mut is_fresh) = (Backoff::start(), false);
        loop {
            if let Some(snapshot_id) = self.applied_snapshot() {
                return Ok(Some(snapshot_id));
            }
            let staged = match self.read_pending().await? {
                Ok(staged) if staged.is_empty() => {
                    // Which try was applied is no longer known.
                    self.is_in_doubt = true;
                    return Ok(None);
                }
                Ok(staged) => staged,
                Err(missing) if is_fresh => return Err(missing),
                // Another leader may have committed the output since the table was loaded.
                Err(_) => {
                    self.table.refresh().await?;
                    is_fresh = true;
                    continue;
                }
            };
            let (snapshot_id, updates) = self.prepare(staged).await?;
            let status = self.table.commit(&updates).await?;
            if matches!(status, CommitStatus::Committed) {
                return Ok(Some(snapshot_id));
            }
            // A proxy that repeats a request turns its success into a conflict, so only the next load tells.
            let stays_in_doubt = self.is_in_doubt || matches!(status, CommitStatus::Unknown(_));
            self.is_in_doubt = true;
            backoff.retry(&mut self.table, status).await?;
            (self.is_in_doubt, is_fresh) = (stays_in_doubt, false);
        }
    }

    fn applied_snapshot(&self) -> Option<i64> {
        let metadata = self.table.metadata();
        let marked = CommitMarker::of(metadata, self.sink_id).filter(|marker| marker.commit_id == self.id);
        marked.map(|marker| marker.snapshot_id).or_else(|| {
            let found = metadata.snapshots.iter().rfind(|snapshot| has_commit_id(snapshot, &self.id));
            found.map(|snapshot| snapshot.snapshot_id)
        })
    }

    /// Reads the lists that are still there. The inner error is for one that is gone and was never committed.
    async fn read_pending(&self) -> Result<Result<Vec<StagedFiles>>> {
        let reads: Vec<_> =
            self.outputs.iter().map(|output| StagedFiles::read(&self.table, &output.list)).collect();
        let staged: Vec<_> = stream::iter(reads).buffered(READ_CONCURRENCY).try_collect().await?;
        let committed_epoch =
            CommitMarker::of(self.table.metadata(), self.sink_id).map(|marker| marker.epoch);
        let lost = self
            .outputs
            .iter()
            .zip(&staged)
            .find(|(output, staged)| staged.is_none() && Some(output.epoch) > committed_epoch);
        Ok(match lost.filter(|_| !TableOptions(&self.sink.table.options).is_set(IGNORE_MISSING_OUTPUT)) {
            None => Ok(staged.into_iter().flatten().collect()),
            Some((SinkCommittable { list, .. }, _)) => Err(Error::Invalid(format!(
                "the staged output `{list}` is gone, and `{}` has no record of its commit; restore an older checkpoint, \
                 or set `{IGNORE_MISSING_OUTPUT}` if the table has these rows",
                self.table.name
            ))),
        })
    }

    /// Writes a snapshot on top of the loaded version. Returns its id and the updates that commit it.
    async fn prepare(&mut self, staged: Vec<StagedFiles>) -> Result<(i64, Vec<MetadataUpdate>)> {
        let (table, snapshot_id) = (&self.table, rand::random_range(1..i64::MAX));
        let mut base = BaseManifests::load(table).await?;
        let change = change::plan(table, self.sink, &mut base, staged).await?;
        let mut attempt =
            CommitAttempt { snapshot_id, unused: change.unused.clone(), ..CommitAttempt::default() };
        for (_, file) in &change.added {
            attempt.outcome.files += 1;
            attempt.outcome.bytes += file.bytes as u64;
            attempt.outcome.rows += if file.content == FileContent::Data { file.rows as u64 } else { 0 };
        }
        let snapshot =
            snapshot::write(table, base, &change, (snapshot_id, &self.id), &mut attempt.written).await;
        self.attempts.push(attempt);
        let (snapshot, metadata) = (snapshot?, table.metadata());
        let epochs = self.outputs.iter().map(|output| output.epoch);
        let marker = CommitMarker {
            commit_id: self.id.clone(),
            epoch: epochs
                .chain(CommitMarker::of(metadata, self.sink_id).map(|marker| marker.epoch))
                .max()
                .unwrap_or(0),
            snapshot_id,
            sequence: snapshot.sequence_number,
            is_streaming: self.outputs.iter().any(|output| output.is_streaming),
        };
        let main = metadata.refs.get(MAIN).cloned().unwrap_or_else(|| SnapshotRef::branch(snapshot_id));
        let mut updates = vec![
            MetadataUpdate::AddSnapshot { snapshot },
            MetadataUpdate::SetSnapshotRef {
                ref_name: MAIN.to_owned(),
                reference: SnapshotRef { snapshot_id, ..main },
            },
        ];
        updates.extend(marker.updates(table, self.sink_id).await?);
        Ok((snapshot_id, updates))
    }

    /// Deletes the files that the table does not need, given the snapshot that was applied.
    async fn clean_up(self, applied: Option<i64>) -> CommitOutcome {
        let (mut outcome, mut garbage) = (CommitOutcome::default(), Vec::new());
        for attempt in self.attempts {
            if Some(attempt.snapshot_id) == applied {
                outcome = attempt.outcome;
                garbage.extend(attempt.unused);
            } else if applied.is_some() || !self.is_in_doubt {
                garbage.extend(attempt.written);
            }
        }
        self.table.storage.discard(&garbage).await;
        outcome
    }
}
