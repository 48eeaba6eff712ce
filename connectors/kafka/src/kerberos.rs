//! Chooses a table's Kerberos login and the brokers' service name from its `properties.sasl.*` options.

use std::{collections::BTreeMap, path::PathBuf};

use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
};
use thalweg_graph::secret::is_sealed;
use thalweg_hadoop::kerberos::Login;

use crate::jaas;

const JAAS: &str = "properties.sasl.jaas.config";

/// How a table authenticates with Kerberos.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The first component of the brokers' principals.
    pub service: String,
    pub tickets: Tickets,
    /// The principal that the JAAS configuration asks for.
    pub principal: Option<String>,
}

/// Where the tickets come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tickets {
    /// The login that `security.kerberos.login.*` sets.
    Process,
    Keytab(PathBuf),
    /// A ticket cache, by the name that `kinit -c` takes.
    Cache(String),
}

impl Settings {
    /// Reads the values of `sasl.jaas.config`, which may be empty, and of `sasl.kerberos.service.name`.
    pub fn new(jaas: &str, service: Option<&str>) -> Result<Self> {
        let service = match (service, jaas::option(jaas, "serviceName")) {
            (Some(one), Some(other)) if one != other => {
                return Err(invalid(
                    "has another `serviceName` than `properties.sasl.kerberos.service.name`",
                ));
            }
            (one, other) => one.or(other).unwrap_or("kafka"),
        };
        if service.is_empty() || service.contains(['/', '@']) {
            return Err(Error::InvalidOption(format!(
                "`properties.sasl.kerberos.service.name` cannot be `{service}`: expected the first component \
                 of the brokers' principals, such as `kafka` for `kafka/host@REALM`"
            )));
        }
        let principal = jaas::option(jaas, "principal").map(str::to_owned);
        Ok(Self { service: service.to_owned(), tickets: tickets(jaas)?, principal })
    }

    pub fn login(&self) -> Login {
        match &self.tickets {
            Tickets::Process => Login::of_process(),
            Tickets::Keytab(path) => Login::keytab(path, self.principal.clone().unwrap_or_default()),
            Tickets::Cache(name) => Login::named_cache(name),
        }
    }
}

fn tickets(jaas: &str) -> Result<Tickets> {
    // A table is checked with its secrets still encrypted.
    if jaas.trim().is_empty() || is_sealed(jaas) {
        return Ok(Tickets::Process);
    }
    if !jaas::is_kerberos(jaas) {
        return Err(invalid("must begin with `com.sun.security.auth.module.Krb5LoginModule` for GSSAPI"));
    }
    let is_set = |name| jaas::option(jaas, name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if is_set("useKeyTab") {
        return match (file(jaas, "keyTab")?, jaas::option(jaas, "principal")) {
            (Some(path), Some(_)) => Ok(Tickets::Keytab(path.into())),
            _ => Err(invalid("needs `keyTab` and `principal` with `useKeyTab=true`")),
        };
    }
    if !is_set("useTicketCache") {
        return Err(invalid("needs `useKeyTab=true` or `useTicketCache=true`; no password is asked for"));
    }
    Ok(file(jaas, "ticketCache")?.map_or(Tickets::Process, |path| Tickets::Cache(format!("FILE:{path}"))))
}

/// Returns the path in an option. The Kerberos library would read the text before a colon as a kind of store,
/// and open something other than the path that `security.paths.allow` has admitted.
fn file<'a>(jaas: &'a str, name: &str) -> Result<Option<&'a str>> {
    match jaas::option(jaas, name).map(|text| text.strip_prefix("FILE:").unwrap_or(text)) {
        Some(path) if path.is_empty() || path.contains(':') || path.trim() != path => {
            Err(invalid(&format!("needs the path of a local file, without a colon, in `{name}`")))
        }
        path => Ok(path),
    }
}

/// Checks the keytab or ticket cache that a table names against `security.paths.allow`. The path is part of
/// a secret, so the check is complete only for decrypted options.
pub fn check_login_file(env: &Environment, options: &BTreeMap<String, String>) -> Result<()> {
    let jaas = options.get(JAAS).map_or("", String::as_str);
    for name in ["keyTab", "ticketCache"] {
        if let Some(path) = file(jaas, name)? {
            env.file_systems.check_file(path)?;
        }
    }
    Ok(())
}

fn invalid(problem: &str) -> Error {
    Error::InvalidOption(format!("`{JAAS}` {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(options: &str, service: Option<&str>) -> Result<Settings> {
        Settings::new(&format!("com.sun.security.auth.module.Krb5LoginModule required {options};"), service)
    }

    #[test]
    fn a_keytab_takes_precedence_over_a_ticket_cache() {
        let both = r#"useTicketCache=true useKeyTab=true storeKey=true keyTab="/k" principal="etl@A.B""#;
        for (options, login) in [
            (both, Login::keytab("/k", "etl@A.B")),
            (r#"useTicketCache=true ticketCache="/t""#, Login::named_cache("FILE:/t")),
            ("useTicketCache=true renewTGT=true", Login::of_process()),
        ] {
            assert_eq!(settings(options, None).unwrap().login(), login, "{options}");
        }
        assert_eq!(settings("useTicketCache=true serviceName=bus", None).unwrap().service, "bus");
    }

    #[test]
    fn a_mistake_is_named() {
        for (options, service, expected) in [
            ("useKeyTab=true keyTab=k", None, "needs `keyTab` and `principal`"),
            ("keyTab=k principal=p", None, "needs `useKeyTab=true` or `useTicketCache=true`"),
            ("useKeyTab=true keyTab=\"hdfs:///k\" principal=p", None, "a local file"),
            ("useTicketCache=true ticketCache=\"KEYRING:x\"", None, "a local file"),
            ("useTicketCache=true serviceName=a", Some("b"), "another `serviceName`"),
            ("useTicketCache=true", Some("kafka/host@A.B"), "the first component"),
        ] {
            let error = settings(options, service).unwrap_err().to_string();
            assert!(error.contains(expected), "{options}: {error}");
        }
        let error = Settings::new("PlainLoginModule required password=\"s3cret\";", None).unwrap_err();
        assert!(error.to_string().contains("Krb5LoginModule") && !error.to_string().contains("s3cret"));
    }
}
