//! Makes a quorum of one from the directory of one member, after a majority was lost for good.
//!
//! The log gets a last entry that names the restored member as the only one, and a new lineage, which locks
//! the old members out. Raft's guarantees rest on those members being gone, so none of them may answer.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

use futures::future::join_all;
use openraft::{BasicNode, CommittedLeaderId, EntryPayload, Membership};
use serde::{Deserialize, Serialize};
use thalweg_graph::Term;
use thalweg_rpc::Security;
use thalweg_scheduler_core::{
    clock::Timestamp,
    disk::{Disk, FileId},
    environment::Environment,
};

use super::{
    address::MemberAddress,
    command::MemberId,
    config::MemberConfig,
    encoding,
    lineage::Lineage,
    log_store::{self, FILE_NAME, LogStore, OperationError},
    network::Calls,
    snapshot::{self, SnapshotFile},
    status::ReportOutcome,
    types::{Entry, LogId},
};

/// Workers ignore a leader whose term is below one that they have seen, and the old quorum may have held
/// many elections since the backup.
pub const TERMS_SKIPPED: u64 = 1_000_000;
/// The key of [`Start`] in the log.
const LAST_START: &str = "last-start";
/// The key of the log's term at the time when its directory was last restored, or found to be a copy.
pub(super) const COPIED_IN_TERM: &str = "copied-in-term";
/// The same, for a copy that is known to have replaced a newer log.
pub(super) const ROLLED_BACK_IN_TERM: &str = "rolled-back-in-term";
/// A file beside the log that counts the member's starts, and the key of [`Starts`] in the log.
const STARTS: &str = "starts";

/// Why a directory was not restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`{}` holds no quorum's log. Name a member's directory, or a copy of one", .0.display())]
    NoLog(PathBuf),
    #[error("a JobManager uses `{}`. Stop it first", .0.display())]
    InUse(PathBuf),
    #[error(
        "member {0} of the old quorum still answers, and two quorums would run every job twice. Stop all old \
         members before `thalweg quorum restore`"
    )]
    StillAnswers(MemberAddress),
    #[error(transparent)]
    Log(#[from] log_store::Error),
    #[error(transparent)]
    Snapshot(#[from] snapshot::Error),
}

impl From<OperationError> for Error {
    fn from(error: OperationError) -> Self {
        Error::Log(error.into())
    }
}

/// A member's directory, locked and read for a restore.
pub struct Backup {
    /// The members that the directory records, learners included.
    pub members: Vec<MemberAddress>,
    /// The member that last ran on the directory, if that is recorded.
    pub owner: Option<MemberId>,
    log: LogStore,
    snapshots: SnapshotFile,
    last: LogId,
    now_ms: u64,
}

impl Backup {
    /// Opens a directory that no JobManager uses.
    pub fn open(folder: &Path, environment: &Environment) -> Result<Self, Error> {
        // Opening would create it.
        if !folder.join(FILE_NAME).is_file() {
            return Err(Error::NoLog(folder.to_owned()));
        }
        match LogStore::open(&*environment.disk, folder) {
            Err(log_store::Error::InUse { .. }) => Err(Error::InUse(folder.to_owned())),
            log => Self::read(log?, folder, environment),
        }
    }

    fn read(log: LogStore, folder: &Path, environment: &Environment) -> Result<Self, Error> {
        let snapshots = SnapshotFile::in_folder(environment.disk.clone(), folder);
        let snapshot = snapshots.read()?.map(|(snapshot, _)| snapshot.meta).unwrap_or_default();
        let last = log.last_log_id()?.max(snapshot.last_log_id);
        let last = last.ok_or_else(|| Error::NoLog(folder.to_owned()))?;
        let logged = log.last_membership()?.filter(|logged| *logged.log_id() > snapshot.last_log_id);
        let membership = logged.unwrap_or(snapshot.last_membership);
        let members = membership.membership().nodes();
        let members = members.map(|(id, node)| MemberAddress { member: *id, address: node.addr.clone() });
        let owner = log.meta::<Start>(LAST_START)?.map(|start| start.member);
        Ok(Self {
            members: members.collect(),
            owner,
            log,
            snapshots,
            last,
            now_ms: (environment.wall_clock)().0,
        })
    }

    /// Returns the index of the last log entry.
    pub fn last_log_index(&self) -> u64 {
        self.last.index
    }

    /// Returns the names of the tokens that the restored quorum would accept.
    pub fn valid_tokens(&self) -> Result<Vec<String>, Error> {
        let snapshot =
            self.snapshots.read()?.map(|(snapshot, _)| (snapshot.meta.last_log_id, snapshot.state));
        let (covered, mut state) = snapshot.unwrap_or_default();
        let first = covered.map_or(0, |covered| covered.index + 1);
        for entry in self.log.entries(first.., usize::MAX)? {
            if let EntryPayload::Normal(command) = entry.payload {
                // The old quorum has refused the same commands.
                let _ = state.apply(command, Term(entry.log_id.leader_id.term));
            }
        }
        let valid = state.tokens().values().filter(|token| !token.has_expired(Timestamp(self.now_ms)));
        Ok(valid.map(|token| token.name.clone()).collect())
    }

    /// Fails if one of the recorded members answers.
    pub async fn check_abandoned(&self, security: Security) -> Result<(), Error> {
        check_gone(self.members.iter().collect(), &Calls::new(security)).await
    }

    /// Makes `only` the only member. Entries that the old quorum had not committed yet become committed.
    pub fn restore_as(self, only: &MemberAddress) -> Result<(), Error> {
        let replaces = self.members.into_iter().map(|old| (old.member, old.address)).collect();
        let id = self.now_ms.max(self.log.lineage()?.id + 1);
        let term = self.log.term()?.max(self.last.leader_id.term) + TERMS_SKIPPED;
        let nodes = BTreeMap::from([(only.member, BasicNode::new(&only.address))]);
        let first = Entry {
            log_id: LogId::new(CommittedLeaderId::new(term, only.member), self.last.index + 1),
            payload: EntryPayload::Membership(Membership::new(vec![BTreeSet::from([only.member])], nodes)),
        };
        let covered = (self.log.last_log_id()? < Some(self.last)).then_some(self.last);
        self.log.set_meta(COPIED_IN_TERM, &term)?;
        Ok(self.log.branch(&Lineage { id, replaces, replaced_by: None }, &first, covered)?)
    }
}

/// How a member was started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Start {
    member: MemberId,
    /// The members that its configuration listed.
    listed: BTreeSet<MemberId>,
    log: FileId,
}

impl Start {
    /// Returns whether the operator has both copied the directory and struck all others off the list.
    ///
    /// Neither is enough alone. A directory is also copied to move it to another disk, and a quorum that grew
    /// from one member lists only that one from its first start.
    fn asks_for_restore_after(&self, last: &Start) -> bool {
        self.log != last.log && last.listed.len() > 1 && self.listed == BTreeSet::from([self.member])
    }
}

/// What the log knows of the file [`STARTS`], which each start replaces.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Starts {
    count: u64,
    /// `None` while the file is being replaced.
    file: Option<FileId>,
}

/// Counts a start, and records if an older copy was put in the log's place. Overwriting a file keeps its
/// id, so the log's own id does not show that.
fn count_start(log: &LogStore, folder: &Path, disk: &dyn Disk, is_same_log: bool) -> Result<(), Error> {
    let path = folder.join(STARTS);
    let unusable = |source| log_store::Error::Folder { folder: folder.to_owned(), source };
    let known = log.meta::<Starts>(STARTS)?.unwrap_or_default();
    let stored = disk.read(&path).map_err(unusable)?;
    // This second count outlives a directory that is replaced as a whole. Its parent need not be writable.
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let outer = folder.with_file_name(format!(".{name}.{STARTS}"));
    let stored = [stored, disk.read(&outer).unwrap_or_default()].into_iter().flatten();
    let count = stored.filter_map(|bytes| encoding::decode::<u64>(&bytes).ok()).max().unwrap_or(0);
    let is_replaced = known.file.zip(disk.file_id(&path)).is_some_and(|(known, found)| known != found);
    if log.last_log_id()?.is_some() && (count > known.count || (is_same_log && is_replaced)) {
        log.set_meta(ROLLED_BACK_IN_TERM, &log.term()?)?;
        log.set_meta(COPIED_IN_TERM, &log.term()?)?;
    }
    let count = count.max(known.count) + 1;
    // The log comes first, so that a crash in between is not taken for a copy.
    log.set_meta(STARTS, &Starts { count, file: None })?;
    let bytes = encoding::encode(&count).map_err(io::Error::other).map_err(unusable)?;
    disk.replace(&path, &bytes).map_err(unusable)?;
    let _ = disk.replace(&outer, &bytes);
    Ok(log.set_meta(STARTS, &Starts { count, file: disk.file_id(&path) })?)
}

/// Restores the directory of a starting member if the start asks for that, and records the start.
pub(super) async fn on_start(
    log: &LogStore,
    config: &MemberConfig,
    calls: &Calls,
    environment: &Environment,
) -> Result<(), Error> {
    let Some(file) = environment.disk.file_id(&config.folder.join(FILE_NAME)) else { return Ok(()) };
    let listed = config.members.iter().map(|listed| listed.member).collect();
    let start = Start { member: config.member, listed, log: file };
    let last = log.meta::<Start>(LAST_START)?;
    if let Some(itself) = config.itself()
        && last.as_ref().is_some_and(|last| start.asks_for_restore_after(last))
        && log.last_log_id()?.is_some()
    {
        restore_alone(Backup::read(log.clone(), &config.folder, environment)?, itself, calls).await?;
    }
    // The backup of a sole member, or those of all members, start without a restore.
    if last.as_ref().is_some_and(|last| last.log != file) {
        log.set_meta(COPIED_IN_TERM, &log.term()?)?;
    }
    count_start(log, &config.folder, &*environment.disk, last.as_ref().is_some_and(|last| last.log == file))?;
    if last.as_ref() != Some(&start) {
        log.set_meta(LAST_START, &start)?;
    }
    Ok(())
}

async fn restore_alone(backup: Backup, itself: &MemberAddress, calls: &Calls) -> Result<(), Error> {
    if backup.members.iter().all(|old| old.member == itself.member) {
        return Ok(());
    }
    // This process has bound its own address, and does not serve it yet.
    check_gone(backup.members.iter().filter(|old| old.address != itself.address).collect(), calls).await?;
    backup.restore_as(itself)?;
    tracing::warn!(
        member = %itself,
        "restored the quorum with this member alone: its directory is a copy, its configuration no longer \
         lists the others, and none of them answers"
    );
    Ok(())
}

async fn check_gone(members: Vec<&MemberAddress>, calls: &Calls) -> Result<(), Error> {
    let answers = join_all(members.iter().map(|old| calls.report(old.member, &old.address))).await;
    for (old, answer) in members.into_iter().zip(answers) {
        match answer {
            ReportOutcome::Absent => {}
            // A new JobManager already waits at this address to be added.
            ReportOutcome::Report(report) if report.last_log_index.is_none() => {}
            _ => return Err(Error::StillAnswers(old.clone())),
        }
    }
    Ok(())
}
