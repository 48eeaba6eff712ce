//! Fuzzes the commands, snapshots and Raft requests that quorum members store and exchange.
//!
//! The first input byte selects the type. The rest is given a valid checksum, so that it reaches the decoder.

#![no_main]

use libfuzzer_sys::fuzz_target;
use openraft::raft::{AppendEntriesRequest, InstallSnapshotRequest, VoteRequest};
use serde::{Serialize, de::DeserializeOwned};
use thalweg_fuzz::{
    decoding,
    quorum::{Command, State, encoding, types::TypeConfig},
    seeds::quorum::sealed,
};
use thalweg_graph::Term;

fn check<T: Serialize + DeserializeOwned>(content: &[u8]) -> Option<T> {
    decoding::check(&sealed(content), |bytes| encoding::decode(bytes), |value| encoding::encode(value))
}

/// Applies the commands in order. Checks that a member restored from a snapshot taken just before each
/// command gets the same result and the same state.
fn apply(commands: Vec<Command>) {
    let mut state = State::default();
    for command in commands {
        let snapshot = encoding::encode(&state).expect("a state can be kept");
        let mut restarted: State = encoding::decode(&snapshot).expect("a kept state can be read");
        assert_eq!(restarted.apply(command.clone(), Term(1)), state.apply(command, Term(1)));
        let kept = |state| encoding::encode(state).expect("a state can be kept");
        assert_eq!(kept(&restarted), kept(&state));
    }
}

fuzz_target!(|input: &[u8]| {
    let Some((kind, content)) = input.split_first() else { return };
    match kind {
        0 => check(content).map_or((), apply),
        1 => drop(check::<State>(content)),
        2 => drop(check::<AppendEntriesRequest<TypeConfig>>(content)),
        3 => drop(check::<InstallSnapshotRequest<TypeConfig>>(content)),
        _ => drop(check::<VoteRequest<u64>>(content)),
    }
});
