//! Records revoked tokens outside the quorum's directory, so that an old copy of it does not bring them back.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::sync::watch;

use super::{TokenDigest, Tokens};
use crate::shared_folder::SharedFolder;

const RETRY_DELAY: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// A directory with an empty file for each revoked token, named by its digest.
#[derive(Clone)]
pub struct RevokedTokenStore(pub Arc<dyn SharedFolder>);

impl fmt::Debug for RevokedTokenStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RevokedTokenStore").finish_non_exhaustive()
    }
}

impl RevokedTokenStore {
    /// Records one revocation before it is confirmed. If that fails, [`record`](Self::record) keeps trying.
    pub async fn add(&self, digest: &TokenDigest) {
        let name = digest.to_hex();
        let written = tokio::time::timeout(WRITE_TIMEOUT, self.0.write(&name, Bytes::new())).await;
        if !matches!(written, Ok(Ok(()))) {
            tracing::warn!("a token is revoked, but the shared directory does not record that yet");
        }
    }

    /// Records each token that leaves `tokens`. Every member does this, so a leader change loses none.
    pub async fn record(self, mut tokens: watch::Receiver<Arc<Tokens>>) {
        let mut before = BTreeSet::new();
        loop {
            let valid: BTreeSet<_> =
                tokens.borrow_and_update().values().map(|it| it.digest.to_hex()).collect();
            for revoked in before.difference(&valid) {
                while let Err(failure) = self.0.write(revoked, Bytes::new()).await {
                    tracing::warn!(%failure, "cannot record a revoked token yet");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
            before = valid;
            if tokens.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the names of those `tokens` that were revoked, or `None` if the directory cannot be read.
    pub async fn among(&self, tokens: &Tokens) -> Option<Vec<String>> {
        let listed =
            self.0.list().await.inspect_err(|failure| tracing::warn!(%failure, "cannot list revoked tokens"));
        let digests = BTreeSet::from_iter(listed.ok()?);
        let revoked = tokens.values().filter(|token| digests.contains(&token.digest.to_hex()));
        Some(revoked.map(|token| token.name.clone()).collect())
    }

    /// Like [`among`](Self::among), but waits until the directory can be read.
    pub async fn among_when_readable(&self, tokens: &Tokens) -> Vec<String> {
        loop {
            match self.among(tokens).await {
                Some(revoked) => return revoked,
                None => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }
}
