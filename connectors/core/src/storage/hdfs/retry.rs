//! Retries HDFS calls with exponential backoff, and classifies HDFS errors as transient or permanent.

use std::{future::Future, time::Duration};

use hdfs_native::HdfsError;
use thalweg_hadoop::{hdfs::CALL_TIMEOUT_MAX, impersonation, rpc::RemoteException};
use thalweg_net::Backoff;
use tokio::time::timeout;

use super::conf::user_name;
use crate::{
    error::{Error, Result},
    outage,
};

/// The timeouts for calling a service that may be unavailable.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// The timeout of a single call.
    pub call: Duration,
    /// The total time to keep retrying, counted from the first call.
    pub total: Duration,
}

impl Default for Timeouts {
    /// Retries for one minute. A NameNode restart or failover takes 10 to 30 s on a small cluster.
    fn default() -> Self {
        Self::of(Duration::from_secs(60))
    }
}

impl Timeouts {
    /// Retries for `total`, with a per-call timeout of at most 20 s.
    pub fn of(total: Duration) -> Self {
        Self { call: CALL_TIMEOUT_MAX.min(total), total }
    }
}

const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(3);

/// The exception class under which the access check reports a refusal.
pub(super) const NOT_ADMITTED: &str = "NotAdmitted";

/// The words of refusals that have no class of their own, and that no retry changes.
const REFUSED_SETTINGS: [(&str, &str); 4] = [
    ("Requested replication", "change `dfs.replication`"),
    ("dfs.namenode.fs-limits.min-block-size", "raise `dfs.blocksize`"),
    ("dfs.namenode.fs-limits.max-blocks-per-file", "raise `dfs.blocksize`"),
    ("No supported security layer", "set `hadoop.rpc.protection` to the cluster's value"),
];

/// Describes an HDFS call for error messages.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// The file system's root, such as `hdfs://nn:8020`.
    pub service: &'a str,
    /// A verb such as `read`, `write` or `list`.
    pub action: &'static str,
    pub path: &'a str,
    /// The impersonated user.
    pub user: Option<&'a str>,
}

impl Call<'_> {
    fn url(&self) -> String {
        format!("{}{}", self.service, self.path)
    }
}

/// Runs `attempt` until it succeeds, fails permanently or exceeds the total timeout. Calls `stalled` each
/// time a single call times out.
pub async fn retry<T, F>(
    timeouts: Timeouts,
    call: Call<'_>,
    stalled: impl Fn() + Send,
    attempt: impl Fn() -> F + Send,
) -> Result<T>
where
    F: Future<Output = hdfs_native::Result<T>> + Send,
{
    let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX).with_timeout(timeouts.total);
    loop {
        let error = match timeout(timeouts.call.min(backoff.time_left()), attempt()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) if !is_transient(&error) => return Err(final_error(call, error)),
            Ok(Err(error)) => error,
            Err(_) => {
                stalled();
                HdfsError::IOError(std::io::Error::new(std::io::ErrorKind::TimedOut, "no answer in time"))
            }
        };
        if !backoff.has_time() {
            return Err(Error::Unreachable {
                service: call.service.to_owned(),
                action: call.action,
                path: call.path.to_owned(),
                seconds: backoff.elapsed().as_secs(),
                advice: "check the address and that HDFS is running, or raise `fs.hdfs.retry-timeout`",
                source: Box::new(error),
            });
        }
        outage::warn(format!("HDFS at `{}`", call.service), &error, backoff.time_left());
        tracing::debug!(service = call.service, path = call.path, %error, "trying again");
        backoff.wait().await;
    }
}

/// Returns whether a retry may succeed: the NameNode is down, starting or on standby, or the connection
/// broke.
pub fn is_transient(error: &HdfsError) -> bool {
    match error {
        HdfsError::IOError(_) | HdfsError::DataTransferError(_) => true,
        HdfsError::RPCError(exception, _) | HdfsError::FatalRPCError(exception, _) => {
            ["StandbyException", "RetriableException", "SafeModeException", "ConnectException"]
                .iter()
                .any(|name| exception.ends_with(name))
        }
        _ => false,
    }
}

/// Converts an HDFS error that will not be retried, based on its Java exception class.
pub fn final_error(call: Call<'_>, error: HdfsError) -> Error {
    let (path, text) = (call.url(), error.to_string());
    if let Some((_, advice)) = REFUSED_SETTINGS.iter().find(|(words, _)| text.contains(words)) {
        return Error::Unsupported(format!(
            "cannot {} `{path}`: {}; {advice}",
            call.action,
            first_line(error)
        ));
    }
    let exception = match &error {
        HdfsError::RPCError(exception, _) | HdfsError::FatalRPCError(exception, _) => {
            exception.rsplit(['.', '$']).next().unwrap_or_default().to_owned()
        }
        HdfsError::FileNotFound(_) => "FileNotFoundException".to_owned(),
        HdfsError::AlreadyExists(_) => "FileAlreadyExistsException".to_owned(),
        HdfsError::PermissionDenied(_) => "AccessControlException".to_owned(),
        HdfsError::SASLError(_) => NOT_ADMITTED.to_owned(),
        HdfsError::BlocksNotFound(_) => return Error::Vanished { path },
        HdfsError::UnsupportedFeature(reason) | HdfsError::InvalidArgument(reason) => {
            return Error::Unsupported(format!("cannot {} `{path}`: {reason}", call.action));
        }
        HdfsError::UnsupportedErasureCodingPolicy(codec) => {
            return Error::Unsupported(format!(
                "cannot read `{path}`: a block is missing, and only the codec `rs` can be decoded ({codec}); wait \
                 until HDFS has reconstructed the block"
            ));
        }
        _ => String::new(),
    };
    if let Some(user) = call.user
        && let Some(advice) = advice_for_proxy_user(&exception, &error)
    {
        let user = format!("user `{user}`");
        return Error::PermissionDenied {
            user,
            action: call.action,
            path,
            advice,
            source: first_line(error).into(),
        };
    }
    match exception.as_str() {
        "FileNotFoundException" => Error::NotFound { path },
        "FileAlreadyExistsException" => Error::AlreadyExists { path },
        "AccessControlException" => Error::PermissionDenied {
            user: format!("user `{}`", refused_user(&error).unwrap_or_else(user_name)),
            action: call.action,
            path,
            advice: "ask its owner for permission (`hdfs dfs -chmod`, `-setfacl`) or change the user \
                     (HADOOP_USER_NAME, or the Kerberos login)",
            source: first_line(error).into(),
        },
        "AuthorizationException" => Error::PermissionDenied {
            user: "this process".to_owned(),
            action: call.action,
            path,
            advice: match text.contains("impersonate") {
                true => "ask the administrator for `hadoop.proxyuser.*` rights, or unset HADOOP_PROXY_USER",
                false => "ask the administrator for access",
            },
            source: first_line(error).into(),
        },
        NOT_ADMITTED | "InvalidToken" | "AuthenticationException" => Error::PermissionDenied {
            user: "this process".to_owned(),
            action: call.action,
            path,
            advice: "its credentials or their settings are not accepted",
            source: first_line(error).into(),
        },
        class if class.starts_with("Quota") || class.ends_with("QuotaExceededException") => {
            Error::QuotaExceeded { path, source: first_line(error).into() }
        }
        "VersionMismatch" | "RpcNoSuchMethodException" => {
            let refusal = RemoteException::new(&exception, &first_line(error));
            Error::Unsupported(format!("cannot {} `{path}`: {refusal}", call.action))
        }
        "PathComponentTooLongException"
        | "MaxDirectoryItemsExceededException"
        | "ParentNotDirectoryException"
        | "SnapshotAccessControlException" => {
            Error::Invalid(format!("cannot {} `{path}`: {}", call.action, first_line(error)))
        }
        _ => Error::Io { action: call.action, path, source: first_line(error).into() },
    }
}

/// The advice for the process's own user names its environment, which an impersonated user cannot change.
fn advice_for_proxy_user(exception: &str, error: &HdfsError) -> Option<&'static str> {
    let (HdfsError::RPCError(_, message) | HdfsError::SASLError(message)) = error else { return None };
    match exception {
        _ if impersonation::is_refusal(message) => Some(impersonation::ADVICE),
        "AccessControlException" => Some("ask its owner for permission (`hdfs dfs -chmod`, `-setfacl`)"),
        "AuthorizationException" | NOT_ADMITTED => Some("ask the administrator for access"),
        _ => None,
    }
}

/// Returns the user that a refusal names. With Kerberos, only the NameNode knows the principal's short name.
fn refused_user(error: &HdfsError) -> Option<String> {
    Some(error.to_string().split_once("user=")?.1.split([',', ' ', '\n']).next()?.to_owned())
}

/// Returns the message without the Java stack trace.
fn first_line(error: HdfsError) -> String {
    let text = match error {
        HdfsError::RPCError(_, message) | HdfsError::FatalRPCError(_, message) => message,
        HdfsError::PermissionDenied(message)
        | HdfsError::SASLError(message)
        | HdfsError::DataTransferError(message) => message,
        other => other.to_string(),
    };
    text.lines().next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::time::Instant;

    use super::*;

    const CALL: Call<'_> = Call { service: "hdfs://nn:8020", action: "read", path: "/a", user: None };

    #[test]
    fn a_refused_proxy_user_is_not_retried_and_is_told_the_setting() {
        for message in
            ["User: etl is not allowed to impersonate bob", "Unauthorized connection for super-user: etl"]
        {
            let by_name_node = HdfsError::RPCError("a.AuthorizationException".into(), message.into());
            for error in [by_name_node, HdfsError::SASLError(message.into())] {
                assert!(!is_transient(&error));
                let error = final_error(Call { user: Some("bob"), ..CALL }, error);
                assert_eq!(error.kind(), thalweg_graph::FailureKind::Deterministic);
                assert!(error.to_string().contains("hadoop.proxyuser.*"), "{error}");
            }
        }
    }

    fn refused() -> HdfsError {
        HdfsError::IOError(std::io::ErrorKind::ConnectionRefused.into())
    }

    #[tokio::test]
    async fn a_service_that_stays_down_gives_one_error_in_bounded_time() {
        let start = Instant::now();
        let timeouts = Timeouts { call: Duration::from_millis(50), total: Duration::from_millis(500) };
        let error = retry::<(), _>(timeouts, CALL, || (), || async { Err(refused()) }).await.unwrap_err();
        assert!(start.elapsed() < Duration::from_secs(10));
        assert!(
            error.to_string().starts_with("cannot reach `hdfs://nn:8020` to read `/a`: gave up after "),
            "{error}"
        );
    }

    #[tokio::test]
    async fn a_service_that_hangs_gives_one_error_in_bounded_time() {
        let timeouts = Timeouts { call: Duration::from_millis(50), total: Duration::from_millis(500) };
        let start = Instant::now();
        let stalls = AtomicU32::new(0);
        let stalled = || {
            stalls.fetch_add(1, Ordering::Relaxed);
        };
        let hang = || std::future::pending::<hdfs_native::Result<()>>();
        assert!(matches!(retry(timeouts, CALL, stalled, hang).await, Err(Error::Unreachable { .. })));
        assert!(start.elapsed() < Duration::from_secs(10));
        assert!(stalls.load(Ordering::Relaxed) >= 2);
    }

    #[tokio::test]
    async fn a_service_that_comes_back_is_used() {
        let calls = AtomicU32::new(0);
        let attempt = || async {
            match calls.fetch_add(1, Ordering::Relaxed) {
                0..3 => Err(refused()),
                _ => Ok(7),
            }
        };
        assert_eq!(retry(Timeouts::default(), CALL, || (), attempt).await.unwrap(), 7);
    }

    #[test]
    fn a_refused_user_is_told_what_to_do() {
        let exception = "org.apache.hadoop.security.AccessControlException".to_owned();
        let error =
            final_error(CALL, HdfsError::RPCError(exception, "Permission denied: user=x\n\tat A.b".into()));
        let text = error.chain();
        assert!(text.contains("user `x` may not read `hdfs://nn:8020/a`"), "{text}");
        assert!(text.contains("HADOOP_USER_NAME") && text.ends_with("Permission denied: user=x"), "{text}");
    }
}
