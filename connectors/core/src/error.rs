//! The error type of all connectors, with one variant for each case that a caller or user handles
//! differently.

use std::{error::Error as StdError, fmt, io};

use datafusion::error::DataFusionError;
use thalweg_graph::{FailureKind, SqlError, sql_error::SqlErrorCode};

/// A type-erased underlying error, kept for display.
pub type Cause = Box<dyn StdError + Send + Sync>;

/// A result whose error defaults to this crate's error type.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure to read or write a table's data. Paths are given as URLs.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`{path}` does not exist")]
    NotFound { path: String },
    /// A file was deleted between planning and reading.
    #[error(
        "`{path}` was there when the query was planned and is gone; was the table rewritten meanwhile? Run the query again"
    )]
    Vanished { path: String },
    #[error("`{path}` exists already")]
    AlreadyExists { path: String },
    /// The file system denied access.
    #[error("{user} may not {action} `{path}`; {advice}")]
    PermissionDenied {
        /// The user as a phrase for the message, such as "user `alice`".
        user: String,
        /// A verb such as `read`, `write` or `list`.
        action: &'static str,
        path: String,
        advice: &'static str,
        source: Cause,
    },
    /// The path is outside `security.paths.allow`.
    #[error(
        "jobs may not name `{path}` here: the cluster allows only paths under `{allowed}` (`security.paths.allow`)"
    )]
    NotAllowed {
        path: String,
        /// The allowed prefixes, joined for display.
        allowed: String,
    },
    #[error("cannot write `{path}`: the disk or the quota is full; free space or write elsewhere")]
    DiskFull { path: String, source: Cause },
    /// Unlike a full disk, a quota of HDFS holds on every worker, so a restart does not help.
    #[error(
        "cannot write `{path}`: the quota is full; delete files, or ask the administrator to raise the quota"
    )]
    QuotaExceeded { path: String, source: Cause },
    /// A file system stayed unavailable for the whole retry timeout.
    #[error("cannot reach `{service}` to {action} `{path}`: gave up after {seconds} s; {advice}")]
    Unreachable {
        /// The file system's root, such as `hdfs://nn:8020`.
        service: String,
        action: &'static str,
        path: String,
        seconds: u64,
        advice: &'static str,
        source: Cause,
    },
    /// Any other failure of a file system.
    #[error("cannot {action} `{path}`")]
    Io { action: &'static str, path: String, source: Cause },
    /// A file that cannot be skipped, such as a manifest, cannot be decoded.
    #[error(
        "cannot read `{path}`: not a valid {format} file; it may be truncated, corrupt or of another format"
    )]
    Corrupt { path: String, format: &'static str, source: Cause },
    /// One of a table's files cannot be decoded.
    #[error(
        "cannot read `{path}`: not a valid {format} file: {reason}; correct or remove it, or set \
         `scan.malformed-records` to `skip` or `dead-letter`"
    )]
    DamagedFile { path: String, format: &'static str, reason: String },
    /// A CSV or JSON row cannot be parsed with the table's schema.
    #[error(
        "`{path}`, {place}: {reason}; correct or remove the file, set `scan.malformed-records` to `skip` or \
         `dead-letter`, or set `{format}.ignore-parse-errors` to read bad values as NULL and skip broken rows"
    )]
    MalformedRow {
        path: String,
        /// The position in the file, such as `line 7`.
        place: String,
        format: &'static str,
        reason: String,
    },
    /// An error that a connector declares itself. See [`Error::external`].
    #[error(transparent)]
    External(ExternalError),
    /// A column's type in a file is incompatible with its type in the table.
    #[error("column `{column}` of `{path}` has type {found}, which cannot be read as {expected}; {advice}")]
    SchemaMismatch {
        path: String,
        column: String,
        /// The type in the file.
        found: String,
        /// The type in the table.
        expected: String,
        advice: &'static str,
    },
    /// An option is unknown or has an invalid value.
    #[error("{0}")]
    InvalidOption(String),
    /// The request is understood, but the feature is not implemented.
    #[error("{0}")]
    Unsupported(String),
    /// A value or a statement violates a rule of the connector.
    #[error("{0}")]
    Invalid(String),
    /// A bug in Thalweg, such as a split that the planner encoded and the worker cannot decode.
    #[error("{0}")]
    Internal(String),
    /// DataFusion or Arrow failed while converting rows.
    #[error("cannot convert rows")]
    Rows(#[source] DataFusionError),
}

/// A connector's own error, with its classification. It has the text and the cause of that error.
#[derive(Debug)]
pub struct ExternalError {
    kind: FailureKind,
    error: Cause,
}

impl fmt::Display for ExternalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.error, f)
    }
}

impl StdError for ExternalError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.error.source()
    }
}

impl From<thalweg_net::Error> for Error {
    fn from(error: thalweg_net::Error) -> Self {
        match error {
            thalweg_net::Error::Read { path, cause, .. } => Error::from_io("read", &path, cause),
            thalweg_net::Error::KeyStore { .. } => Error::InvalidOption(error.to_string()),
            thalweg_net::Error::Http(_) => Error::Internal(error.to_string()),
        }
    }
}

impl Error {
    /// Wraps an error that a connector declares itself. `kind` decides whether the task is restarted.
    pub fn external(kind: FailureKind, error: impl StdError + Send + Sync + 'static) -> Self {
        Error::External(ExternalError { kind, error: Box::new(error) })
    }

    /// Returns an error of the same kind, whose text goes on with `advice`.
    pub fn with_advice(&self, advice: &str) -> Self {
        let error = format!("{}; {advice}", self.chain()).into();
        Error::External(ExternalError { kind: self.kind(), error })
    }

    /// Returns the error that [`Error::external`] wrapped, if it is an `E`.
    pub fn as_external<E: StdError + 'static>(&self) -> Option<&E> {
        match self {
            Error::External(external) => external.error.downcast_ref(),
            _ => None,
        }
    }

    /// Classifies the error, so that the scheduler can decide whether to restart the task.
    pub fn kind(&self) -> FailureKind {
        match self {
            Error::NotFound { .. }
            | Error::Vanished { .. }
            | Error::AlreadyExists { .. }
            | Error::PermissionDenied { .. }
            | Error::NotAllowed { .. }
            | Error::QuotaExceeded { .. }
            | Error::Corrupt { .. }
            | Error::DamagedFile { .. }
            | Error::MalformedRow { .. }
            | Error::SchemaMismatch { .. }
            | Error::InvalidOption(_)
            | Error::Unsupported(_)
            | Error::Invalid(_)
            | Error::Rows(_) => FailureKind::Deterministic,
            Error::DiskFull { .. } => FailureKind::ResourceExhausted,
            Error::Unreachable { .. } => FailureKind::Unreachable,
            Error::Io { .. } => FailureKind::Io,
            Error::External(external) => external.kind.clone(),
            Error::Internal(_) => FailureKind::Internal,
        }
    }

    /// Creates the error for one of a table's files that a decoder refuses.
    pub fn damaged(path: &str, format: &'static str, cause: Cause) -> Self {
        Error::DamagedFile { path: path.to_owned(), format, reason: cause.to_string() }
    }

    /// Drops the advice to remove or skip a bad file, for a table of Hive, Iceberg or Delta. Such a table has
    /// no option for that, and its metadata may list the file.
    pub fn without_advice_to_skip(self) -> Self {
        match self {
            Error::DamagedFile { path, format, reason } => {
                Error::Corrupt { path, format, source: reason.into() }
            }
            Error::MalformedRow { path, place, reason, .. } => {
                Error::Invalid(format!("`{path}`, {place}: {reason}"))
            }
            other => other,
        }
    }

    /// Returns what is wrong with a file, if this error of its decoder comes from its content. Any other
    /// error, such as a failed read, is returned as it is: it is no reason to skip the file.
    pub fn into_fault(self) -> Result<String> {
        match self {
            Error::DamagedFile { format, reason, .. } => Ok(format!("not a valid {format} file: {reason}")),
            Error::SchemaMismatch { .. } | Error::Invalid(_) => Ok(self.to_string()),
            other => Err(other),
        }
    }

    /// Formats the error and its causes on one line, skipping causes whose text is already included.
    pub fn chain(&self) -> String {
        let mut text = self.to_string();
        let mut next = self.source();
        while let Some(cause) = next {
            let cause_text = cause.to_string();
            if !text.contains(&cause_text) {
                text.push_str(": ");
                text.push_str(&cause_text);
            }
            next = cause.source();
        }
        text
    }

    /// Converts an operating system error on a local path. `action` is a verb such as `read`.
    pub fn from_io(action: &'static str, path: &str, error: io::Error) -> Self {
        let path = path.to_owned();
        match error.kind() {
            io::ErrorKind::NotFound => Error::NotFound { path },
            io::ErrorKind::AlreadyExists => Error::AlreadyExists { path },
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Error::DiskFull { path, source: error.into() }
            }
            io::ErrorKind::PermissionDenied => Error::PermissionDenied {
                user: local_user()
                    .map_or_else(|| "the user of this process".to_owned(), |name| format!("user `{name}`")),
                action,
                path,
                advice: "change the file's permissions or run as another user",
                source: error.into(),
            },
            _ => Error::Io { action, path, source: error.into() },
        }
    }

    /// Converts an object store error. If it wraps an error of this crate, returns that error.
    pub fn from_store(action: &'static str, path: &str, error: object_store::Error) -> Self {
        if let object_store::Error::NotFound { .. } = error {
            return Error::NotFound { path: path.to_owned() };
        }
        match unwrap_connector_error(Box::new(error)) {
            Ok(own) => own,
            Err(error) => match io_kind(error.as_ref()) {
                Some(kind) => Error::from_io(action, path, io::Error::new(kind, error)),
                None => Error::Io { action, path: path.to_owned(), source: error },
            },
        }
    }
}

/// Unwraps an error of this crate from object store wrappers. Any other error is returned as `Err`.
fn unwrap_connector_error(error: Cause) -> std::result::Result<Error, Cause> {
    let error = match error.downcast::<Error>() {
        Ok(own) => return Ok(*own),
        Err(error) => error,
    };
    match error.downcast::<object_store::Error>().map(|error| *error) {
        Ok(
            object_store::Error::Generic { source, .. }
            | object_store::Error::PermissionDenied { source, .. },
        ) => unwrap_connector_error(source),
        Ok(other) => Err(Box::new(other)),
        Err(error) => Err(error),
    }
}

/// Returns the kind of the first `io::Error` in the cause chain.
fn io_kind(error: &(dyn StdError + 'static)) -> Option<io::ErrorKind> {
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(io) = error.downcast_ref::<io::Error>() {
            return Some(io.kind());
        }
        next = error.source();
    }
    None
}

/// Returns the name of the process's user, if the environment has it.
pub(crate) fn local_user() -> Option<String> {
    ["USER", "LOGNAME"].into_iter().find_map(|name| std::env::var(name).ok().filter(|user| !user.is_empty()))
}

impl From<Error> for SqlError {
    fn from(error: Error) -> Self {
        let code = match &error {
            Error::InvalidOption(_) => SqlErrorCode::InvalidOption,
            Error::Unsupported(_) => SqlErrorCode::Unsupported,
            Error::SchemaMismatch { .. } => SqlErrorCode::TypeMismatch,
            Error::Invalid(_) => SqlErrorCode::Invalid,
            Error::Internal(_) => SqlErrorCode::Internal,
            _ => SqlErrorCode::Io,
        };
        SqlError::new(code, error.chain())
    }
}

impl From<Error> for DataFusionError {
    fn from(error: Error) -> Self {
        DataFusionError::External(Box::new(error))
    }
}

impl From<DataFusionError> for Error {
    fn from(error: DataFusionError) -> Self {
        match error {
            DataFusionError::External(cause) => match cause.downcast::<Error>() {
                Ok(own) => *own,
                Err(other) => Error::Rows(DataFusionError::External(other)),
            },
            other => Error::Rows(other),
        }
    }
}

impl From<Error> for object_store::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::NotFound { path } => object_store::Error::NotFound {
                path: path.clone(),
                source: Box::new(Error::NotFound { path }),
            },
            other => object_store::Error::Generic { store: "thalweg", source: Box::new(other) },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_chain_does_not_repeat_causes() {
        let error = Error::from_io("write", "/a", io::Error::other("broken pipe"));
        assert_eq!(error.chain(), "cannot write `/a`: broken pipe");
        assert_eq!(error.kind(), FailureKind::Io);
    }

    #[test]
    fn an_external_error_keeps_its_text_cause_and_kind() {
        #[derive(Debug, thiserror::Error)]
        #[error("cannot reach the broker")]
        struct NoBroker(#[source] io::Error);

        let error = Error::external(FailureKind::Unreachable, NoBroker(io::Error::other("refused")));
        assert_eq!(error.chain(), "cannot reach the broker: refused");
        assert_eq!(error.kind(), FailureKind::Unreachable);
        assert!(error.as_external::<NoBroker>().is_some() && error.as_external::<io::Error>().is_none());
    }

    #[test]
    fn a_connector_error_survives_the_object_store() {
        let error = Error::DiskFull { path: "/a".into(), source: "full".into() };
        let back = Error::from_store("read", "/b", error.into());
        assert!(matches!(back, Error::DiskFull { path, .. } if path == "/a"));
    }
}
