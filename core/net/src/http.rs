//! Builds HTTP clients. None follows a redirect, which could carry a secret to a host that is not allowed.

use reqwest::{ClientBuilder, Proxy, Url, redirect::Policy};
use rustls::ClientConfig;

/// Hadoop's clients send none, as a server with single sign-on takes an unknown agent for a browser.
pub const USER_AGENT: &str = concat!("thalweg/", env!("CARGO_PKG_VERSION"));

/// Which proxy a client uses.
pub enum Proxies {
    None,
    /// Those of `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`.
    Environment,
    Given(Proxy),
}

impl Proxies {
    /// Returns those of the environment, unless all servers are on this host.
    pub fn unless_loopback(servers: &[&Url]) -> Self {
        let is_loopback = |url: &&Url| matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        if servers.iter().all(is_loopback) { Self::None } else { Self::Environment }
    }
}

/// Starts a client, to which the caller adds its timeouts.
pub fn client_builder(tls: ClientConfig, proxies: Proxies) -> ClientBuilder {
    let builder = ClientBuilder::new().tls_backend_preconfigured(tls).redirect(Policy::none());
    match proxies {
        Proxies::None => builder.no_proxy(),
        Proxies::Environment => builder,
        Proxies::Given(proxy) => builder.proxy(proxy),
    }
}
