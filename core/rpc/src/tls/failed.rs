//! TLS handshake errors, with hints on how to fix the configuration.

use std::io;

use rustls::{AlertDescription, CertificateError, InvalidMessage};
use thalweg_graph::options;

use super::TLS_TIMEOUT;

/// A failure to establish a TLS connection.
#[derive(Debug, thiserror::Error)]
pub enum TlsFailure {
    /// One side rejected the other's certificate or protocol.
    #[error("cannot establish TLS with the other side: {}", hint(.0))]
    Tls(#[source] rustls::Error),
    #[error("the other side does not speak TLS: set `{}` there, or call by `https://`", options::SSL_ENABLED.name)]
    Plain,
    /// The handshake timed out.
    #[error("the other side did not open TLS within {} s", TLS_TIMEOUT.as_secs())]
    Silent,
    #[error("the connection broke before TLS was open")]
    Broken(#[source] io::Error),
    #[error("`{host}` is neither the name of a host nor an IP address")]
    Name { host: String },
    /// This process can only act as a client.
    #[error("this process has no certificate: set `{}`", options::SSL_CERTIFICATE.name)]
    NoCertificate,
}

impl TlsFailure {
    /// Returns whether the cause is a rejection or a misconfiguration, as opposed to a timeout or an I/O
    /// error.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            TlsFailure::Tls(_) | TlsFailure::Plain | TlsFailure::Name { .. } | TlsFailure::NoCertificate
        )
    }

    /// Finds a TLS error in the source chain of `error`. With TLS 1.3, a client learns that its certificate
    /// was rejected only after the handshake, as an error on a later read.
    pub fn in_chain(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        std::iter::successors(Some(error), |error| error.source()).find_map(|error| {
            let inner = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
            let found = inner.and_then(|inner| inner.downcast_ref::<rustls::Error>());
            found.or_else(|| error.downcast_ref()).cloned().map(TlsFailure::Tls)
        })
    }
}

impl From<io::Error> for TlsFailure {
    fn from(error: io::Error) -> Self {
        TlsFailure::in_chain(&error).unwrap_or(TlsFailure::Broken(error))
    }
}

/// Explains a rustls error to the cluster's administrator.
fn hint(error: &rustls::Error) -> &'static str {
    match error {
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "it does not speak TLS; set `security.ssl.enabled` there"
        }
        rustls::Error::InvalidCertificate(error) => match error {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "its certificate is not signed by a CA in `security.ssl.ca` here"
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "its certificate names another host; give it the names and addresses by which it is dialled, or turn \
                 `security.ssl.verify-hostname` off"
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "its certificate has expired"
            }
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                "its certificate is not valid yet, or the clock here is behind"
            }
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                "its certificate is for another purpose; a cluster process needs both server and client authentication"
            }
            _ => "its certificate is refused here",
        },
        rustls::Error::NoCertificatesPresented => {
            "it has shown no certificate; set `security.ssl.certificate` there"
        }
        rustls::Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "it asks for a certificate; set `security.ssl.certificate` here"
        }
        rustls::Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError) => {
            "the certificate of this process is not signed by a CA in `security.ssl.ca` there"
        }
        rustls::Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the certificate of this process has expired"
        }
        rustls::Error::AlertReceived(AlertDescription::BadCertificate) => {
            "it refuses the certificate of this process"
        }
        rustls::Error::AlertReceived(_) => "it aborted the handshake",
        _ => "the handshake failed",
    }
}
