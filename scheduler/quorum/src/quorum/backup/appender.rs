//! Turns the journal of one leader into the backup's next files.

use std::time::Duration;

use tokio::time::Instant;

use super::{
    error::Error,
    journal::Journal,
    store::{Content, Header, Store},
};
use crate::quorum::{command::Command, state::State};

/// A restore reads at most this many files, and each write lists them.
const FILES_PER_SNAPSHOT: u64 = 256;

pub(in crate::quorum) struct Appender {
    /// This quorum's id.
    holder: u64,
    /// The highest position that this quorum can have written.
    position: u64,
    /// The newest file, unless a write has failed since.
    last: Option<Header>,
}

impl Appender {
    pub fn new(holder: u64, position: u64) -> Self {
        Self { holder, position, last: None }
    }

    /// Writes one file, and returns whether it releases the lease. `state` is awaited only for a snapshot. If
    /// the write fails or is dropped, the next one is a snapshot.
    pub async fn write(
        &mut self,
        journal: &Journal,
        state: impl Future<Output = Result<State, Error>>,
    ) -> Result<bool, Error> {
        let started = Instant::now();
        let batch = journal.take();
        let store = journal.store.clone();
        let changes = self.last.take().zip(batch.commands);
        let (mut header, content) = match changes.and_then(|(last, commands)| after(last, commands, &store)) {
            Some(file) => file,
            None => {
                let newest = store.newest().await?;
                self.check_may_follow(newest)?;
                let mut state = state.await?;
                state.forget_processes();
                let header = store.next_snapshot(newest, self.holder, state.backup_position());
                (header, Content::Snapshot(Box::new(state)))
            }
        };
        if batch.releases {
            header.lease = Duration::ZERO;
        }
        self.position = self.position.max(header.position);
        store.append(header, content).await?;
        store.mark_written(header.number).await?;
        self.last = Some(header);
        journal.renew(started + header.lease);
        journal.confirm(batch.waiters);
        tokio::spawn(async move {
            if header.number == header.snapshot
                && let Err(error) = store.remove_before(header.number).await
            {
                tracing::warn!(%error, "cannot delete old files of the backup");
            }
        });
        Ok(batch.releases)
    }

    fn check_may_follow(&self, newest: Option<Header>) -> Result<(), Error> {
        match newest {
            Some(newest) if newest.holder != self.holder => Err(Error::Fenced),
            Some(newest) if newest.position > self.position => Err(Error::Outdated),
            _ => Ok(()),
        }
    }
}

/// Returns the file with the commands since `last`, or `None` if a snapshot is due.
fn after(last: Header, mut commands: Vec<(u64, Command)>, store: &Store) -> Option<(Header, Content)> {
    // A snapshot has the commands that were queued while it was taken.
    commands.retain(|(position, _)| *position > last.position);
    let position = commands.last().map_or(last.position, |(position, _)| *position);
    // A former leader may have installed a Raft snapshot, whose commands it has never seen.
    let has_gap = position != last.position + commands.len() as u64;
    if has_gap || last.number - last.snapshot >= FILES_PER_SNAPSHOT {
        return None;
    }
    let header = Header { number: last.number + 1, position, written: (store.wall_clock)(), ..last };
    Some((header, Content::Commands(commands.into_iter().map(|(_, command)| command).collect())))
}
