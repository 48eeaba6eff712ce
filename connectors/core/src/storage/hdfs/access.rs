//! Finds out whether, and why, a NameNode refuses this process.
//!
//! `hdfs-native` drops the reason for a Kerberos failure, and reports a refused connection as a broken one,
//! which would be retried. A check with our own RPC client gets the reason. It also fetches the tickets that
//! `hdfs-native` would otherwise wait for on a runtime thread.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use hdfs_native::HdfsError;
use thalweg_hadoop::{name_node::NameNode, rpc};
use tokio::{runtime::Handle, sync::Mutex};

use super::{conf::HadoopConf, retry::NOT_ADMITTED};

/// The access check for one name service.
#[derive(Debug)]
pub(super) struct AccessCheck {
    name_node: Arc<NameNode>,
    due: AtomicBool,
    running: Mutex<()>,
}

impl AccessCheck {
    /// With Kerberos, the first check is due before the first call.
    pub fn new(authority: &str, conf: &HadoopConf) -> Self {
        Self {
            name_node: Arc::new(conf.name_node(authority)),
            due: AtomicBool::new(conf.to_conf().is_secure()),
            running: Mutex::default(),
        }
    }

    /// Makes a check due if a refusal could be behind the error.
    pub fn note(&self, error: &HdfsError) {
        let suspicious = match error {
            HdfsError::IOError(error) => error.kind() == io::ErrorKind::ConnectionAborted,
            HdfsError::GSSAPIError(..)
            | HdfsError::FatalRPCError(..)
            | HdfsError::NoSASLMechanism
            | HdfsError::SASLError(_)
            | HdfsError::HadoopError(_) => true,
            HdfsError::OperationFailed(reason) => reason.contains("libgssapi"),
            _ => false,
        };
        self.due.fetch_or(suspicious, Ordering::Relaxed);
    }

    /// Fails if a check is due and finds a refusal. An unavailable NameNode is left to the call itself.
    pub async fn run_if_due(&self, runtime: &Handle) -> Result<(), HdfsError> {
        let _alone = self.running.lock().await;
        if !self.due.load(Ordering::Relaxed) {
            return Ok(());
        }
        let name_node = Arc::clone(&self.name_node);
        let checked = runtime.spawn(async move { name_node.check_access().await }).await;
        if let Some(refusal) = checked.map_err(io::Error::from)?.err().and_then(refusal) {
            return Err(refusal);
        }
        self.due.store(false, Ordering::Relaxed);
        Ok(())
    }
}

fn refusal(error: rpc::Error) -> Option<HdfsError> {
    let reason = match error {
        // Sockets never give this kind. It means that no KDC answers, which is worth retrying.
        rpc::Error::Unreachable { source, .. } if source.kind() == io::ErrorKind::Other => {
            return Some(source.into());
        }
        rpc::Error::Remote(exception) if exception.class.ends_with("SaslException") => exception.message,
        rpc::Error::Remote(exception) if exception.class.ends_with("VersionMismatch") => {
            return Some(HdfsError::FatalRPCError(exception.class, exception.message));
        }
        rpc::Error::Authentication { reason, .. } => reason,
        _ if error.is(rpc::Exception::InvalidToken) => format!(
            "the NameNode refuses the delegation token ({error}); submit long-running applications with \
             `security.kerberos.login.keytab`"
        ),
        _ if error.to_string().contains("impersonate") => {
            format!(
                "{error}; ask the administrator for `hadoop.proxyuser.*` rights, or unset HADOOP_PROXY_USER"
            )
        }
        _ if error.is(rpc::Exception::AccessControl) => format!(
            "the NameNode refuses this client ({error}); check that HADOOP_CONF_DIR has the cluster's \
             `core-site.xml`, and that its `security.client.protocol.acl` admits the user"
        ),
        _ => return None,
    };
    Some(HdfsError::FatalRPCError(NOT_ADMITTED.to_owned(), reason))
}
