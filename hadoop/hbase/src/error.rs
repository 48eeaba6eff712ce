//! The ways in which a call to HBase fails, and which failures are transient.

use std::{fmt, io};

use thalweg_hadoop::{conf, impersonation, kerberos, rpc::sasl::Fault};

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed. The caller adds the table's name.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Settings(String),
    #[error("HBase has no such table; create it first, and write `namespace:table` outside `default`")]
    NoTable,
    #[error("the table is disabled; run `enable` in HBase's shell")]
    Disabled,
    #[error(
        "cannot reach ZooKeeper: {0}; check `zookeeper.quorum` or `hbase.zookeeper.quorum`, and that \
         ZooKeeper runs"
    )]
    ZooKeeper(String),
    #[error("{0} is on no region server; check that HBase's master and region servers run")]
    Unassigned(String),
    #[error("cannot reach the region server `{server}`: {reason}")]
    Unreachable { server: String, reason: String },
    /// The server has closed a connection on which it never answered.
    #[error(
        "the region server `{server}` closes new connections; if it requires TLS, set \
         `hbase.client.netty.tls.enabled` and `hbase.rpc.tls.keystore.location`"
    )]
    Closed { server: String },
    #[error(
        "TLS with `{server}` failed: {reason}; check `hbase.rpc.tls.truststore.location`, \
         `hbase.rpc.tls.keystore.location` and that the server has TLS"
    )]
    Tls { server: String, reason: String },
    /// A container may start before its application's leader has obtained the token.
    #[error(
        "there is no valid delegation token for this HBase cluster and no Kerberos login; on YARN, submit \
         with a keytab, and with HBASE_CONF_DIR set to the folder of the cluster's `hbase-site.xml`"
    )]
    NoToken,
    #[error("cannot authenticate with HBase: {0}")]
    Authentication(String),
    #[error("HBase sent an invalid response: {0}; check that the cluster runs HBase 2")]
    Protocol(String),
    #[error("the region server `{server}` is too old to report the end of a region; upgrade it to HBase 2")]
    TooOld { server: String },
    #[error("{0}")]
    Remote(Exception),
    #[error("gave up after {seconds} s: {last}")]
    GaveUp { seconds: u64, last: Box<Error> },
}

impl Error {
    /// Returns whether the same call may succeed later.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::ZooKeeper(_)
            | Self::Unassigned(_)
            | Self::Unreachable { .. }
            | Self::Closed { .. }
            | Self::NoToken => true,
            Self::Remote(exception) => exception.is_transient(),
            _ => false,
        }
    }

    pub(crate) fn is_throttled(&self) -> bool {
        self.is("RpcThrottlingException") || self.is("ThrottlingException")
    }

    pub(crate) fn is(&self, class: &str) -> bool {
        matches!(self, Self::Remote(exception) if exception.class == class)
    }

    pub(crate) fn of_io(server: &str, error: &io::Error) -> Self {
        let (server, reason) = (server.to_owned(), error.to_string());
        match error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>()) {
            true => Self::Tls { server, reason },
            false => Self::Unreachable { server, reason },
        }
    }
}

/// An exception that a region server has thrown.
#[derive(Debug, Clone)]
pub struct Exception {
    /// The name of the class, without its package.
    class: String,
    message: String,
    do_not_retry: bool,
    /// The key of the one row that was refused.
    pub row: Option<Vec<u8>>,
}

/// HBase marks these as final because the scanner is lost or the call must wait. A new call can succeed.
const TRANSIENT: [&str; 5] = [
    "UnknownScannerException",
    "OutOfOrderScannerNextException",
    "ScannerResetException",
    "LeaseException",
    "ThrottlingException",
];

/// Exceptions that are never retried, each with advice. The result of a batch names only the class.
const FINAL: [(&str, &str); 13] = [
    ("NoSuchColumnFamilyException", "each ROW column must have the name of a column family"),
    ("AccessDeniedException", "ask HBase's administrator for the permission"),
    ("SpaceLimitingException", "ask HBase's administrator to raise the space quota"),
    ("QuotaExceededException", "ask HBase's administrator to raise the quota"),
    ("RowTooBigException", "read fewer columns, or raise `hbase.table.max.rowsize`"),
    ("RequestTooBigException", "write smaller rows, or raise `hbase.ipc.max.request.size`"),
    ("InvalidToken", "submit the application again, with a keytab if it runs for longer than a token lasts"),
    ("SaslException", "check `hbase.regionserver.kerberos.principal` and `hbase.rpc.protection`"),
    ("UnknownProtocolException", "ask HBase's administrator to load the coprocessor `TokenProvider`"),
    ("DoNotRetryIOException", ""),
    ("FailedSanityCheckException", ""),
    ("ConstraintException", ""),
    ("WrongRowIOException", ""),
];

const MESSAGE_CHARACTERS_MAX: usize = 300;

impl Exception {
    /// Keeps the first line of a Java stack trace.
    pub(crate) fn new(class: &str, trace: &[u8], do_not_retry: bool) -> Self {
        let trace = String::from_utf8_lossy(trace);
        let line = trace.lines().next().unwrap_or_default();
        let message = line.trim_start_matches(&format!("{class}: ")).chars().take(MESSAGE_CHARACTERS_MAX);
        let class = class.rsplit(['.', '$']).next().unwrap_or_default().to_owned();
        Self { class, message: message.collect(), do_not_retry, row: None }
    }

    fn is_transient(&self) -> bool {
        TRANSIENT.contains(&self.class.as_str()) || !(self.do_not_retry || self.advice().is_some())
    }

    fn advice(&self) -> Option<&'static str> {
        if impersonation::is_refusal(&self.message) {
            return Some(impersonation::ADVICE);
        }
        if self.message.contains("Authentication is required") {
            return Some(
                "set HBASE_CONF_DIR to the folder of the cluster's `hbase-site.xml`, and run `kinit`",
            );
        }
        FINAL.iter().find(|(class, _)| *class == self.class).map(|(_, advice)| *advice)
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // HBase appends the descriptor of the whole table to the message about a missing family.
        let message = self.message.split(" in region ").next().unwrap_or_default();
        write!(f, "{}: {message}", self.class)?;
        self.advice().filter(|advice| !advice.is_empty()).map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

impl From<conf::Error> for Error {
    fn from(error: conf::Error) -> Self {
        let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}")).unwrap_or_default();
        Self::Settings(format!("{error}{cause}").replace("Hadoop's", "HBase's"))
    }
}

impl From<kerberos::Error> for Error {
    fn from(error: kerberos::Error) -> Self {
        match error {
            kerberos::Error::NoLogin => Self::NoToken,
            other => Self::Authentication(other.to_string()),
        }
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Protocol(reason) => Self::Protocol(reason),
            Fault::Remote(exception) => Self::Authentication(exception.to_string()),
            Fault::Io(_, reason) | Fault::Authentication(reason) => Self::Authentication(
                reason.replace("hadoop.rpc", "hbase.rpc").replace("core-site", "hbase-site"),
            ),
        }
    }
}

impl From<prost::DecodeError> for Error {
    fn from(error: prost::DecodeError) -> Self {
        Self::Protocol(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn thrown(class: &str, message: &str, do_not_retry: bool) -> Error {
        let class = format!("org.apache.hadoop.hbase.{class}");
        let trace = format!("{class}: {class}: {message}\n\tat HRegion.java");
        Error::Remote(Exception::new(&class, trace.as_bytes(), do_not_retry))
    }

    #[test]
    fn a_lost_scanner_is_retried_although_hbase_marks_it_as_final() {
        assert!(thrown("UnknownScannerException", "", true).is_transient());
        assert!(thrown("NotServingRegionException", "", false).is_transient());
        assert!(!thrown("CorruptHFileException", "", true).is_transient());
        assert!(!thrown("security.AccessDeniedException", "", false).is_transient());
    }

    #[test]
    fn a_missing_token_is_retried_and_an_expired_ticket_is_not() {
        assert!(Error::from(kerberos::Error::NoLogin).is_transient());
        assert!(!Error::from(kerberos::Error::Expired).is_transient());
    }

    #[test]
    fn a_message_has_no_stack_trace_and_no_table_descriptor() {
        let message = "Column family x does not exist in region t,,1.a. in table 't', {NAME => 'f'}";
        assert_eq!(
            thrown("regionserver.NoSuchColumnFamilyException", message, true).to_string(),
            "NoSuchColumnFamilyException: Column family x does not exist; each ROW column must have the name \
             of a column family"
        );
    }
}
