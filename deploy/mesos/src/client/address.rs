//! Parses `mesos.master`, and the addresses that masters give for their leader.

use std::fmt;

use http::uri::Authority;

use super::error::Error;
use crate::protocol::Hidden;

const MASTER_PORT: u16 = 5050;
const ZOOKEEPER_PORT: u16 = 2181;

/// A server's host and port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address {
    /// An IPv6 address has no brackets here.
    pub host: String,
    pub port: u16,
}

/// Where to look for the leader.
#[derive(Debug, PartialEq)]
pub(super) enum Masters {
    Listed(Vec<Address>),
    Elected(Ensemble),
}

/// The ZooKeeper servers in which masters elect their leader.
#[derive(Debug, PartialEq)]
pub(super) struct Ensemble {
    pub servers: Vec<Address>,
    pub path: String,
    /// `user:password`.
    pub digest: Option<Hidden>,
}

impl Address {
    fn parse(text: &str, default_port: u16) -> Option<Self> {
        let authority: Authority = text.parse().ok().filter(|_| !text.contains('@'))?;
        let host = authority.host();
        let port = if host == text { default_port } else { authority.port_u16()? };
        let host = host.trim_matches(['[', ']']).to_owned();
        (!host.is_empty() && port != 0).then_some(Self { host, port })
    }

    /// Reads the `Location` of a redirect, `//host:port/path`. A scheme in it is ignored, so that a redirect
    /// cannot turn TLS off.
    pub fn of_location(location: &str) -> Option<Self> {
        let rest = ["//", "http://", "https://"].iter().find_map(|start| location.strip_prefix(start))?;
        Self::parse(rest.split(['/', '?']).next()?, MASTER_PORT)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl Masters {
    /// Also returns whether the text asks for TLS.
    pub fn parse(text: &str) -> Result<(Self, bool), Error> {
        let text = text.trim();
        if text.is_empty() {
            return Err(invalid("is not set"));
        }
        if let Some(rest) = text.strip_prefix("zk://") {
            return Ok((Self::Elected(Ensemble::parse(rest)?), false));
        }
        if text.contains('@') {
            return Err(Error::Settings(
                "`mesos.master` contains a login; set `mesos.resourcemanager.framework.principal` and \
                 `mesos.resourcemanager.framework.secret` instead"
                    .into(),
            ));
        }
        let tls = text.contains("https://");
        if tls && text.contains("http://") {
            return Err(invalid("mixes `http://` and `https://`"));
        }
        let bare = text.replace(if tls { "https://" } else { "http://" }, "");
        Ok((Self::Listed(list(&bare, MASTER_PORT)?), tls))
    }
}

impl Ensemble {
    fn parse(text: &str) -> Result<Self, Error> {
        let (digest, rest) = match text.rsplit_once('@') {
            Some((digest, rest)) => (Some(Hidden(digest.into())), rest),
            None => (None, text),
        };
        let (servers, path) = rest.split_once('/').unwrap_or((rest, ""));
        let path = path.trim_end_matches('/');
        if path.split('/').any(str::is_empty) {
            return Err(invalid("has no valid ZooKeeper path, such as `/mesos`"));
        }
        Ok(Self { servers: list(servers, ZOOKEEPER_PORT)?, path: format!("/{path}"), digest })
    }
}

fn list(text: &str, default_port: u16) -> Result<Vec<Address>, Error> {
    let address = |entry: &str| {
        let parsed = Address::parse(entry.trim().trim_end_matches('/'), default_port);
        parsed.ok_or_else(|| invalid(&format!("contains `{entry}`, which is no address")))
    };
    text.split(',').map(address).collect()
}

fn invalid(problem: &str) -> Error {
    Error::Settings(format!(
        "`mesos.master` {problem}; set it to `host:port`, to several of them separated by commas, or to \
         `zk://host:port,.../path`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        let join = |list: &[Address]| list.iter().map(Address::to_string).collect::<Vec<_>>().join(" ");
        match Masters::parse(text) {
            Ok((Masters::Listed(masters), tls)) => format!("{} tls={tls}", join(&masters)),
            Ok((Masters::Elected(Ensemble { servers, path, digest }), _)) => {
                format!("{} {path} {:?}", join(&servers), digest.map(|digest| digest.0))
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn masters_are_listed_or_elected() {
        assert_eq!(shown("a"), "a:5050 tls=false");
        assert_eq!(shown("http://a:1/, b:2,[::1]"), "a:1 b:2 [::1]:5050 tls=false");
        assert_eq!(shown("https://a:443,https://b"), "a:443 b:5050 tls=true");
        assert_eq!(shown("zk://a:1,b/x/mesos/"), "a:1 b:2181 /x/mesos None");
        assert_eq!(shown("zk://u:p/@w@a/mesos"), r#"a:2181 /mesos Some("u:p/@w")"#);
    }

    #[test]
    fn a_wrong_value_is_explained_without_its_password() {
        for (text, problem) in [
            (" ", "is not set"),
            ("a:99999", "contains `a:99999`, which is no address"),
            ("a:", "contains `a:`"),
            ("a,", "contains ``"),
            ("a:1/mesos", "contains `a:1/mesos`"),
            ("ftp://a", "contains `ftp://a`"),
            ("http://a,https://b", "mixes"),
            ("http://u:hunter2@a", "contains a login"),
            ("zk://u:hunter2@a", "has no valid ZooKeeper path"),
            ("zk://u:hunter2@a:x/mesos", "contains `a:x`"),
        ] {
            let message = shown(text);
            assert!(message.starts_with(&format!("`mesos.master` {problem}")), "{text}: {message}");
            assert!(!message.contains("hunter2"), "{message}");
        }
    }

    #[test]
    fn a_redirect_names_a_host() {
        let target = |location| Address::of_location(location).map(|address| address.to_string());
        assert_eq!(target("//m:1/api/v1/scheduler").as_deref(), Some("m:1"));
        assert_eq!(target("https://m?x").as_deref(), Some("m:5050"));
        assert_eq!([target("/login"), target("//"), target("//u@m")], [None, None, None]);
    }
}
