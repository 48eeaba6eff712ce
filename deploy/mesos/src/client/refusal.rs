//! Reads a master's refusals. They differ only in their texts, which are those of Mesos's
//! `src/master/{http,validation,master}.cpp`.

use http::StatusCode;

use super::error::{Error, ServerFailure, excerpt};
use crate::protocol::FrameworkId;

const PROXY_OR_BUG: &str =
    "check that Mesos is 1.5 or newer and that no proxy changes requests, or else report this as a bug";
const PRINCIPAL: &str =
    "set `mesos.resourcemanager.framework.principal` to the one that the framework was started with";
const ACLS: &str = "ask the operator to allow it for `mesos.resourcemanager.framework.principal`";

/// A request, as a message about its refusal describes it.
pub(super) struct RequestContext {
    pub master: String,
    /// Such as "the subscription".
    pub what: &'static str,
    pub framework: Option<FrameworkId>,
    pub has_credential: bool,
}

impl RequestContext {
    /// Explains an HTTP answer that is no success.
    pub fn answered(&self, status: StatusCode, body: &str) -> ServerFailure {
        let said = if body.trim().is_empty() { status.to_string() } else { excerpt(body) };
        let advice = match status.as_u16() {
            401 => return ServerFailure::Final(self.unauthenticated()),
            400 if body.starts_with("The stream ID") => return ServerFailure::Final(self.failed_over()),
            403 if body.starts_with("Framework is not connected via HTTP") => {
                return ServerFailure::Final(self.failed_over());
            }
            // A new leader does not know the framework yet. Whether it was removed, a subscription tells.
            400 if body.starts_with("Framework cannot be found") => return says(&said),
            403 if body.starts_with("Framework is not subscribed") => return says(&said),
            307 | 308 => return ServerFailure::Unavailable("it no longer leads".into()),
            // A master that starts listens before it has its routes.
            404 => return ServerFailure::Unavailable("it has no Mesos API (404 Not Found)".into()),
            408 | 429 | 500 | 502..=599 => return says(&said),
            400 if body.contains("does not match principal") => PRINCIPAL,
            403 => ACLS,
            406 | 415 => {
                "set `mesos.content-type` to the other encoding, or check the proxy before the master"
            }
            400 | 405 | 413 | 501 => PROXY_OR_BUG,
            _ => return not_mesos(&self.master, &format!("it answers {status}")),
        };
        ServerFailure::Final(self.refused(said, advice))
    }

    /// Explains an `ERROR` event.
    pub fn ended(&self, message: &str) -> Error {
        let has = |part| message.contains(part);
        let advice = match () {
            () if has("Framework has been removed") => return Error::Removed { id: self.id() },
            () if has("Framework failed over") => return self.failed_over(),
            // The authorizer did not answer, which is not a no.
            () if has("Authorization failure") => {
                return Error::Disconnected { master: self.master.clone(), reason: excerpt(message) };
            }
            () if has("Not authorized") => ACLS,
            () if has("--root_submissions") => "set `mesos.resourcemanager.framework.user` to another user",
            () if has("--roles") || has("invalid role") => {
                "set `mesos.resourcemanager.framework.role` to a role that the master knows"
            }
            () if has("principal") => PRINCIPAL,
            () if has("failover_timeout") => "set `mesos.failover-timeout` to fewer seconds",
            () => PROXY_OR_BUG,
        };
        self.refused(excerpt(message), advice)
    }

    fn unauthenticated(&self) -> Error {
        let advice = "set `mesos.resourcemanager.framework.principal` and \
                      `mesos.resourcemanager.framework.secret` to a pair from the master's credentials";
        let reason =
            if self.has_credential { "the principal or its secret is wrong" } else { "it requires a login" };
        self.refused(reason.into(), advice)
    }

    fn failed_over(&self) -> Error {
        Error::FailedOver { id: self.id() }
    }

    fn id(&self) -> FrameworkId {
        self.framework.clone().unwrap_or_default()
    }

    fn refused(&self, reason: String, advice: &'static str) -> Error {
        Error::Refused { master: self.master.clone(), what: self.what, reason, advice }
    }
}

/// Returns the failure for a server that answers as no master does.
pub(super) fn not_mesos(server: &str, evidence: &str) -> ServerFailure {
    ServerFailure::Unusable(format!(
        "`{server}` is not a Mesos master: {evidence}; set `mesos.master` to the masters, which listen on \
         port 5050 by default"
    ))
}

fn says(text: &str) -> ServerFailure {
    ServerFailure::Unavailable(format!("it says \"{text}\""))
}
