//! Chooses a process's Kerberos login from `security.kerberos.login.*`.

use thalweg_graph::{
    Options,
    options::{self, InvalidValue},
};
use thalweg_hadoop::kerberos::Login;

/// Options that describe no login.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Option(#[from] InvalidValue),
    #[error("set both `security.kerberos.login.keytab` and `security.kerberos.login.principal`, or neither")]
    Incomplete,
}

/// Returns the configured login. A keytab takes precedence over the ticket cache.
pub fn from_options(options: &Options) -> Result<Login, Error> {
    let keytab = options.get(&options::KERBEROS_KEYTAB)?;
    let principal = options.get(&options::KERBEROS_PRINCIPAL)?;
    match (keytab.as_str(), principal.as_str()) {
        ("", "") if options.get(&options::KERBEROS_USE_TICKET_CACHE)? => Ok(Login::ticket_cache()),
        ("", "") => Ok(Login::none()),
        ("", _) | (_, "") => Err(Error::Incomplete),
        _ => Ok(Login::keytab(keytab, principal)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(pairs: &[(&str, &str)]) -> Option<Login> {
        let option =
            |(name, value): &(&str, &str)| (format!("security.kerberos.login.{name}"), value.to_string());
        from_options(&Options(pairs.iter().map(option).collect())).ok()
    }

    #[test]
    fn a_keytab_needs_a_principal_and_replaces_the_ticket_cache() {
        assert_eq!(login(&[]), Some(Login::ticket_cache()));
        assert_eq!(login(&[("use-ticket-cache", "false")]), Some(Login::none()));
        assert_eq!(login(&[("keytab", "k"), ("principal", "p")]), Some(Login::keytab("k", "p")));
        assert_eq!(login(&[("keytab", "k")]), None);
        assert_eq!(login(&[("principal", "p")]), None);
    }
}
