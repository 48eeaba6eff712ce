//! Classifies the errors of the server and of `mysql_async`, and adds what to do about them.

use std::io;

use mysql_async::{DriverError as ClientError, Error, IoError, ServerError};

use crate::driver::{DriverError, ErrorKind};

/// Returns an error that no retry mends.
pub fn permanent(message: impl Into<String>) -> DriverError {
    DriverError::new(ErrorKind::Permanent, message)
}

/// Returns the error for a connection that is no longer usable.
pub fn closed() -> DriverError {
    DriverError::new(ErrorKind::Transient, "the connection is closed")
}

impl From<Error> for DriverError {
    fn from(error: Error) -> Self {
        match error {
            Error::Server(error) => of_server(&error),
            // rustls reports certificates and failed handshakes as `InvalidData`.
            Error::Io(IoError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                    Some(rustls::Error::InvalidCertificate(cause)) => permanent(format!(
                        "the server's certificate is not trusted: {cause}; check `sslMode` in `url`, and name \
                         the server's CA with `serverSslCert`"
                    )),
                    Some(
                        cause @ (rustls::Error::InvalidMessage(_)
                        | rustls::Error::PeerIncompatible(_)
                        | rustls::Error::AlertReceived(
                            rustls::AlertDescription::HandshakeFailure
                            | rustls::AlertDescription::ProtocolVersion,
                        )),
                    ) => permanent(format!(
                        "TLS has failed ({cause}); an old server such as MySQL 5.7 may lack TLS 1.2: upgrade it, or \
                         add `useSSL=false` to `url` to connect without encryption"
                    )),
                    _ => permanent(error.to_string()),
                }
            }
            // For a server that has died, rustls has a message of its own, with a link to its manual.
            Error::Io(IoError::Io(error)) if error.to_string().contains("close_notify") => closed(),
            Error::Io(IoError::Io(error)) => Self::new(ErrorKind::Transient, error.to_string()),
            Error::Io(IoError::Tls(error)) => permanent(format!("TLS cannot be set up: {error}")),
            Error::Driver(ClientError::ConnectionClosed | ClientError::PacketOutOfOrder) => closed(),
            Error::Driver(ClientError::NoClientSslFlagFromServer) => {
                permanent("the server does not support TLS, which `url` requires")
            }
            Error::Driver(ClientError::CleartextPluginDisabled) => permanent(
                "the user's password would be sent in clear text: set `sslMode=VERIFY_IDENTITY` in `url`",
            ),
            Error::Driver(ClientError::UnknownAuthPlugin { name }) => unsupported_login(&format!("`{name}`")),
            Error::Driver(ClientError::LocalInfile(_)) => {
                permanent("the server has asked for a local file, and none is ever sent")
            }
            Error::Driver(error) => permanent(error.to_string()),
            other => permanent(other.to_string()),
        }
    }
}

/// Returns the error for a user whose authentication plugin the client lacks.
pub fn unsupported_login(plugin: &str) -> DriverError {
    permanent(format!(
        "the server asks for a login with {plugin}, which is not supported: check `username`, because an \
         unknown user may get that answer, or ask the administrator for a user with `caching_sha2_password` or \
         `mysql_native_password`"
    ))
}

fn of_server(ServerError { code, message, .. }: &ServerError) -> DriverError {
    use ErrorKind::{Denied, Login, NoTable, Permanent, Transient};
    let (kind, advice) = match code {
        // The overflow that `write::on_duplicate_key` provokes.
        1690 if message.contains("'(~(0) + ") || message.contains("'~0 + ") => {
            return permanent("a row with another primary key has the same value in a unique index");
        }
        // A wrong password, a host that is not allowed, an expired password, a locked account.
        1045 | 1130 | 1698 | 1820 | 1862 | 3118 | 4151 => (Login, ""),
        1044 | 1142 | 1143 | 1227 => (Denied, ""),
        1049 | 1051 | 1146 => (NoTable, ""),
        // Too many connections, or too little memory or disk.
        1021 | 1037 | 1040 | 1041 | 1135 | 1203 | 1226 | 1461 => (Transient, ""),
        // The server is stopping, the connection or query was killed, or the network failed.
        1047 | 1053 | 1158..=1161 | 1184 | 1317 | 1927 | 3169 | 4031 => (Transient, ""),
        // A lock wait, a deadlock, or a conflict in a cluster.
        1020 | 1205 | 1213 | 3101 => (Transient, ""),
        // The table was altered meanwhile.
        1412 | 1615 => (Transient, ""),
        // During a failover, the address still leads to the former primary.
        1290 | 1836 if message.contains("read-only") => (Transient, ""),
        1153 => (Permanent, "; ask the administrator to raise `max_allowed_packet`"),
        1969 => (Permanent, "; add `sessionVariables=max_statement_time=0` to `url`"),
        3024 => (Permanent, "; add `sessionVariables=max_execution_time=0` to `url`"),
        1298 => (Permanent, "; give an offset such as `%2B01:00`, or load the server's time zone tables"),
        3159 => (Permanent, "; set `sslMode=REQUIRED` in `url`"),
        _ => (Permanent, ""),
    };
    // The server counts the rows of one statement, which mean nothing to the user.
    let numbered = message.rsplit_once(" at row ").filter(|(_, row)| row.parse::<u64>().is_ok());
    let message = numbered.map_or(message.as_str(), |(message, _)| message).trim_end_matches('.');
    DriverError::new(kind, format!("{message} (error {code}){advice}"))
}
