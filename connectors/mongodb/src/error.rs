//! Classifies the errors of the driver and the server, and words them. The driver's own texts print its
//! structs.

use std::fmt;

use mongodb::error::{ErrorKind, RETRYABLE_ERROR};
use thalweg_connector_core::error::Error;
use thalweg_graph::FailureKind;

use crate::text::shortened;

pub const UNAUTHORIZED: i32 = 13;
pub const VALIDATION_FAILED: i32 = 121;
const QUERY_PLAN_KILLED: i32 = 175;
const COLLECTION_UUID_MISMATCH: i32 = 361;
pub const DUPLICATE_KEY: i32 = 11000;
const UNKNOWN_FIELD: i32 = 40415;

/// The server's codes for a lost connection or cursor, an election, a shutdown, a conflict and overload. A server
/// that has just started answers 94, or 211 until it has loaded the keys that sign the cluster time.
const TRANSIENT_CODES: &[i32] = &[
    6, 7, 24, 43, 63, 64, 89, 91, 94, 112, 133, 134, 189, 202, 211, 237, 262, 462, 9001, 10107, 11600, 11602,
    13388, 13435, 13436,
];

/// The length at which a server's message is cut. It may quote a whole key.
const REASON_CHARACTERS_MAX: usize = 400;

/// What a failed request means for a retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureClass {
    /// No server was found, so the request was not sent.
    NoServer,
    /// The request may or may not have taken effect, and may succeed if it is repeated.
    Interrupted,
    /// The same request would fail again.
    Refused,
}

/// A failed request.
#[derive(Debug, Clone)]
pub struct Failure {
    pub class: FailureClass,
    /// The server's code, if the server has answered.
    pub code: Option<i32>,
    pub reason: String,
}

impl Failure {
    /// Creates a failure that has no code.
    pub fn new(class: FailureClass, reason: impl Into<String>) -> Self {
        Self { class, code: None, reason: reason.into() }
    }

    /// Classifies an error that the server has answered.
    pub fn of_server(code: i32, message: &str) -> Self {
        let reason = match code {
            // The server's message quotes the whole command, with its rows.
            UNAUTHORIZED if message.contains("requires authentication") => {
                "the server requires a login; set `username` and `password`".to_owned()
            }
            UNAUTHORIZED => "the user is not authorized; ask the administrator for the role `read` or \
                             `readWrite` on the database"
                .to_owned(),
            COLLECTION_UUID_MISMATCH => "its staging collection was dropped; run the job again".to_owned(),
            UNKNOWN_FIELD if message.contains("collectionUUID") => {
                "`exactly-once` needs MongoDB 6.0; upgrade the server, or use a primary key instead"
                    .to_owned()
            }
            QUERY_PLAN_KILLED => {
                "the collection or an index was dropped or renamed meanwhile; run the query again".to_owned()
            }
            _ => shortened(message, REASON_CHARACTERS_MAX),
        };
        let class =
            if TRANSIENT_CODES.contains(&code) { FailureClass::Interrupted } else { FailureClass::Refused };
        Self { class, code: Some(code), reason }
    }

    /// Converts the failure. `action` is a phrase such as "read collection `shop.users`".
    pub fn into_error(self, action: &str, hosts: &str) -> Error {
        let (action, hosts, reason) = (action.to_owned(), hosts.to_owned(), self.reason);
        match self.class {
            FailureClass::NoServer => {
                Error::external(FailureKind::Unreachable, RequestError::NoServer { action, hosts, reason })
            }
            FailureClass::Interrupted => {
                Error::external(FailureKind::Io, RequestError::Failed { action, hosts, reason })
            }
            FailureClass::Refused => {
                Error::external(FailureKind::Deterministic, RequestError::Failed { action, hosts, reason })
            }
        }
    }
}

impl From<mongodb::error::Error> for Failure {
    fn from(error: mongodb::error::Error) -> Self {
        let failure = match &*error.kind {
            ErrorKind::Command(command) => Self::of_server(command.code, &command.message),
            ErrorKind::ServerSelection { message, .. } if message.contains("reports wire version") => {
                Self::new(FailureClass::Refused, "the server is older than MongoDB 4.4; upgrade it")
            }
            ErrorKind::ServerSelection { message, .. } => match quoted_cause(message) {
                Some(cause) if cause.contains("certificate") => Self::new(
                    FailureClass::Refused,
                    format!("{cause}; check `tlsCAFile` and the host's name in `uri`"),
                ),
                Some(cause) => Self::new(FailureClass::NoServer, cause),
                None => Self::new(
                    FailureClass::NoServer,
                    "no server answers that fits the read preference and `replicaSet`, or none is the primary",
                ),
            },
            ErrorKind::DnsResolve { message, .. } => Self::new(FailureClass::NoServer, message),
            ErrorKind::ConnectionPoolCleared { message, .. } => Self::new(
                FailureClass::Interrupted,
                quoted_cause(message).unwrap_or("the connection was closed"),
            ),
            ErrorKind::Io(cause) => {
                Self::new(FailureClass::Interrupted, format!("the connection failed: {cause}"))
            }
            // A login keeps only the text of the server's error.
            ErrorKind::Authentication { message, .. } if message.to_lowercase().contains("shutdown") => {
                Self::new(FailureClass::Interrupted, message)
            }
            ErrorKind::Authentication { message, .. } => Self::new(
                FailureClass::Refused,
                format!(
                    "the login was refused ({}); check `username`, `password`, and `authSource` in `uri`",
                    message.trim_end_matches('.')
                ),
            ),
            other => Self::new(FailureClass::Refused, shortened(&other.to_string(), REASON_CHARACTERS_MAX)),
        };
        match failure.class {
            FailureClass::Refused if error.contains_label(RETRYABLE_ERROR) => {
                Self { class: FailureClass::Interrupted, ..failure }
            }
            _ => failure,
        }
    }
}

/// Finds the first error that the driver has printed into a message of its own.
fn quoted_cause(message: &str) -> Option<&str> {
    let cause = message.split_once("Kind: ")?.1.split(", labels:").next()?;
    Some(cause.trim_start_matches("I/O error: "))
}

#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error(
        "cannot reach MongoDB at `{hosts}` to {action}: {reason}; check the table's `uri` and that the server \
         is running, or raise `connection.max-retry-timeout`"
    )]
    NoServer { action: String, hosts: String, reason: String },
    #[error("cannot {action} in MongoDB at `{hosts}`: {reason}")]
    Failed { action: String, hosts: String, reason: String },
}

/// A value that cannot be converted, with the path of its field.
#[derive(Debug)]
pub struct BadValue {
    /// The innermost name comes first.
    path: Vec<String>,
    problem: String,
}

impl BadValue {
    /// Creates the error. It is boxed so that the results of the loops over values stay small.
    #[cold]
    pub fn new(problem: impl Into<String>) -> Box<Self> {
        Box::new(Self { path: Vec::new(), problem: problem.into() })
    }

    /// Adds the name of the field, or the index of the element, that holds the value.
    #[cold]
    pub fn within(mut self: Box<Self>, name: impl ToString) -> Box<Self> {
        self.path.push(shortened(&name.to_string(), 100));
        self
    }
}

impl From<bson::error::Error> for Box<BadValue> {
    fn from(error: bson::error::Error) -> Self {
        BadValue::new(format!("is not valid BSON: {error}"))
    }
}

impl fmt::Display for BadValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path: Vec<&str> = self.path.iter().rev().map(String::as_str).collect();
        match path.is_empty() {
            true => write!(f, "the document {}", self.problem),
            false => write!(f, "field `{}` {}", path.join("."), self.problem),
        }
    }
}
