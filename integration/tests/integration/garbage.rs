//! Property tests that feed random and mutated bytes to the decoders of external input: exchange frames, the
//! session between JobManager and worker, and SQL.
//!
//! No decoder may panic, hang, or allocate memory just because a length prefix asks for it. Set
//! `PROPTEST_CASES=1000000` for a longer run. Failing inputs are saved in `proptest-regressions` and tried
//! first on later runs.

mod exchange;
mod session;
mod sql;

use proptest::{collection::vec, prelude::*, sample::Index};

/// An edit to a byte string at a random position.
#[derive(Debug, Clone)]
pub enum Mutation {
    /// XORs one byte with the mask.
    Flip(Index, u8),
    Insert(Index, Vec<u8>),
    Overwrite(Index, Vec<u8>),
    /// Removes up to this many bytes.
    Remove(Index, u8),
    /// Duplicates up to this many bytes.
    Repeat(Index, u8),
    Truncate(Index),
}

/// Generates up to five mutations.
pub fn mutations() -> impl Strategy<Value = Vec<Mutation>> {
    // Boundary values for length prefixes and varints.
    let boundary = prop::sample::select(vec![
        vec![0_u8; 4],
        vec![0xff; 4],
        vec![0xff; 16],
        vec![0x7f, 0xff, 0xff, 0xff],
        vec![0, 0, 0, 0x40],
        vec![0x80; 10],
    ]);
    let bytes = prop_oneof![vec(any::<u8>(), 1..20), boundary];
    let mutation = prop_oneof![
        (any::<Index>(), 1..=u8::MAX).prop_map(|(at, bits)| Mutation::Flip(at, bits)),
        (any::<Index>(), bytes.clone()).prop_map(|(at, bytes)| Mutation::Insert(at, bytes)),
        (any::<Index>(), bytes).prop_map(|(at, bytes)| Mutation::Overwrite(at, bytes)),
        (any::<Index>(), any::<u8>()).prop_map(|(at, count)| Mutation::Remove(at, count)),
        (any::<Index>(), any::<u8>()).prop_map(|(at, count)| Mutation::Repeat(at, count)),
        any::<Index>().prop_map(Mutation::Truncate),
    ];
    vec(mutation, 0..6)
}

/// Returns a copy of `bytes` with the mutations applied in order.
pub fn mutate(bytes: &[u8], mutations: &[Mutation]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for mutation in mutations {
        let at = |index: &Index| index.index(bytes.len() + 1);
        match mutation {
            Mutation::Flip(index, bits) if !bytes.is_empty() => {
                let at = index.index(bytes.len());
                bytes[at] ^= bits;
            }
            Mutation::Flip(..) => {}
            Mutation::Insert(index, more) => {
                let at = at(index);
                bytes.splice(at..at, more.iter().copied());
            }
            Mutation::Overwrite(index, others) => {
                let at = at(index);
                let end = (at + others.len()).min(bytes.len());
                bytes.splice(at..end, others.iter().copied());
            }
            Mutation::Remove(index, count) => {
                let at = at(index);
                let end = (at + usize::from(*count)).min(bytes.len());
                bytes.drain(at..end);
            }
            Mutation::Repeat(index, count) => {
                let at = at(index);
                let end = (at + usize::from(*count)).min(bytes.len());
                let again = bytes[at..end].to_vec();
                bytes.splice(at..at, again);
            }
            Mutation::Truncate(index) => {
                let at = at(index);
                bytes.truncate(at);
            }
        }
    }
    bytes
}
