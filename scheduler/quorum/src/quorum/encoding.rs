//! The encoding of log entries, snapshots and Raft messages: a version byte, a little-endian CRC-32 of the
//! body, and the body as MessagePack.
//!
//! Fields are stored by name, so a newer build can read older data as long as new fields have defaults.
//!
//! Only values that hold container records get version 2. A build that knows no containers then refuses them
//! instead of silently dropping the records, and can still share a quorum that uses none. Version 3 does the
//! same for lasting catalogs, and for schedules that wait, notify or are rerun. Version 4 is for
//! requests about schedules that have an idempotency key or name the revisions that they are based on. Version 5
//! is for catalogs with functions, and version 6 for those with models. Version 7 is for rules, the tokens of
//! users, the start times of jobs and the online backup. Version 8 is for the runs and arrivals that a restore
//! fails.

use openraft::EntryPayload;
use serde::{Serialize, de::DeserializeOwned};
use thalweg_graph::catalog::Key;
use thalweg_scheduler_schedules::schedules;

use super::{command::Command, state::State, types::Entry};

/// The highest format version that this build reads.
const VERSION: u8 = 8;
/// Bytes of the version and the checksum.
const HEADER: usize = 5;

/// The lowest format version that can hold a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Format {
    Plain = 1,
    Containers = 2,
    Extended = 3,
    Requests = 4,
    Functions = 5,
    Models = 6,
    Users = 7,
    Restores = 8,
}

impl Format {
    pub(super) fn of_entries<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Self {
        let of_entry = |entry: &Entry| match &entry.payload {
            EntryPayload::Normal(command) => Self::of_command(command),
            _ => Self::Plain,
        };
        entries.into_iter().map(of_entry).max().unwrap_or(Self::Plain)
    }

    pub(super) fn of_command(command: &Command) -> Self {
        match command {
            Command::Schedule(command) if command.needs_format_8() => Self::Restores,
            Command::SetRules(_) => Self::Users,
            Command::Schedule(command) if command.needs_format_4() => Self::Requests,
            Command::Backup(_) | Command::Schedule(schedules::Command::Suspend { .. }) => Self::Users,
            Command::Schedule(command) if command.is_extended() => Self::Extended,
            Command::StartRun { script, .. } if script.skipped > 0 => Self::Extended,
            Command::Catalog(command) => Self::of_keys(command.keys()).unwrap_or(Self::Extended),
            Command::JobStarted { .. } => Self::Users,
            Command::Fleet { .. } => Self::Containers,
            Command::CreateToken { token } if token.user.is_some() => Self::Users,
            _ => Self::Plain,
        }
    }

    pub(super) fn of_state(state: &State) -> Self {
        if state.schedules().iter().any(|(_, record)| record.arrivals.needs_format_8()) {
            return Self::Restores;
        }
        if state.jobs().any(|(_, record)| record.started.is_some())
            || state.tokens().values().any(|token| token.user.is_some())
            || !state.rules().is_unused()
            || state.backup_holder().is_some()
            || state.schedules().iter().any(|(_, record)| record.suspended)
        {
            return Self::Users;
        }
        if let Some(format) = Self::of_keys(state.catalogs().keys()) {
            return format;
        }
        if state.schedules().needs_format_4() {
            return Self::Requests;
        }
        if state.schedules().is_extended() || !state.catalogs().is_unused() {
            return Self::Extended;
        }
        if state.fleet().is_unused() { Self::Plain } else { Self::Containers }
    }

    /// Returns `None` if the keys are all of databases, tables and views.
    fn of_keys<'a>(keys: impl Iterator<Item = &'a Key>) -> Option<Self> {
        keys.filter_map(|key| key.model.then_some(Self::Models).or(key.function.then_some(Self::Functions)))
            .max()
    }
}

/// Why a value could not be encoded or decoded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The data is truncated or fails its checksum.
    #[error("it is damaged: its checksum is wrong")]
    Damaged,
    #[error("a newer build wrote it in format version {0}; this build reads up to version {VERSION}")]
    Newer(u8),
    /// The checksum matches, but the body is not a value of the expected type.
    #[error("it cannot be read")]
    Decode(#[from] rmp_serde::decode::Error),
    #[error("it cannot be written")]
    Encode(#[from] rmp_serde::encode::Error),
}

/// Serializes a value that every build can read, with the version and checksum header.
pub fn encode(value: &impl Serialize) -> Result<Vec<u8>, Error> {
    encode_as(Format::Plain, value)
}

/// Like [`encode`], for a value that may need a later version.
pub(super) fn encode_as(format: Format, value: &impl Serialize) -> Result<Vec<u8>, Error> {
    let mut bytes = vec![0; HEADER];
    rmp_serde::encode::write_named(&mut bytes, value)?;
    let checksum = crc32fast::hash(&bytes[HEADER..]);
    bytes[0] = format as u8;
    bytes[1..HEADER].copy_from_slice(&checksum.to_le_bytes());
    Ok(bytes)
}

/// Returns whether the checksum matches, whatever the version.
pub(super) fn is_intact(bytes: &[u8]) -> bool {
    bytes
        .split_at_checked(HEADER)
        .is_some_and(|(header, body)| header[1..] == crc32fast::hash(body).to_le_bytes())
}

/// Verifies the header and deserializes the value.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    let (header, body) = bytes.split_at_checked(HEADER).ok_or(Error::Damaged)?;
    if header[0] > VERSION {
        return Err(Error::Newer(header[0]));
    }
    if header[0] == 0 || !is_intact(bytes) {
        return Err(Error::Damaged);
    }
    Ok(rmp_serde::from_slice(body)?)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use thalweg_graph::{Term, catalog::Change, exchange::ExchangeKind::Pipelined};
    use thalweg_scheduler_core::{catalogs, clock::Timestamp, testing::graph};

    use super::*;

    #[test]
    fn a_graph_comes_back_as_it_was() {
        let graph = Arc::new(graph(u128::MAX - 7, &[2, 1], &[(0, 1, Pipelined)], &[("a", "b")]));
        let command = Command::SubmitJob { graph, at: Timestamp(u64::MAX) };
        let bytes = encode(&command).unwrap();
        assert_eq!(decode::<Command>(&bytes).unwrap(), command);
    }

    #[test]
    fn a_build_without_catalogs_refuses_one_that_was_changed() {
        let step = catalogs::Step { author: catalogs::Author::Request(1), statement: 0 };
        let change = Change { based_on: 0, edits: Vec::new() };
        let command =
            Command::Catalog(catalogs::Command { catalog: "c".to_owned(), step, change, owner: None });
        let mut state = State::default();
        assert_eq!(
            (Format::of_command(&command), Format::of_state(&state)),
            (Format::Extended, Format::Plain)
        );
        state.apply(command, Term(1)).unwrap();
        assert_eq!(Format::of_state(&decode(&encode(&state).unwrap()).unwrap()), Format::Extended);
    }

    #[test]
    fn corruption_and_newer_versions_are_detected() {
        let mut bytes = encode(&Command::Lead { member: 3 }).unwrap();
        bytes[0] = VERSION + 1;
        assert!(matches!(decode::<Command>(&bytes), Err(Error::Newer(_))));
        bytes[0] = VERSION;
        *bytes.last_mut().unwrap() ^= 1;
        assert!(matches!(decode::<Command>(&bytes), Err(Error::Damaged)));
    }

    proptest! {
        #[test]
        fn no_bytes_break_the_decoder(bytes: Vec<u8>) {
            let _ = decode::<Command>(&bytes);
            let mut sealed = vec![VERSION];
            sealed.extend(crc32fast::hash(&bytes).to_le_bytes());
            sealed.extend(&bytes);
            let _ = decode::<Command>(&sealed);
        }
    }
}
