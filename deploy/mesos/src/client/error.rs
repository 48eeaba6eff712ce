//! What can go wrong between Thalweg and the masters, and what helps.

use crate::protocol::FrameworkId;

/// What a caller should do about an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    /// Make the same request again, after a pause.
    Retry,
    /// The subscription is over, and its last call may or may not have arrived. Subscribe and reconcile.
    Resubscribe,
    /// The same request will fail until somebody changes something.
    Fatal,
}

/// A failed request. Each text is a whole message for the user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The settings are wrong, or name something that is no usable master.
    #[error("{0}")]
    Settings(String),
    /// No master leads, or none can be reached.
    #[error("found no leading Mesos master: {reasons}; check `mesos.master`, and that the masters run")]
    NoLeader { reasons: String },
    #[error("lost the subscription to the Mesos master `{master}`: {reason}")]
    Disconnected { master: String, reason: String },
    /// The framework was torn down, or its failover timeout has passed. Its id is retired.
    #[error(
        "Mesos has removed the framework `{id}`, because it was torn down or had no scheduler for \
         `mesos.failover-timeout`; start a new cluster"
    )]
    Removed { id: FrameworkId },
    /// Subscribing again would take the framework from whoever has it now.
    #[error(
        "another scheduler has subscribed as the Mesos framework `{id}`; unless that is a new leader of this \
         cluster, stop one of them"
    )]
    FailedOver { id: FrameworkId },
    /// The master has understood the request, and will not serve it.
    #[error("the Mesos master `{master}` refused {what}: {reason}; {advice}")]
    Refused { master: String, what: &'static str, reason: String, advice: &'static str },
}

impl Error {
    /// Returns what the caller can do about it.
    pub fn recovery(&self) -> Recovery {
        match self {
            Self::NoLeader { .. } => Recovery::Retry,
            Self::Disconnected { .. } => Recovery::Resubscribe,
            Self::Settings(_) | Self::Removed { .. } | Self::FailedOver { .. } | Self::Refused { .. } => {
                Recovery::Fatal
            }
        }
    }
}

/// Why one server did not serve a request, which another still may.
#[derive(Debug)]
pub(super) enum ServerFailure {
    /// A reason that may pass, as a clause about the server: "it does not answer".
    Unavailable(String),
    /// A whole message on why this server will never do.
    Unusable(String),
    /// The leader's own answer, so that no other server need be asked.
    Final(Error),
}

impl ServerFailure {
    /// Keeps the innermost cause, which is the one that says something.
    pub fn io(error: impl std::error::Error) -> Self {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        Self::Unavailable(cause.to_string())
    }

    pub fn silent() -> Self {
        Self::Unavailable("it does not answer".into())
    }

    /// Returns the error for a failure at the master that holds the subscription.
    pub fn disconnected(self, master: &impl ToString) -> Error {
        match self {
            Self::Unavailable(reason) | Self::Unusable(reason) => {
                Error::Disconnected { master: master.to_string(), reason }
            }
            Self::Final(error) => error,
        }
    }
}

/// The failures of one round over the servers.
#[derive(Debug, Default)]
pub(super) struct ServerFailures {
    reasons: Vec<String>,
    unusable: Option<String>,
    may_pass: bool,
}

impl ServerFailures {
    /// Notes a failure, or returns the error that ends the round.
    pub fn note(&mut self, server: &impl std::fmt::Display, failure: ServerFailure) -> Result<(), Error> {
        match failure {
            ServerFailure::Unavailable(reason) => {
                self.may_pass = true;
                self.reasons.push(format!("`{server}`: {reason}"));
            }
            ServerFailure::Unusable(message) => {
                self.unusable.get_or_insert_with(|| message.clone());
                self.reasons.push(message);
            }
            ServerFailure::Final(error) => return Err(error),
        }
        Ok(())
    }

    /// One wrong entry in a list must not make an election among the others fatal.
    pub fn into_error(self) -> Error {
        match self.unusable {
            Some(message) if !self.may_pass => Error::Settings(message),
            _ => Error::NoLeader { reasons: self.reasons.join(", ") },
        }
    }
}

/// Makes a server's text fit into one line of a message.
pub(super) fn excerpt(text: &str) -> String {
    const CHARS_MAX: usize = 400;
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    let line = words.collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line.trim_end_matches('.').to_owned(),
    }
}
