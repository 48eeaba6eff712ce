//! Parses `jdbc:mysql://host:port/database?parameter=value` as MySQL's Java driver does, and `jdbc:mariadb:`
//! as MariaDB's does.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::secret::has_password;
use thalweg_net::tls::Trust;
use url::form_urlencoded;

use super::{literal, parameters};

const PORT: u16 = 3306;

/// The address and connection settings from a JDBC URL.
#[derive(Clone, PartialEq, Eq)]
pub struct Url {
    /// The hosts and ports, which are tried in order.
    pub hosts: Vec<(String, u16)>,
    pub database: Option<String>,
    pub user: Option<String>,
    pub password: Option<String>,
    pub encryption: Encryption,
    /// `serverSslCert` or a trust store: the trusted CA certificates.
    pub authorities: Option<PathBuf>,
    pub trust_store_password: Option<String>,
    pub key_store_password: Option<String>,
    pub key_password: Option<String>,
    /// `sslCert` and `sslKey`, or twice the same key store.
    pub identity: Option<(PathBuf, PathBuf)>,
    pub connect_timeout: Option<Duration>,
    /// The longest wait for an answer, or for the next row.
    pub socket_timeout: Option<Duration>,
    pub is_compressed: bool,
    /// Assignments for `SET`, from `sessionVariables` and the parameters that stand for a variable.
    pub variables: Vec<String>,
    pub zero_dates: ZeroDates,
    /// `tinyInt1isBit`: whether `TINYINT(1)` is inferred as `BOOLEAN`.
    pub is_tinyint_boolean: bool,
}

/// The `sslMode` of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    Disabled,
    /// TLS if the server supports it, without verification.
    Preferred,
    Required(Trust),
}

/// `zeroDateTimeBehavior`: how `0000-00-00` is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZeroDates {
    Fail,
    Null,
    /// As NULL, although the URL does not ask for it.
    NullByDefault,
    /// As `0001-01-01`.
    Round,
}

impl Url {
    /// Parses a URL that begins with `jdbc:mysql:` or `jdbc:mariadb:`.
    pub fn parse(text: &str) -> Result<Self> {
        let is_mariadb = text.starts_with("jdbc:mariadb:");
        let (address, query) = text.split_once('?').unwrap_or((text, ""));
        if has_password(address) {
            let message = "option `url` has a password before its `?`: use the option `password`";
            return Err(Error::InvalidOption(message.to_owned()));
        }
        let address = address.splitn(3, ':').nth(2).and_then(|address| address.strip_prefix("//"));
        let Some(address) = address.filter(|address| !address.contains(['(', '@', ';'])) else {
            let product = if is_mariadb { "mariadb" } else { "mysql" };
            return Err(Error::InvalidOption(format!(
                "option `url` must have the form `jdbc:{product}://host:port/database`, with commas between \
                 several hosts"
            )));
        };
        let (hosts, database) = address.split_once('/').unwrap_or((address, ""));
        let mut given = Parameters::parse(query, is_mariadb);
        let authorities = given
            .take("serverSslCert")
            .map(PathBuf::from)
            .or(given.store("trustCertificateKeyStoreUrl", "trustStore"));
        let zero_dates = [
            ("EXCEPTION", ZeroDates::Fail),
            ("CONVERT_TO_NULL", ZeroDates::Null),
            ("ROUND", ZeroDates::Round),
        ];
        // MariaDB's driver has no such parameter, and always reads NULL.
        let default_zero_dates = if is_mariadb { ZeroDates::NullByDefault } else { ZeroDates::Fail };
        let url = Self {
            hosts: hosts.split(',').map(host_and_port).collect::<Result<_>>()?,
            database: Some(decoded(&database.replace('+', "%2B"))).filter(|name| !name.is_empty()),
            user: given.take("user"),
            password: given.take("password"),
            encryption: given.encryption(is_mariadb, authorities.is_some())?,
            authorities,
            trust_store_password: given
                .take("trustCertificateKeyStorePassword")
                .or(given.take("trustStorePassword")),
            key_store_password: given
                .take("clientCertificateKeyStorePassword")
                .or(given.take("keyStorePassword")),
            key_password: given.take("keyPassword"),
            identity: given.identity()?,
            connect_timeout: given.number("connectTimeout")?.map(Duration::from_millis),
            socket_timeout: given.number("socketTimeout")?.map(Duration::from_millis),
            is_compressed: given.flag("useCompression")?.unwrap_or(false),
            variables: given.variables()?,
            zero_dates: given.choice("zeroDateTimeBehavior", &zero_dates)?.unwrap_or(default_zero_dates),
            is_tinyint_boolean: given.flag("tinyInt1isBit")?.unwrap_or(true),
        };
        given.refuse_the_rest().map(|()| url)
    }
}

/// The parameters that have not been taken yet, by their names in lower case.
struct Parameters(BTreeMap<String, Parameter>);

struct Parameter {
    name: String,
    value: String,
    /// Such a parameter may be the end of a password with an `&`, so no error quotes it.
    follows_password: bool,
}

impl Parameters {
    fn parse(query: &str, is_mariadb: bool) -> Self {
        let mut all = BTreeMap::new();
        let mut follows_password = false;
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = if is_mariadb { value.to_owned() } else { decoded(value) };
            all.insert(
                name.to_ascii_lowercase(),
                Parameter { name: name.to_owned(), value, follows_password },
            );
            follows_password |= name.to_ascii_lowercase().ends_with("password");
        }
        Self(all)
    }

    fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(&name.to_ascii_lowercase()).map(|parameter| parameter.value)
    }

    /// Takes one of several words, in any case and with any `_` or `-`.
    fn choice<T: Copy>(&mut self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let plain = |word: &str| word.replace(['_', '-'], "").to_ascii_lowercase();
        let chosen = choices.iter().find(|(word, _)| plain(word) == plain(&value));
        chosen.map(|(_, choice)| Some(*choice)).ok_or_else(|| {
            let words: Vec<&str> = choices.iter().map(|(word, _)| *word).collect();
            invalid(name, &value, &format!("one of `{}`", words.join("`, `")))
        })
    }

    fn flag(&mut self, name: &str) -> Result<Option<bool>> {
        self.choice(name, &[("true", true), ("false", false), ("yes", true), ("no", false)])
    }

    /// Takes a limit, for which 0 means none.
    fn number(&mut self, name: &str) -> Result<Option<u64>> {
        let parsed =
            self.take(name).map(|value| value.parse().map_err(|_| invalid(name, &value, "a number")));
        Ok(parsed.transpose()?.filter(|number| *number > 0))
    }

    fn encryption(&mut self, is_mariadb: bool, has_authorities: bool) -> Result<Encryption> {
        use Encryption::{Disabled, Preferred, Required};
        let modes = [
            ("DISABLED", Disabled),
            ("PREFERRED", Preferred),
            ("REQUIRED", Required(Trust::Any)),
            ("VERIFY_CA", Required(Trust::Authority)),
            ("VERIFY_IDENTITY", Required(Trust::AuthorityAndHost)),
            ("disable", Disabled),
            ("trust", Required(Trust::Any)),
            ("verify-full", Required(Trust::AuthorityAndHost)),
        ];
        let mode = self.choice("sslMode", &modes)?;
        let uses_tls = self.flag("useSSL")?;
        let mut is_set = |name| self.flag(name).map(|flag| flag == Some(true));
        let (requires, verifies) = (is_set("requireSSL")?, is_set("verifyServerCertificate")?);
        let (trusts_any, trusts_any_host) =
            (is_set("trustServerCertificate")?, is_set("disableSslHostnameVerification")?);
        let older_mode = match uses_tls {
            Some(false) => Disabled,
            Some(true) if is_mariadb && trusts_any => Required(Trust::Any),
            Some(true) if is_mariadb && trusts_any_host => Required(Trust::Authority),
            Some(true) if is_mariadb => Required(Trust::AuthorityAndHost),
            _ if verifies => Required(Trust::Authority),
            _ if requires => Required(Trust::Any),
            None if is_mariadb && !has_authorities => Disabled,
            _ => Preferred,
        };
        let mode = match mode.unwrap_or(older_mode) {
            Preferred | Required(Trust::Any) if has_authorities => Required(Trust::Authority),
            // Anybody can get a certificate for some host from the system's authorities.
            Required(Trust::Authority) if !has_authorities => Required(Trust::AuthorityAndHost),
            mode => mode,
        };
        // Without TLS, `mysql_async` always asks the server for the key with which it encrypts the password.
        match (mode, self.flag("allowPublicKeyRetrieval")?) {
            (Preferred, Some(false)) => Ok(Required(Trust::Any)),
            (Disabled, Some(false)) => Err(Error::Unsupported(
                "`allowPublicKeyRetrieval=false` in `url` needs TLS: set `sslMode=VERIFY_IDENTITY`"
                    .to_owned(),
            )),
            _ => Ok(mode),
        }
    }

    /// Takes the path or the `file:` URL of a key store, under the name that either driver has for it.
    fn store(&mut self, mysql: &str, mariadb: &str) -> Option<PathBuf> {
        let location = self.take(mysql).or(self.take(mariadb))?;
        Some(location.trim_start_matches("file://").trim_start_matches("file:").into())
    }

    fn identity(&mut self) -> Result<Option<(PathBuf, PathBuf)>> {
        match (self.take("sslCert"), self.take("sslKey")) {
            (Some(certificate), Some(key)) => Ok(Some((certificate.into(), key.into()))),
            (None, None) => {
                Ok(self.store("clientCertificateKeyStoreUrl", "keyStore").map(|path| (path.clone(), path)))
            }
            _ => Err(Error::InvalidOption("`sslCert` and `sslKey` in `url` must be set together".to_owned())),
        }
    }

    fn variables(&mut self) -> Result<Vec<String>> {
        let timeout = self.number("netTimeoutForStreamingResults")?;
        let mut variables = Vec::from_iter(timeout.map(|seconds| format!("net_write_timeout = {seconds}")));
        // Unless it is forced, the zone only tells the Java driver how to convert instants.
        let zone = self.take("connectionTimeZone").or(self.take("serverTimezone"));
        if self.flag("forceConnectionTimeZoneToSession")? == Some(true) {
            variables.extend(time_zone(zone.as_deref().unwrap_or("LOCAL"))?);
        }
        variables.extend(session_variables(&self.take("sessionVariables").unwrap_or_default())?);
        Ok(variables)
    }

    fn refuse_the_rest(self) -> Result<()> {
        let mut rest =
            self.0.into_iter().filter(|(name, parameter)| !parameters::is_ignored(name, &parameter.value));
        let Some((name, parameter)) = rest.next() else { return Ok(()) };
        let which = match parameter.follows_password {
            true => "a parameter after `password` (a password with `&` goes into the option `password`)"
                .to_owned(),
            false => format!("the parameter `{}`", parameter.name),
        };
        Err(Error::Unsupported(format!("{which} in `url` is not supported: {}", parameters::advice(&name))))
    }
}

fn time_zone(zone: &str) -> Result<Option<String>> {
    // An unescaped `+` was decoded as a space.
    let zone = zone.replace(' ', "+");
    let offset = zone.trim_start_matches("UTC").trim_start_matches("GMT");
    let zone = match offset {
        "SERVER" => return Ok(None),
        "LOCAL" => {
            let expected = "a zone such as `UTC`, because `forceConnectionTimeZoneToSession` is set";
            return Err(invalid("connectionTimeZone", "LOCAL", expected));
        }
        // The server knows no names unless its time zone tables are loaded.
        "" | "Z" => "+00:00".to_owned(),
        _ if offset.starts_with(['+', '-']) && !offset.contains(':') => format!("{offset}:00"),
        _ => offset.to_owned(),
    };
    Ok(Some(format!("time_zone = {}", literal::string(&zone))))
}

/// Parses `name=value,name='value'`. A value is a number, a word or a string, and never an expression.
fn session_variables(list: &str) -> Result<Vec<String>> {
    let is_word = |text: &str| {
        !text.is_empty() && text.chars().all(|next| next.is_ascii_alphanumeric() || "_.@".contains(next))
    };
    let mut is_quoted = false;
    let assignments = list.split(|next| {
        is_quoted ^= next == '\'' || next == '"';
        !is_quoted && (next == ',' || next == ';')
    });
    let parse = |assignment: &str| {
        let (name, value) = assignment.split_once('=').filter(|(name, _)| is_word(name.trim()))?;
        let value = value.trim();
        let text = ['\'', '"'].iter().find_map(|mark| value.strip_prefix(*mark)?.strip_suffix(*mark));
        let word = || is_word(value.strip_prefix('-').unwrap_or(value)).then(|| value.to_owned());
        Some(format!("{} = {}", name.trim(), text.map(literal::string).or_else(word)?))
    };
    let expected = "`name=value`, with a number, a word or a string in quotes";
    let assignments = assignments.filter(|assignment| !assignment.trim().is_empty());
    assignments.map(|text| parse(text).ok_or_else(|| invalid("sessionVariables", text, expected))).collect()
}

fn host_and_port(text: &str) -> Result<(String, u16)> {
    // An IPv6 address contains colons, so it is written in brackets.
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => {
            (host, port.parse().map_err(|_| invalid("port", port, "a number up to 65535"))?)
        }
        _ => (text, PORT),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    Ok((if host.is_empty() { "localhost" } else { host }.to_owned(), port))
}

fn decoded(text: &str) -> String {
    let pair = format!("={}", text.replace('&', "%26"));
    form_urlencoded::parse(pair.as_bytes()).map(|(_, value)| value).collect()
}

fn invalid(name: &str, value: &str, expected: &str) -> Error {
    Error::InvalidOption(format!("`{name}` in `url` cannot be `{value}`: expected {expected}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(product: &str, parameters: &str) -> Url {
        Url::parse(&format!("jdbc:{product}://h/db?{parameters}")).unwrap()
    }

    fn parse_error(rest: &str) -> String {
        Url::parse(&format!("jdbc:mysql:{rest}")).err().unwrap().to_string()
    }

    #[test]
    fn a_url_as_sites_write_it_is_accepted() {
        let url = Url::parse(
            "jdbc:mysql://db1:3307,[::1]/my%20shop?useUnicode=true&characterEncoding=UTF-8&useSSL=false\
             &serverTimezone=GMT%2B8&zeroDateTimeBehavior=convertToNull&allowPublicKeyRetrieval=true\
             &rewriteBatchedStatements=true&tinyInt1isBit=false&connectTimeout=1500&password=b%26c",
        )
        .unwrap();
        assert_eq!(url.hosts, [("db1".to_owned(), 3307), ("::1".to_owned(), PORT)]);
        assert_eq!((url.database.as_deref(), url.password.as_deref()), (Some("my shop"), Some("b&c")));
        assert_eq!((url.zero_dates, url.is_tinyint_boolean), (ZeroDates::Null, false));
        assert_eq!((url.connect_timeout, url.variables), (Some(Duration::from_millis(1500)), vec![]));
        assert_eq!(parsed("mariadb", "password=a+%26").password.as_deref(), Some("a+%26"));
    }

    #[test]
    fn tls_parameters_mean_what_they_do_in_each_java_driver() {
        use Encryption::{Disabled, Preferred, Required};
        for (product, parameters, expected) in [
            ("mysql", "", Preferred),
            ("mysql", "useSSL=true", Preferred),
            ("mysql", "enabledTLSProtocols=TLSv1.2&createDatabaseIfNotExist=true", Preferred),
            ("mysql", "useSSL=false&requireSSL=true", Disabled),
            ("mysql", "requireSSL=true", Required(Trust::Any)),
            ("mysql", "verifyServerCertificate=true", Required(Trust::AuthorityAndHost)),
            ("mysql", "sslMode=verify_identity&useSSL=false", Required(Trust::AuthorityAndHost)),
            ("mysql", "sslMode=REQUIRED&serverSslCert=/ca.pem", Required(Trust::Authority)),
            ("mysql", "allowPublicKeyRetrieval=false", Required(Trust::Any)),
            (
                "mysql",
                "trustCertificateKeyStoreUrl=file:/a&trustCertificateKeyStoreType=JKS",
                Required(Trust::Authority),
            ),
            ("mariadb", "", Disabled),
            ("mariadb", "useSsl=true", Required(Trust::AuthorityAndHost)),
            ("mariadb", "useSSL=true&trustServerCertificate=true", Required(Trust::Any)),
            ("mariadb", "sslMode=verify-ca", Required(Trust::AuthorityAndHost)),
            ("mariadb", "sslMode=verify-ca&serverSslCert=/ca.pem", Required(Trust::Authority)),
        ] {
            assert_eq!(parsed(product, parameters).encryption, expected, "{product} {parameters}");
        }
    }

    #[test]
    fn session_variables_are_assignments_of_constants() {
        let url = parsed(
            "mysql",
            "sessionVariables=sql_mode='A,B';x=-1,y=ON&serverTimezone=GMT+8&forceConnectionTimeZoneToSession=true",
        );
        assert_eq!(url.variables, ["time_zone = '+8:00'", "sql_mode = 'A,B'", "x = -1", "y = ON"]);
        assert!(parse_error("//h/db?sessionVariables=x=1;DROP TABLE t").contains("`DROP TABLE t`"));
    }

    #[test]
    fn a_refused_url_says_what_to_do() {
        for (rest, expected) in [
            ("loadbalance://a,b/db", "`jdbc:mysql://host:port/database`"),
            ("//h:port/db", "`port`"),
            ("//h/db?sslMode=on", "`VERIFY_CA`"),
            ("//h/db?socksProxyHost=x", "`socksProxyHost`"),
            ("//h/db?sslCert=x", "together"),
            ("//h/db?tlsVersions=TLSv1.3", "`tlsVersions`"),
            ("//h/db?useSSL=false&allowPublicKeyRetrieval=false", "needs TLS"),
        ] {
            assert!(parse_error(rest).contains(expected), "{rest}: {}", parse_error(rest));
        }
    }

    #[test]
    fn no_error_quotes_a_password() {
        for rest in [
            "//u:hunter2@h/db",
            "//(host=h,password=hunter2)/db",
            "//h/db;password=hunter2",
            "//h/db?password=a&hunter2",
            "//h/db?trustStorePassword=a&hunter2",
        ] {
            assert!(!parse_error(rest).contains("hunter2"), "{}", parse_error(rest));
        }
    }
}
