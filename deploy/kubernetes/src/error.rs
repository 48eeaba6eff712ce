//! What can go wrong between Thalweg and Kubernetes. Each text is a whole message for the user.

use kube::core::Status;
use thalweg_deploy::hosted;
use thalweg_graph::{failure, options::InvalidValue};

/// Why a request to Kubernetes could not be made, or failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An option has a value that it does not accept.
    #[error(transparent)]
    Option(#[from] InvalidValue),
    /// The options, or the files that they name, describe nothing that can run.
    #[error("{0}")]
    Invalid(String),
    /// The credentials are missing, wrong or expired.
    #[error(
        "cannot log in to Kubernetes at {server}: {cause}. Log in again, or name another kubeconfig with \
         `kubernetes.config.file`"
    )]
    Login { server: String, cause: String },
    /// The caller's role lacks a permission.
    #[error("not allowed to {action}: {message}. Ask for a role with this permission")]
    Forbidden { action: String, message: String },
    /// The namespace's quota is used up.
    #[error("cannot {action}: {message}. Raise the namespace's quota, or ask for less")]
    Quota { action: String, message: String },
    /// The object is malformed. Sending it again will not help.
    #[error("cannot {action}: {message}. Correct the `kubernetes.*` options or the pod template")]
    Malformed { action: String, message: String },
    /// A policy of the cluster denies the object. Sending it again will not help.
    #[error("cannot {action}: {message}. Adapt the `kubernetes.*` options or the pod template")]
    Denied { action: String, message: String },
    /// The object or its namespace does not exist.
    #[error("cannot {action}: {message}. Check `kubernetes.namespace` and `kubernetes.context`")]
    NotFound { action: String, message: String },
    /// The object's name is in use.
    #[error("cannot {action}: {message}. Choose another `kubernetes.cluster-id`")]
    Exists { action: String, message: String },
    /// The API server did not answer, or not for now.
    #[error("cannot {action} at {server}: {cause}. Check that the API server runs and can be reached")]
    Unavailable { action: String, server: String, cause: String },
    /// A cluster did not start or end.
    #[error("{0}")]
    Stuck(String),
}

impl Error {
    pub(crate) fn option(name: &str, value: impl ToString, expected: &str) -> Self {
        InvalidValue { key: name.to_owned(), value: value.to_string(), expected: expected.to_owned() }.into()
    }

    /// Classifies the failure of `action`, which is a verb with its object.
    pub(crate) fn of_call(action: &str, server: &str, error: &kube::Error) -> Self {
        let (action, server) = (action.to_owned(), server.to_owned());
        match error {
            kube::Error::Api(status) => Self::of_status(action, server, status),
            kube::Error::Auth(error) => Error::Login { server, cause: error.to_string() },
            kube::Error::Service(error) if error.is::<kube::client::AuthError>() => {
                Error::Login { server, cause: error.to_string() }
            }
            // The outer texts only name the layers of the client.
            kube::Error::Service(error) => Error::Unavailable {
                action,
                server,
                cause: failure::chain(error.source().unwrap_or(&**error)),
            },
            error => Error::Unavailable { action, server, cause: error.to_string() },
        }
    }

    /// Roles, quotas and admission policies all answer 403, and differ only in their words.
    pub(crate) fn of_status(action: String, server: String, status: &Status) -> Self {
        let whole = status.message.trim().trim_end_matches('.');
        let message = whole.split_once(" is forbidden: ").map_or(whole, |(_, why)| why).to_owned();
        let says = |words: &str| message.contains(words);
        match status.code {
            401 => Error::Login { server, cause: "the credentials are wrong or have expired".to_owned() },
            403 if says("exceeded quota") => Error::Quota { action, message },
            403 if says("attempting to grant") || (message.starts_with("User ") && says(" cannot ")) => {
                Error::Forbidden { action, message }
            }
            403 if says("status unknown for quota") => Error::Unavailable { action, server, cause: message },
            403 => Error::Denied { action, message },
            400 | 413 | 422 => Error::Malformed { action, message },
            404 => Error::NotFound { action, message },
            409 if status.is_already_exists() => Error::Exists { action, message },
            _ => Error::Unavailable { action, server, cause: message },
        }
    }
}

impl From<Error> for hosted::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Exists { .. } => hosted::Error::Exists(error.to_string()),
            error => hosted::Error::System(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(code: u16, reason: &str, message: &str) -> Error {
        let status = Status::failure(message, reason).with_code(code);
        Error::of_status("create pod `p`".into(), "https://k".into(), &status)
    }

    #[test]
    fn refusals_are_told_apart_by_their_words() {
        let forbidden = |why| classify(403, "Forbidden", &format!("pods \"p\" is forbidden: {why}"));
        assert_eq!(
            forbidden("exceeded quota: q, requested: pods=1").to_string(),
            "cannot create pod `p`: exceeded quota: q, requested: pods=1. Raise the namespace's quota, or ask \
             for less"
        );
        assert!(matches!(forbidden("User \"u\" cannot create resource \"pods\""), Error::Forbidden { .. }));
        assert!(matches!(forbidden("violates PodSecurity \"restricted:latest\""), Error::Denied { .. }));
        assert!(matches!(forbidden("status unknown for quota: q"), Error::Unavailable { .. }));
    }

    #[test]
    fn a_conflict_on_the_quota_is_not_a_name_in_use() {
        assert!(matches!(classify(409, "AlreadyExists", "pods \"p\" already exists"), Error::Exists { .. }));
        assert!(matches!(
            classify(409, "Conflict", "the object has been modified"),
            Error::Unavailable { .. }
        ));
    }
}
