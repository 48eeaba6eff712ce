//! Resolves JobManager addresses and checks bind addresses.
//!
//! A command uses `-m host:port,...` if given, then the configured quorum members, then `rest.address` and
//! `rest.port`. An `https://` prefix turns on TLS.

use std::net::IpAddr;

use anyhow::{Context as _, Result, bail};
use thalweg_graph::{Options, options};
use thalweg_rpc::Security;
use thalweg_scheduler::MemberAddress;

use super::warn;
use crate::config::{self, Config, ConfigArgs};

/// The flags that select a cluster by its addresses.
#[derive(Debug, clap::Args)]
pub struct AddressArgs {
    #[command(flatten)]
    pub config: ConfigArgs,

    /// JobManager addresses, separated by commas; overrides the configuration
    #[arg(short = 'm', long, value_name = "HOST:PORT,...")]
    pub jobmanager: Option<String>,

    /// Access token; prefer the variable or a file, because other users can see arguments [default:
    /// rest.token-file]
    #[arg(long, value_name = "TOKEN", env = "THALWEG_TOKEN", hide_env_values = true)]
    token: Option<String>,
}

impl AddressArgs {
    /// Loads the configuration, prints its warnings and adds the options that the flags imply.
    pub fn load(&self) -> Result<Options> {
        let Config { mut options, warnings } = config::load(&self.config)?;
        warn(&warnings);
        if let Some(token) = self.token.as_ref().filter(|token| !token.is_empty()) {
            options.0.insert(options::REST_TOKEN.name.to_owned(), token.clone());
        }
        match self.jobmanager.as_deref() {
            Some("yarn-cluster") => {
                bail!("`-m yarn-cluster` is not supported: use `-t yarn-application` or `-yid`")
            }
            Some(addresses) => apply_scheme(addresses, &mut options)?,
            None => {}
        }
        Ok(options)
    }

    /// Returns the comma-separated JobManager addresses, from `-m` or else from the configuration.
    pub fn job_managers(&self, options: &Options) -> Result<String> {
        jobmanager(self.jobmanager.as_deref(), options)
    }
}

fn jobmanager(given: Option<&str>, configured: &Options) -> Result<String> {
    if let Some(addresses) = given {
        let addresses: Result<Vec<_>> = addresses.split(',').map(|address| parse(address.trim())).collect();
        return Ok(addresses?.join(","));
    }
    let members = members(configured)?;
    if !members.is_empty() {
        return Ok(members.into_iter().map(|member| member.address).collect::<Vec<_>>().join(","));
    }
    Ok(format!("{}:{}", configured.get(&options::REST_ADDRESS)?, configured.get(&options::REST_PORT)?))
}

/// Splits a comma-separated list of addresses.
pub fn split(addresses: &str) -> Vec<String> {
    addresses.split(',').map(str::to_owned).collect()
}

/// Rejects a non-loopback bind address unless the cluster has a secret or `--insecure` is set.
pub fn check_bind(option: &str, ip: IpAddr, security: &Security, insecure: bool) -> Result<()> {
    if ip.is_loopback() || insecure || security.secret.is_some() {
        return Ok(());
    }
    bail!(
        "`{option}` is `{ip}`, which others can reach, and the cluster has no secret: set `{}`, \
         use a loopback address, or `--insecure` if everyone on the network is trusted",
        options::CLUSTER_SECRET_FILE.name
    )
}

/// Logs a warning if a non-loopback port has no TLS.
pub fn warn_if_unencrypted(option: &str, ip: IpAddr, security: &Security) {
    if !ip.is_loopback() && security.tls.is_none() {
        tracing::warn!(
            "`{option}` is `{ip}`, and `{}` is off: tokens, statements and rows cross the network in the clear",
            options::SSL_ENABLED.name
        );
    }
}

/// Parses the configured quorum members.
pub fn members(configured: &Options) -> Result<Vec<MemberAddress>> {
    let text = configured.get(&options::HA_MEMBERS)?;
    let members = text.split([',', ';']).map(str::trim).filter(|member| !member.is_empty());
    let members = members.map(str::parse).collect::<Result<Vec<MemberAddress>, _>>();
    members.with_context(|| format!("option `{}`", options::HA_MEMBERS.name))
}

/// Turns on TLS if an address starts with `https://`. Mixed schemes are an error, because TLS applies to all
/// ports of a cluster.
fn apply_scheme(addresses: &str, options: &mut Options) -> Result<()> {
    let has = |scheme| addresses.split(',').any(|address| address.trim().starts_with(scheme));
    let by_tls = options.get(&options::SSL_ENABLED)?;
    if has("http://") && (by_tls || has("https://")) {
        bail!(
            "`{addresses}`: the ports of a cluster speak either HTTP or HTTPS; `{}` is {by_tls}",
            options::SSL_ENABLED.name
        );
    }
    if has("https://") {
        options.0.insert(options::SSL_ENABLED.name.to_owned(), true.to_string());
    }
    Ok(())
}

/// Normalizes `host`, `host:port` or `http://host:port/` to `host:port`.
fn parse(address: &str) -> Result<String> {
    let without_scheme = address.strip_prefix("https://").or_else(|| address.strip_prefix("http://"));
    let address = without_scheme.unwrap_or(address).trim_end_matches('/');
    let is_ipv6 = address.starts_with('[');
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !is_ipv6 || host.ends_with(']') => (host, port),
        _ => (address, options::REST_PORT.default),
    };
    if host.is_empty() || port.parse::<u16>().is_err() {
        bail!("`{address}` is not an address: expected `host:port`");
    }
    Ok(format!("{host}:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_a_host_and_a_port() {
        assert_eq!(parse("node:9000").unwrap(), "node:9000");
        assert_eq!(parse("http://node:9000/").unwrap(), "node:9000");
        assert_eq!(parse("node").unwrap(), "node:8081");
        assert_eq!(parse("[::1]:9000").unwrap(), "[::1]:9000");
        assert_eq!(parse("[::1]").unwrap(), "[::1]:8081");
        assert_eq!(parse("https://node").unwrap(), "node:8081");
        assert!(parse("node:http").is_err() && parse(":1").is_err());
    }

    #[test]
    fn an_address_turns_tls_on_for_all() {
        let taken = |addresses: &str, enabled: &str| {
            let mut options = [("security.ssl.enabled", enabled)].into_iter().collect();
            apply_scheme(addresses, &mut options).map(|()| options.get(&options::SSL_ENABLED).unwrap())
        };
        assert!(!taken("a:1, http://b:1", "false").unwrap());
        assert!(taken("https://a:1, b:1", "false").unwrap() && taken("a:1", "true").unwrap());
        assert!(taken("http://a:1", "true").is_err() && taken("http://a:1,https://b:1", "false").is_err());
    }

    #[test]
    fn the_configuration_holds_where_nothing_is_said() {
        let options = [("rest.address", "jm"), ("rest.port", "1")].into_iter().collect();
        assert_eq!(jobmanager(None, &options).unwrap(), "jm:1");
        let quorum = [("high-availability.raft.members", "1@a:1, 2@b:2")].into_iter().collect();
        assert_eq!(jobmanager(None, &quorum).unwrap(), "a:1,b:2");
        assert_eq!(jobmanager(Some("c, d:4"), &quorum).unwrap(), "c:8081,d:4");
        let wrong = [("high-availability.raft.members", "a:1")].into_iter().collect();
        let error = format!("{:#}", jobmanager(None, &wrong).unwrap_err());
        assert!(error.contains("high-availability.raft.members") && error.contains("`a:1`"), "{error}");
    }
}
