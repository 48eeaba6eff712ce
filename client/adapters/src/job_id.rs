//! Generates job ids on the client.

use thalweg_graph::JobId;

/// Returns a random 128-bit id.
pub fn random() -> JobId {
    JobId(rand::random())
}
