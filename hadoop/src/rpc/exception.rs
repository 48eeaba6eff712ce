//! Java exceptions that a server sends in place of a response.

/// An exception thrown by a server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}{}", self.simple_name(), self.advice())]
pub struct RemoteException {
    pub class: String,
    pub message: String,
}

/// The exceptions that callers tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exception {
    Standby,
    Retriable,
    InvalidToken,
    AccessControl,
    ApplicationNotFound,
    ApplicationAttemptNotFound,
    ApplicationMasterNotRegistered,
    InvalidApplicationMasterRequest,
    InvalidResourceRequest,
    NodeManagerNotReady,
    Other,
}

impl RemoteException {
    /// Creates an exception, without the stack trace that servers append to the message.
    pub fn new(class: &str, message: &str) -> Self {
        let message = message.split_once("\tat ").map_or(message, |(message, _trace)| message);
        Self { class: class.into(), message: message.trim().into() }
    }

    /// Classifies the exception by its Java class.
    pub fn kind(&self) -> Exception {
        match self.simple_name() {
            "StandbyException" | "ObserverRetryOnActiveException" => Exception::Standby,
            "RetriableException" => Exception::Retriable,
            "InvalidToken" => Exception::InvalidToken,
            "AccessControlException" | "AuthorizationException" => Exception::AccessControl,
            "ApplicationNotFoundException" => Exception::ApplicationNotFound,
            "ApplicationAttemptNotFoundException" => Exception::ApplicationAttemptNotFound,
            "ApplicationMasterNotRegisteredException" => Exception::ApplicationMasterNotRegistered,
            "InvalidApplicationMasterRequestException" => Exception::InvalidApplicationMasterRequest,
            "InvalidResourceRequestException" | "InvalidLabelResourceRequestException" => {
                Exception::InvalidResourceRequest
            }
            "NMNotYetReadyException" => Exception::NodeManagerNotReady,
            _ => Exception::Other,
        }
    }

    /// Returns what to do about the refusals whose own text does not say.
    fn advice(&self) -> &'static str {
        if self.message.starts_with("GSS initiate failed") {
            "; check that the hosts' clocks agree and that the server's keytab is current"
        } else if self.message.starts_with("SIMPLE authentication is not enabled") {
            "; check the port, and that `hadoop.security.authentication` is the same as on the server"
        } else if matches!(self.simple_name(), "VersionMismatch" | "RpcNoSuchMethodException") {
            "; the server is too old for this call, so upgrade it; Hadoop 2.7 is the oldest that is tested"
        } else {
            ""
        }
    }

    fn simple_name(&self) -> &str {
        self.class.rsplit_once(['.', '$']).map_or(&self.class, |(_, name)| name)
    }
}
