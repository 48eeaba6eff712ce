//! The errors of setting up a client, and the causes of a failed connection.

use std::{error::Error as StdError, io, iter};

/// A failure to set up TLS or an HTTP client.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{setting}: cannot read `{path}`: {cause}")]
    Read { setting: String, path: String, cause: io::Error },
    #[error("{setting}: `{path}` {problem}")]
    KeyStore { setting: String, path: String, problem: String },
    #[cfg(feature = "http")]
    #[error("cannot set up an HTTP client: {0}")]
    Http(reqwest::Error),
}

/// Returns the innermost cause, such as an error of rustls. An I/O error's `source` skips the error that it wraps.
pub fn root_cause<'a>(error: &'a (dyn StdError + 'static)) -> &'a (dyn StdError + 'static) {
    let causes = iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(io) => io.get_ref().map(|inner| inner as &(dyn StdError + 'static)),
        None => error.source(),
    });
    causes.last().unwrap_or(error)
}
