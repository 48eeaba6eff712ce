//! The files of a backup, which also hold its lease.
//!
//! Files are numbered and never changed. Each holds a snapshot, or the commands since the file before it, and
//! renews its writer's lease. Only one writer can create a number, so a quorum that takes the backup over makes
//! the old one's next write fail. Clocks only decide when a quorum may try that.
//!
//! A file is encoded, encrypted and encoded again. The outer checksum tells damage from a wrong key.

use std::{fmt::Debug, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_graph::{Failure, Term};
use thalweg_scheduler_core::{blocking::run_blocking, clock::Timestamp};
use tokio::time::{Instant, sleep};

use super::error::Error;
use crate::quorum::{
    command::Command,
    encoding::{self, Format},
    state::State,
};

const RENEWALS_PER_LEASE: u32 = 6;
const RENEWAL_INTERVAL_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A backup's directory, and the operator's keys for its files.
#[async_trait]
pub trait BackupFolder: Debug + Send + Sync {
    /// Returns the names of all complete files, except those that begin with a dot.
    async fn list(&self) -> Result<Vec<String>, Failure>;

    /// Returns `None` if the file does not exist.
    async fn read(&self, name: &str) -> Result<Option<Bytes>, Failure>;

    /// Writes a file atomically and durably. Returns `false` if it exists.
    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool, Failure>;

    /// Deletes a file of the backup.
    async fn remove(&self, name: &str) -> Result<(), Failure>;

    /// Encrypts a file's contents with the backup's key.
    fn encrypt(&self, plain: Vec<u8>) -> Result<Vec<u8>, Failure>;

    /// Returns `None` if no key fits.
    fn decrypt(&self, encrypted: &[u8]) -> Result<Option<Vec<u8>>, Failure>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::quorum) struct Header {
    pub number: u64,
    /// The number of the latest file with a snapshot.
    pub snapshot: u64,
    /// The id of the quorum that wrote the file.
    pub holder: u64,
    /// How many commands that quorum had applied.
    pub position: u64,
    pub written: Timestamp,
    /// Zero releases the lease.
    pub lease: Duration,
}

#[derive(Serialize, Deserialize)]
pub(in crate::quorum) enum Content {
    Snapshot(Box<State>),
    Commands(Vec<Command>),
}

/// One named backup.
#[derive(Debug, Clone)]
pub struct Store {
    pub folder: Arc<dyn BackupFolder>,
    /// The directory's URL, for messages.
    pub location: String,
    /// How long after this quorum's last write another may take over.
    pub lease: Duration,
    pub wall_clock: fn() -> Timestamp,
}

impl Store {
    /// Fails unless a new quorum could continue from the backup, or there is none yet. Changes nothing.
    pub async fn check(&self) -> Result<(), Error> {
        let Some(newest) = self.newest().await? else { return Ok(()) };
        self.wait_for_expiry(newest, Duration::ZERO).await?;
        self.load(newest).await.map(drop)
    }

    /// Returns a warning if there is no backup yet, because its name may be mistyped.
    pub async fn warning_if_absent(&self) -> Result<Option<String>, Error> {
        let location = &self.location;
        let warning =
            format!("found no backup in `{location}`: the cluster starts empty and begins a new one");
        Ok(self.numbers().await?.is_empty().then_some(warning))
    }

    /// Returns the message for users.
    pub fn explain(&self, error: &Error) -> String {
        format!("cannot use the backup in `{}`: {error}", self.location)
    }

    pub(in crate::quorum) fn renewal_interval(&self) -> Duration {
        renewal_interval(self.lease)
    }

    /// Takes the lease for the new quorum `holder`, and returns the state that it starts with.
    pub(in crate::quorum) async fn take_over(&self, holder: u64) -> Result<State, Error> {
        let newest = self.newest().await?;
        let mut state = State::default();
        if let Some(newest) = newest {
            if newest.holder != holder {
                // If this host's clock is ahead, the lease of a running quorum looks expired.
                self.wait_for_expiry(newest, 2 * renewal_interval(newest.lease)).await?;
            }
            state = self.load(newest).await?;
        }
        state.hand_over(holder);
        self.append(self.next_snapshot(newest, holder, 0), Content::Snapshot(Box::new(state.clone())))
            .await?;
        Ok(state)
    }

    /// Returns the header for a snapshot that follows `newest`.
    pub(in crate::quorum) fn next_snapshot(
        &self,
        newest: Option<Header>,
        holder: u64,
        position: u64,
    ) -> Header {
        let number = newest.map_or(1, |newest| newest.number + 1);
        Header { number, snapshot: number, holder, position, written: (self.wall_clock)(), lease: self.lease }
    }

    /// Returns the header of the newest file, or `None` if there is no backup.
    pub(in crate::quorum) async fn newest(&self) -> Result<Option<Header>, Error> {
        loop {
            let Some(number) = self.numbers().await?.pop() else { return Ok(None) };
            let read = self.read(number).await;
            // Otherwise a snapshot has just replaced the file.
            if read.is_ok() || self.numbers().await?.pop() == Some(number) {
                return Ok(Some(read?.0));
            }
        }
    }

    /// Writes a file. Fails with `InUse` if another writer was first.
    pub(in crate::quorum) async fn append(&self, header: Header, content: Content) -> Result<(), Error> {
        let folder = self.folder.clone();
        let bytes = run_blocking(move || encode(&*folder, header, &content)).await.map_err(unavailable)??;
        let name = name_of(header.number);
        let is_created = self.folder.create(&name, bytes.clone()).await?;
        // A client that repeats a request after a lost response finds its own file.
        if !is_created && self.folder.read(&name).await? != Some(bytes) {
            return Err(Error::InUse);
        }
        // A number is also free if a later snapshot has replaced its file.
        let numbers = self.numbers().await?;
        if numbers.last() != Some(&header.number) {
            return Err(Error::InUse);
        }
        let missing = (header.snapshot..header.number).find(|number| numbers.binary_search(number).is_err());
        missing.map_or(Ok(()), |number| Err(damaged(number, "is missing")))
    }

    /// Leaves an empty, hidden file, by which a restore notices that the newest files are missing.
    pub(in crate::quorum) async fn mark_written(&self, number: u64) -> Result<(), Error> {
        self.folder.create(&marker_of(number), Bytes::new()).await?;
        Ok(())
    }

    /// Deletes the files that the snapshot with this number replaces.
    pub(in crate::quorum) async fn remove_before(&self, snapshot: u64) -> Result<(), Error> {
        for number in self.numbers().await?.into_iter().filter(|number| *number < snapshot) {
            self.folder.remove(&marker_of(number)).await?;
            self.folder.remove(&name_of(number)).await?;
        }
        Ok(())
    }

    /// Waits until the lease of `newest` has expired, and fails if it is renewed.
    async fn wait_for_expiry(&self, newest: Header, at_least: Duration) -> Result<(), Error> {
        let age = Duration::from_millis((self.wall_clock)().since_ms(newest.written));
        let wait = newest.lease.saturating_sub(age).max(at_least);
        let deadline = Instant::now() + wait;
        if !wait.is_zero() {
            tracing::info!(location = self.location, ?wait, "waiting for the backup's lease to expire");
        }
        while Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            if self.numbers().await?.pop() != Some(newest.number) {
                return Err(Error::InUse);
            }
        }
        Ok(())
    }

    async fn load(&self, newest: Header) -> Result<State, Error> {
        let state = self.replay(newest).await;
        // A file that another writer's snapshot has just replaced is no damage.
        if state.is_err() && self.numbers().await?.pop() > Some(newest.number) {
            return Err(Error::InUse);
        }
        state
    }

    async fn replay(&self, newest: Header) -> Result<State, Error> {
        if self.folder.read(&marker_of(newest.number + 1)).await?.is_some() {
            return Err(damaged(newest.number + 1, "is missing"));
        }
        let mut state = State::default();
        for number in newest.snapshot..=newest.number {
            let (header, content) = self.read(number).await?;
            if (header.holder, header.snapshot) != (newest.holder, newest.snapshot) {
                return Err(damaged(number, "belongs to another backup"));
            }
            match content {
                Content::Snapshot(snapshot) => state = *snapshot,
                Content::Commands(commands) => {
                    for command in commands {
                        // The old quorum has refused the same commands.
                        let _ = state.apply(command, Term::default());
                    }
                }
            }
        }
        Ok(state)
    }

    async fn numbers(&self) -> Result<Vec<u64>, Error> {
        let mut numbers = Vec::new();
        for file in self.folder.list().await? {
            match file.parse::<u64>() {
                Ok(number) => numbers.push(number),
                Err(_) => return Err(Error::Damaged { file, problem: "was renamed or moved there" }),
            }
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    async fn read(&self, number: u64) -> Result<(Header, Content), Error> {
        let bytes = self.folder.read(&name_of(number)).await?.ok_or_else(|| damaged(number, "is missing"))?;
        let folder = self.folder.clone();
        run_blocking(move || decode(&*folder, number, &bytes)).await.map_err(unavailable)?
    }
}

fn encode(folder: &dyn BackupFolder, header: Header, content: &Content) -> Result<Bytes, Error> {
    let format = match content {
        Content::Snapshot(state) => Format::of_state(state),
        Content::Commands(commands) => commands.iter().map(Format::of_command).max().unwrap_or(Format::Plain),
    };
    let plain = encoding::encode_as(format, &(header, content)).map_err(unavailable)?;
    let encrypted = Bytes::from(folder.encrypt(plain)?);
    encoding::encode_as(Format::Users, &encrypted).map(Bytes::from).map_err(unavailable)
}

fn decode(folder: &dyn BackupFolder, number: u64, bytes: &[u8]) -> Result<(Header, Content), Error> {
    let unreadable = |error| match error {
        encoding::Error::Newer(version) => Error::Newer(version),
        _ => damaged(number, "cannot be decoded"),
    };
    // The first byte of a foreign file would pass for a newer version.
    if !encoding::is_intact(bytes) {
        return Err(damaged(number, "has a wrong checksum"));
    }
    let encrypted: Bytes = encoding::decode(bytes).map_err(unreadable)?;
    let plain = folder.decrypt(&encrypted)?.ok_or(Error::WrongKey)?;
    let (header, content): (Header, Content) = encoding::decode(&plain).map_err(unreadable)?;
    if header.number != number {
        return Err(damaged(number, "was renamed or moved there"));
    }
    Ok((header, content))
}

fn renewal_interval(lease: Duration) -> Duration {
    (lease / RENEWALS_PER_LEASE).min(RENEWAL_INTERVAL_MAX)
}

fn name_of(number: u64) -> String {
    format!("{number:020}")
}

fn marker_of(number: u64) -> String {
    format!(".{}.written", name_of(number))
}

fn damaged(number: u64, problem: &'static str) -> Error {
    Error::Damaged { file: name_of(number), problem }
}

fn unavailable(error: impl std::error::Error) -> Error {
    Error::Unavailable(error.to_string())
}
