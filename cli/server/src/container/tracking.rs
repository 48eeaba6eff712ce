//! Serves the page behind the application's tracking URL.
//!
//! YARN's web proxy authenticates the browser but cannot send a REST token, so the page has its own port.
//! Like Hadoop's `AmIpFilter`, that port answers only the proxy's hosts.

mod page;

use std::{convert::Infallible, net::IpAddr, time::Duration};

use anyhow::{Context as _, Result};
use axum::response::{Html, IntoResponse as _, Response};
use futures::StreamExt as _;
use http::{StatusCode, header, uri::Authority};
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use thalweg_scheduler::DispatcherHandle;
use thalweg_yarn::{id::ApplicationId, site::Site};
use tokio::{
    net::{TcpListener, TcpStream, lookup_host},
    time::{sleep, timeout},
};
use tokio_stream::wrappers::TcpListenerStream;

use self::page::Page;

/// Anyone can connect, and must not be able to use up the JobManager's file descriptors.
const CONNECTIONS_MAX: usize = 32;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const CONTENT_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";
const PROXY_ADDRESS: &str = "yarn.web-proxy.address";

/// The server of one JobManager's tracking page.
pub struct Tracking {
    page: Page,
    proxy_hosts: Vec<String>,
    dispatcher: DispatcherHandle,
}

impl Tracking {
    /// Finds the web proxy, which is part of each ResourceManager unless it has an address of its own.
    pub fn new(site: &Site, application: ApplicationId, dispatcher: DispatcherHandle) -> Result<Self> {
        let servers = site.web_servers()?;
        let (proxy_hosts, resource_manager) =
            match site.conf().get(PROXY_ADDRESS).filter(|proxy| !proxy.is_empty()) {
                Some(proxy) => {
                    let parsed = proxy.parse::<Authority>();
                    let parsed = parsed.with_context(|| format!("`{PROXY_ADDRESS}` cannot be `{proxy}`"))?;
                    (vec![parsed.host().to_owned()], servers.first().map(ToString::to_string))
                }
                None => {
                    (servers.iter().filter_map(|server| server.host_str()).map(str::to_owned).collect(), None)
                }
            };
        Ok(Self { page: Page { application, resource_manager }, proxy_hosts, dispatcher })
    }

    /// Serves the page under every path, until the future is dropped.
    pub async fn serve(self, listener: TcpListener) {
        let serving =
            TcpListenerStream::new(listener).for_each_concurrent(CONNECTIONS_MAX, |accepted| async {
                let Ok(stream) = accepted else { return sleep(ACCEPT_PAUSE).await };
                if let Err(error) = self.serve_connection(stream).await {
                    tracing::debug!(%error, "a connection to the tracking page broke");
                }
            });
        serving.await;
    }

    async fn serve_connection(&self, stream: TcpStream) -> Result<()> {
        let peer = stream.peer_addr()?.ip();
        let service = service_fn(|_| async { Ok::<_, Infallible>(self.respond(peer).await) });
        let serving = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
        Ok(timeout(CONNECTION_TIMEOUT, serving).await??)
    }

    async fn respond(&self, peer: IpAddr) -> Response {
        if !is_among(peer, &self.proxy_hosts).await {
            let text = format!(
                "{peer} is not YARN's web proxy; open the tracking URL that the ResourceManager shows"
            );
            return (StatusCode::FORBIDDEN, text).into_response();
        }
        match tokio::try_join!(self.dispatcher.jobs(), self.dispatcher.containers()) {
            Ok((jobs, containers)) => {
                let html = Html(self.page.render(jobs, &containers));
                ([(header::CONTENT_SECURITY_POLICY, CONTENT_POLICY)], html).into_response()
            }
            Err(error) => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response(),
        }
    }
}

/// Resolves the hosts on each call, because their addresses can change in the life of an application.
async fn is_among(peer: IpAddr, hosts: &[String]) -> bool {
    let peer = peer.to_canonical();
    for host in hosts {
        let mut addresses = lookup_host(format!("{host}:0")).await.into_iter().flatten();
        // A local connection comes from 127.0.0.1, whichever loopback address the proxy listens on.
        if addresses.any(|address| address.ip() == peer || address.ip().is_loopback() && peer.is_loopback()) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_proxy_hosts_are_admitted() {
        let hosts = ["192.0.2.1", "[2001:db8::1]"].map(String::from);
        for (peer, is_admitted) in
            [("::ffff:192.0.2.1", true), ("2001:db8::1", true), ("192.0.2.2", false), ("127.0.0.1", false)]
        {
            assert_eq!(is_among(peer.parse().unwrap(), &hosts).await, is_admitted, "{peer}");
        }
    }
}
