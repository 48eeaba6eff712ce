//! What the next leader must know to speak for the application. It is stored in the fleet's notes, sealed,
//! and in parts, so that a heartbeat commits only what it changed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thalweg_deploy::system::{Notes, Shape};
use thalweg_hadoop::token::Token;

use crate::{
    calls::{
        Outcome,
        seal::{Cipher, token_bytes},
    },
    id::{ApplicationId, ContainerId},
};

const NODE_TOKEN_PREFIX: &str = "node-token/";

#[derive(Clone, Default, PartialEq)]
pub(super) struct Ledger {
    /// The id of an unmanaged application, committed before it is submitted.
    pub application: Option<ApplicationId>,
    pub attempt: Option<Attempt>,
    pub anchor: Option<Anchor>,
    /// The id of the last allocate response. `None` while the attempt has to register.
    pub response_id: Option<i32>,
    pub newest_container: Option<ContainerId>,
    pub requested: Requested,
    /// By `host:port`. The ResourceManager sends a node's token only with the first container on it.
    pub node_tokens: BTreeMap<String, NodeToken>,
    /// A token file that replaces the one from the submission.
    pub hdfs_tokens: Option<Bytes>,
    pub outcome: Option<Outcome>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Attempt {
    #[serde(with = "token_bytes")]
    pub token: Token,
    /// This and `resource_types` are unknown if the response to the registration was lost.
    pub queue: Option<String>,
    pub resource_types: Vec<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Anchor {
    pub container: ContainerId,
    pub node: String,
    pub address: String,
    /// Whether its container is to be released, which makes YARN start another attempt.
    pub is_leaving: bool,
}

/// Everything that the ResourceManager may have been told. It is committed before it is sent, because there
/// is no call to read it back.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Requested {
    /// The shape and priority of each allocation request id.
    pub groups: BTreeMap<i64, (Shape, i32)>,
    pub blacklist: BTreeSet<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct NodeToken(#[serde(with = "token_bytes")] pub Token);

impl Ledger {
    /// Returns `None` if the notes were sealed with another secret.
    pub fn read(notes: &Notes, seal: &Cipher) -> Option<Self> {
        let node_tokens = notes.iter().filter_map(|(name, note)| {
            let node = name.strip_prefix(NODE_TOKEN_PREFIX)?;
            Some((node.to_owned(), seal.open(name, note)?))
        });
        Some(Self {
            application: read(notes, seal, "application")?,
            attempt: read(notes, seal, "attempt")?,
            anchor: read(notes, seal, "anchor")?,
            response_id: read(notes, seal, "response-id")?,
            newest_container: read(notes, seal, "newest-container")?,
            requested: read(notes, seal, "requested")?,
            node_tokens: node_tokens.collect(),
            hdfs_tokens: read(notes, seal, "hdfs-tokens")?,
            outcome: read(notes, seal, "outcome")?,
        })
    }

    /// Makes this ledger equal to `new`, and returns the changes to the notes.
    pub fn catch_up(&mut self, new: &Self, seal: &Cipher) -> BTreeMap<String, Option<Bytes>> {
        let parts = [
            update(seal, "application", &mut self.application, &new.application),
            update(seal, "attempt", &mut self.attempt, &new.attempt),
            update(seal, "anchor", &mut self.anchor, &new.anchor),
            update(seal, "response-id", &mut self.response_id, &new.response_id),
            update(seal, "newest-container", &mut self.newest_container, &new.newest_container),
            update(seal, "requested", &mut self.requested, &new.requested),
            update(seal, "hdfs-tokens", &mut self.hdfs_tokens, &new.hdfs_tokens),
            update(seal, "outcome", &mut self.outcome, &new.outcome),
        ];
        let mut notes: BTreeMap<_, _> = parts.into_iter().flatten().collect();
        if self.node_tokens != new.node_tokens {
            let nodes = self.node_tokens.keys().chain(new.node_tokens.keys());
            for node in nodes.filter(|node| self.node_tokens.get(*node) != new.node_tokens.get(*node)) {
                let name = format!("{NODE_TOKEN_PREFIX}{node}");
                let note = new.node_tokens.get(node).map(|token| seal.close(&name, token));
                notes.insert(name, note);
            }
            self.node_tokens.clone_from(&new.node_tokens);
        }
        notes
    }
}

fn read<T: DeserializeOwned + Default>(notes: &Notes, seal: &Cipher, name: &str) -> Option<T> {
    notes.get(name).map_or_else(|| Some(T::default()), |note| seal.open(name, note))
}

fn update<T>(seal: &Cipher, name: &str, old: &mut T, new: &T) -> Option<(String, Option<Bytes>)>
where
    T: Serialize + Clone + Default + PartialEq,
{
    (old != new).then(|| {
        old.clone_from(new);
        (name.to_owned(), (*new != T::default()).then(|| seal.close(name, new)))
    })
}
