//! Parses the connection string of the option `uri`.

use std::{fmt::Write as _, path::Path, time::Duration};

use mongodb::{
    error::ErrorKind,
    options::{AuthMechanism, ConnectionString, HostInfo, ServerAddress, Tls},
};
use thalweg_connector_core::error::{Error, Result};

/// Parameters of other drivers that change no result. UUIDs are read and written as their bytes.
const IGNORED: &[&str] = &[
    "compressors",
    "zlibcompressionlevel",
    "uuidrepresentation",
    "maxlifetimems",
    "waitqueuemultiple",
    "streamtype",
    "safe",
    "slaveok",
    "gssapiservicename",
    "serverselectiontryonce",
    "socketcheckintervalms",
    "usenewurlparser",
    "useunifiedtopology",
    "tlsdisableocspendpointcheck",
    "tlsdisablecertificaterevocationcheck",
    // The host's name is checked regardless, and a wrong one gets its own error.
    "tlsallowinvalidhostnames",
    "sslinvalidhostnameallowed",
];

/// A connection string, with the options `username` and `password` applied.
#[derive(Clone)]
pub struct Uri {
    pub parsed: ConnectionString,
    /// The hosts as they are written, for messages.
    pub hosts: String,
    /// `socketTimeoutMS`, which the driver refuses.
    pub request_timeout: Option<Duration>,
}

impl Uri {
    /// Parses `text`. No error quotes a part of a password.
    pub fn parse(text: &str, username: Option<&str>, password: Option<&str>) -> Result<Self> {
        let invalid = |reason: &str| Error::InvalidOption(format!("option `uri` is not valid: {reason}"));
        let (scheme, rest) = (text.split_once("://"))
            .filter(|(scheme, _)| ["mongodb", "mongodb+srv"].contains(scheme))
            .ok_or_else(|| invalid("it must begin with `mongodb://` or `mongodb+srv://`"))?;
        let login_end = rest.split('?').next().and_then(|before| before.rfind('@'));
        let (login, address) = login_end.map_or(("", rest), |at| (&rest[..at], &rest[at + 1..]));
        // The driver drops `authSource` unless the user is in the text.
        let login = merged_login(login, username, password)?;
        let parsed = ConnectionString::parse(format!("{scheme}://{login}{}", for_driver(address)));
        let mut parsed = parsed.map_err(|error| match &*error.kind {
            _ if address.contains('@') => invalid("write a `?` in a password as `%3F`"),
            ErrorKind::InvalidArgument { message, .. } => invalid(message),
            other => invalid(&other.to_string()),
        })?;
        let mechanism = parsed.credential.as_ref().and_then(|credential| credential.mechanism.as_ref());
        // OIDC would send the worker's own token to whichever server a table names.
        if matches!(mechanism, Some(AuthMechanism::MongoDbOidc | AuthMechanism::MongoDbCr)) {
            return Err(invalid(
                "`authMechanism` must be `SCRAM-SHA-256`, `SCRAM-SHA-1`, `MONGODB-X509` or `PLAIN`",
            ));
        }
        #[expect(deprecated, reason = "the driver fails unless the field is emptied")]
        let request_timeout = parsed.socket_timeout.take().filter(|timeout| !timeout.is_zero());
        let hosts = address.split(['/', '?']).next().unwrap_or_default().to_owned();
        Ok(Self { parsed, hosts, request_timeout })
    }

    /// Lists the servers as `host:port`, or the name of their DNS record.
    pub fn addresses(&self) -> Vec<String> {
        let HostInfo::HostIdentifiers(hosts) = &self.parsed.host_info else {
            return vec![self.hosts.clone()];
        };
        hosts
            .iter()
            .filter(|host| matches!(host, ServerAddress::Tcp { .. }))
            .map(ToString::to_string)
            .collect()
    }

    /// Lists the local files and sockets that a connection opens.
    pub fn paths(&self) -> Vec<&Path> {
        let mut paths = Vec::new();
        if let Some(Tls::Enabled(tls)) = &self.parsed.tls {
            paths.extend(
                [&tls.ca_file_path, &tls.cert_key_file_path].into_iter().filter_map(Option::as_deref),
            );
        }
        if let HostInfo::HostIdentifiers(hosts) = &self.parsed.host_info {
            for host in hosts {
                if let ServerAddress::Unix { path } = host {
                    paths.push(path);
                }
            }
        }
        paths
    }
}

/// Drops the parameters that are ignored, and gives others the names that the driver knows.
fn for_driver(address: &str) -> String {
    let Some((hosts, parameters)) = address.split_once('?') else { return address.to_owned() };
    let has_socket_timeout = parameters.to_ascii_lowercase().contains("sockettimeoutms=");
    let mut kept = Vec::new();
    for parameter in parameters.split('&') {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        match name.to_ascii_lowercase().as_str() {
            // The `@` may end a password with a `?`, which the driver must refuse.
            name if (name.is_empty() || IGNORED.contains(&name)) && !value.contains('@') => {}
            // Studio 3T adds its own settings to the URIs that it exports.
            name if name.starts_with("3t.") && !value.contains('@') => {}
            "timeoutms" if has_socket_timeout => {}
            "timeoutms" => kept.push(format!("socketTimeoutMS={value}")),
            "wtimeout" => kept.push(format!("wTimeoutMS={value}")),
            "j" => kept.push(format!("journal={value}")),
            _ => kept.push(parameter.to_owned()),
        }
    }
    if kept.is_empty() { hosts.to_owned() } else { format!("{hosts}?{}", kept.join("&")) }
}

/// Returns `user:password@` or a part of it. The options override what is `written` in the URI.
fn merged_login(written: &str, username: Option<&str>, password: Option<&str>) -> Result<String> {
    let (user, secret) = written.split_once(':').map_or((written, None), |(user, rest)| (user, Some(rest)));
    let user = username.map_or_else(|| user.to_owned(), percent_encoded);
    match password.map(percent_encoded).as_deref().or(secret) {
        Some(_) if user.is_empty() => {
            Err(Error::InvalidOption("a password needs a user: set the option `username`".to_owned()))
        }
        Some(secret) => Ok(format!("{user}:{secret}@")),
        None if user.is_empty() => Ok(user),
        None => Ok(format!("{user}@")),
    }
}

fn percent_encoded(text: &str) -> String {
    text.bytes().fold(String::new(), |mut encoded, byte| {
        let _ = write!(encoded, "%{byte:02X}");
        encoded
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_override_the_login_and_keep_its_database() {
        for text in ["mongodb://h:1,i/?authSource=shop", "mongodb://old:older@h:1,i/?authSource=shop"] {
            let uri = Uri::parse(text, Some("a@b"), Some("p:?/%é")).unwrap();
            let login = uri.parsed.credential.unwrap();
            let parts = [login.username, login.password, login.source].map(Option::unwrap);
            assert_eq!(parts, ["a@b", "p:?/%é", "shop"]);
            assert_eq!(uri.hosts, "h:1,i");
        }
    }

    #[test]
    fn the_parameters_of_other_drivers_are_accepted() {
        let parse = |parameters: &str| Uri::parse(&format!("mongodb://h/?{parameters}"), None, None);
        assert!(parse("compressors=zlib,snappy&zlibCompressionLevel=3").is_ok());
        let uri = parse("uuidRepresentation=standard&replicaSet=a&timeoutMS=5&j=true&").unwrap();
        assert_eq!(uri.parsed.replica_set.as_deref(), Some("a"));
        assert_eq!(uri.request_timeout, Some(Duration::from_millis(5)));
        assert!(parse("gssapiServiceName=mongodb&slaveOk=true&3t.uriVersion=3").is_ok());
        assert!(parse("replicaSets=a").is_err());
    }

    #[test]
    fn no_error_shows_a_password() {
        for text in [
            "mongodb://u:hunter?2@h",
            "mongodb://u:hunter/2@h",
            "mongodb://u:hunter@2@h",
            "mongodb://u:hunter%2@h",
            "mongodb://u:hunter2@h/?authMechanism=MONGODB-OIDC",
            "mongodb://:hunter2@h",
            "mongo://u:hunter2@h",
        ] {
            let error = Uri::parse(text, None, None).err().unwrap().to_string();
            assert!(!error.contains("hunter"), "{error}");
        }
    }

    #[test]
    fn files_and_sockets_are_listed() {
        let text = "mongodb://%2Fm.sock/?tlsCAFile=/ca&tlsCertificateKeyFile=/key&socketTimeoutMS=5";
        let uri = Uri::parse(text, None, None).unwrap();
        assert_eq!(uri.paths(), ["/ca", "/key", "/m.sock"].map(Path::new));
        assert_eq!(uri.request_timeout, Some(Duration::from_millis(5)));
    }
}
