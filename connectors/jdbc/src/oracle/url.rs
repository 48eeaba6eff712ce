//! Parses the URLs of Oracle's thin JDBC driver into a connect descriptor and its settings.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    time::Duration,
};

use oracledb::Config;
use thalweg_connector_core::error::{Error, Result};

use crate::driver::ConnectOptions;

const PREFIX: &str = "jdbc:oracle:thin:";
const PORT: u16 = 1521;
/// The driver parses descriptors by recursion.
const DESCRIPTOR_PARENTHESES_MAX: usize = 200;
/// The driver sets no keepalive, so only this notices a server that has vanished.
const READ_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Everything that connecting needs. It has no `Debug`, because it holds passwords.
pub struct OracleUrl {
    pub config: Config,
    /// The first address, as `host:port`.
    pub server: String,
    pub user: String,
    /// The file that the driver reads from the wallet's folder.
    pub wallet: Option<PathBuf>,
    /// How long the server may be silent during a call.
    pub read_timeout: Option<Duration>,
}

impl OracleUrl {
    /// Parses `url`, and applies the `options`. No error quotes a value, which could be part of a password.
    pub fn parse(url: &str, options: ConnectOptions<'_>) -> Result<Self> {
        let rest =
            url.strip_prefix(PREFIX).ok_or_else(|| invalid(&format!("it must begin with `{PREFIX}`")))?;
        let (login, rest) = (rest.strip_prefix('@').map(|rest| ("", rest)))
            .or_else(|| rest.rsplit_once('@'))
            .ok_or_else(|| invalid("an `@` must precede the address"))?;
        let (mut user, mut password) = login.split_once('/').unwrap_or((login, ""));
        password = unquoted(password);
        let (address, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let descriptor = match address.trim() {
            descriptor if descriptor.starts_with('(') => descriptor.to_owned(),
            short => descriptor_of(short)?,
        };
        // The driver would accept it without checking it.
        if value_in(&descriptor, "SSL_SERVER_CERT_DN").is_some() {
            return Err(invalid(
                "`SSL_SERVER_CERT_DN` is not supported; remove it, since the host's name is checked",
            ));
        }
        let mut config = configured(&descriptor)?
            .set_transport_connect_timeout(Some(options.timeout).filter(|timeout| !timeout.is_zero()));
        // The driver ignores a wallet in the descriptor.
        let mut wallet =
            value_in(&descriptor, "MY_WALLET_DIRECTORY").or(value_in(&descriptor, "WALLET_LOCATION"));
        let mut read_timeout = Some(READ_TIMEOUT);
        for parameter in parameters.split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let (name, value) = (name.to_ascii_lowercase(), unquoted(value));
            let duration = || {
                let ms = value
                    .parse()
                    .map_err(|_| invalid(&format!("`{name}` must be a number of milliseconds")))?;
                Ok::<_, Error>((ms > 0).then(|| Duration::from_millis(ms)))
            };
            match name.as_str() {
                "user" => user = value,
                "password" => password = value,
                "wallet_location" | "oracle.net.wallet_location" => wallet = Some(value),
                "wallet_password" | "oracle.net.wallet_password" => {
                    config = config.set_wallet_password(value)
                }
                "oracle.jdbc.readtimeout" => read_timeout = duration()?,
                "oracle.net.connect_timeout" => config = config.set_transport_connect_timeout(duration()?),
                // The certificate is always checked against the host's name.
                "ssl_server_dn_match" | "oracle.net.ssl_server_dn_match" => {}
                _ => {
                    return Err(invalid(
                        "its parameters may be `user`, `password`, `wallet_location`, `wallet_password`, \
                         `ssl_server_dn_match`, `oracle.jdbc.ReadTimeout` and `oracle.net.CONNECT_TIMEOUT`",
                    ));
                }
            }
        }
        if let Some(folder) = wallet {
            config = config.set_wallet_location(folder);
        }
        let user = options.user.unwrap_or(user);
        let (host, port) = (value_in(&descriptor, "HOST"), value_in(&descriptor, "PORT"));
        Ok(Self {
            config: config.set_credentials(user, options.password.unwrap_or(password)),
            server: format!(
                "{}:{}",
                host.unwrap_or("localhost"),
                port.map_or(PORT.to_string(), str::to_owned)
            ),
            user: user.to_owned(),
            wallet: wallet.map(|folder| PathBuf::from(folder).join("ewallet.pem")),
            read_timeout,
        })
    }

    /// Returns each address as the driver has understood it, as `host:port`.
    pub fn all_servers(&self) -> Vec<String> {
        let descriptor = self.config.get_connect_descriptor();
        let address = |rest: &str| {
            let host = rest.split(')').next().unwrap_or_default();
            format!("{host}:{}", value_in(rest, "PORT").unwrap_or_default())
        };
        descriptor.split("(HOST=").skip(1).map(address).collect()
    }
}

fn invalid(reason: &str) -> Error {
    Error::InvalidOption(format!("option `url` is no valid URL for Oracle: {reason}"))
}

fn unquoted(text: &str) -> &str {
    text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text)
}

fn configured(descriptor: &str) -> Result<Config> {
    let is_plausible = descriptor.matches('(').count() <= DESCRIPTOR_PARENTHESES_MAX;
    let parse = || Config::default().set_connect_string(descriptor).ok();
    let config = is_plausible.then(|| catch_unwind(AssertUnwindSafe(parse)).ok()?).flatten();
    config.ok_or_else(|| invalid("the descriptor must be `(DESCRIPTION=(ADDRESS=...)(CONNECT_DATA=...))`"))
}

/// Converts `host:port:SID` and `[protocol:][//]hosts[:port]/service[:server][/instance]`. The driver has a
/// parser for the second form, but it drops what it does not expect, such as all after a `-` in the service.
fn descriptor_of(address: &str) -> Result<String> {
    let malformed = || {
        invalid(
            "the address must be `//host:port/service`, `host:port:SID` or a descriptor; for a name from \
             `tnsnames.ora`, give its descriptor",
        )
    };
    let (protocol, rest) = match address.split_once("://") {
        Some((protocol, rest)) => (protocol.to_ascii_lowercase(), rest),
        None => ("tcp".to_owned(), address.trim_start_matches("//")),
    };
    let (hosts, data) = match rest.split_once('/') {
        Some((hosts, service)) => {
            let (service, instance) = service.split_once('/').unwrap_or((service, ""));
            let (service, server) = service.split_once(':').unwrap_or((service, ""));
            (hosts, vec![("SERVICE_NAME", service), ("SERVER", server), ("INSTANCE_NAME", instance)])
        }
        None => {
            let (hosts, sid) =
                rest.rsplit_once(':').filter(|(hosts, _)| hosts.contains(':')).ok_or_else(malformed)?;
            (hosts, vec![("SID", sid)])
        }
    };
    let is_name = |text: &str| text.chars().all(|part| part.is_alphanumeric() || "._-$#:".contains(part));
    if !["tcp", "tcps"].contains(&protocol.as_str())
        || data[0].1.is_empty()
        || !data.iter().all(|(_, value)| is_name(value))
    {
        return Err(malformed());
    }
    // A host without a port has that of the next host.
    let (mut addresses, mut port) = (String::new(), PORT);
    for mut host in hosts.rsplit(',') {
        if let Some((name, number)) = host.rsplit_once(':').filter(|_| !host.ends_with(']')) {
            (host, port) = (name, number.parse().map_err(|_| malformed())?);
        }
        let host = Some(host.trim_matches(['[', ']'])).filter(|host| !host.is_empty() && is_name(host));
        let host = host.ok_or_else(malformed)?;
        addresses.insert_str(0, &format!("(ADDRESS=(PROTOCOL={protocol})(HOST={host})(PORT={port}))"));
    }
    let data =
        data.iter().filter(|(_, value)| !value.is_empty()).map(|(key, value)| format!("({key}={value})"));
    Ok(format!("(DESCRIPTION={addresses}(CONNECT_DATA={}))", data.collect::<String>()))
}

/// Returns the first value of `key` in a descriptor.
fn value_in<'a>(descriptor: &'a str, key: &str) -> Option<&'a str> {
    let pairs = descriptor.split('(').filter_map(|node| node.split_once(')')?.0.split_once('='));
    pairs
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case(key))
        .map(|(_, value)| unquoted(value.trim()))
        .next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(rest: &str) -> Result<OracleUrl> {
        let options = ConnectOptions {
            user: None,
            password: None,
            timeout: Duration::from_secs(1),
            zone: thalweg_plan::functions::zone::Zone::UTC,
        };
        OracleUrl::parse(&format!("{PREFIX}{rest}"), options)
    }

    #[test]
    fn short_addresses_become_descriptors() {
        let at = |protocol: &str, host: &str, port: u16| {
            format!("(ADDRESS=(PROTOCOL={protocol})(HOST={host})(PORT={port}))")
        };
        for (short, addresses, data) in [
            ("db:1522:ORCL", at("tcp", "db", 1522), "(SID=ORCL)"),
            ("//db/shop-1.example", at("tcp", "db", 1521), "(SERVICE_NAME=shop-1.example)"),
            (
                "[::1]:7/s:dedicated/i",
                at("tcp", "::1", 7),
                "(SERVICE_NAME=s)(SERVER=dedicated)(INSTANCE_NAME=i)",
            ),
            ("TCPS://a,b:2484/s", at("tcps", "a", 2484) + &at("tcps", "b", 2484), "(SERVICE_NAME=s)"),
        ] {
            assert_eq!(
                descriptor_of(short).unwrap(),
                format!("(DESCRIPTION={addresses}(CONNECT_DATA={data}))")
            );
            assert!(parse(&format!("@{short}")).is_ok(), "{short}");
        }
    }

    #[test]
    fn the_login_and_the_wallet_are_found_in_each_place() {
        let descriptor = "(DESCRIPTION=(ADDRESS=(PROTOCOL=tcps)( host = db)(PORT=7))(CONNECT_DATA=(SID=s))\
                          (SECURITY=(MY_WALLET_DIRECTORY=\"/w\")))";
        for rest in [
            format!("al/\"a@b\"@{descriptor}"),
            "@//db:7/s?user=al&password=a@b&wallet_location=/w".to_owned(),
        ] {
            let url = parse(&rest).unwrap();
            assert_eq!((url.user.as_str(), url.server.as_str()), ("al", "db:7"));
            assert_eq!(url.wallet.unwrap(), PathBuf::from("/w/ewallet.pem"));
            assert_eq!(url.config.wallet_location(), Some("/w"));
        }
    }

    #[test]
    fn a_bad_url_is_refused_without_its_password() {
        let deep = "(DESCRIPTION=".repeat(100_000);
        let negative = "(DESCRIPTION=(TRANSPORT_CONNECT_TIMEOUT=-1)(ADDRESS=(HOST=db)))";
        for address in [
            "alias",
            "db:1521",
            "db:x/s",
            "//db/",
            "ldap://db/s",
            "db/s)(SID=x",
            "(x",
            &deep,
            negative,
            "db/s?hunter2",
            "(DESCRIPTION=(ADDRESS=(PROTOCOL=tcps)(HOST=db)(PORT=7))(SECURITY=(SSL_SERVER_CERT_DN=\"CN=db\")))",
        ] {
            let error = parse(&format!("al/hunter2@{address}")).err().unwrap().to_string();
            assert!(error.contains("`url`") && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn every_address_is_listed() {
        assert_eq!(parse("@//a:1,b/s").unwrap().all_servers(), ["a:1", "b:1521"]);
    }
}
