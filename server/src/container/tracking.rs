//! Serves the web page, read-only, behind the application's tracking URL.
//!
//! YARN's web proxy authenticates the browser but cannot send a REST token, so the page has its own port.
//! Like Hadoop's `AmIpFilter`, that port answers only the proxy's hosts, and takes the proxy's word for the user.

use std::{convert::Infallible, net::IpAddr, time::Duration};

use anyhow::{Context as _, Result};
use axum::{
    Router,
    response::{IntoResponse as _, Response},
};
use futures::StreamExt as _;
use http::{Request, StatusCode, Uri, header, uri::Authority};
use hyper::{
    body::Incoming,
    server::conn::http1,
    service::{Service as _, service_fn},
};
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use thalweg_scheduler::{ApplicationLinks, JobManager};
use thalweg_yarn::{
    launch::Manifest,
    site::Site,
    view_acl::{ViewAcl, proxy_user},
};
use tokio::{
    net::{TcpListener, TcpStream, lookup_host},
    time::{sleep, timeout},
};
use tokio_stream::wrappers::TcpListenerStream;

/// Anyone can connect, and must not be able to use up the JobManager's file descriptors.
const CONNECTIONS_MAX: usize = 32;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const PROXY_ADDRESS: &str = "yarn.web-proxy.address";

/// The server of one JobManager's tracking page.
pub struct Tracking {
    routes: Router,
    proxy_hosts: Vec<String>,
    viewers: ViewAcl,
}

impl Tracking {
    /// Finds the web proxy, which is part of each ResourceManager unless it has an address of its own.
    pub fn new(site: &Site, manifest: &Manifest, job_manager: &JobManager) -> Result<Self> {
        let application = manifest.application;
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
        // The ResourceManager's pages lead to the logs, because it knows each NodeManager's web port.
        let root = resource_manager.as_deref().unwrap_or("/");
        let links = ApplicationLinks {
            name: application.to_string(),
            url: format!("{root}cluster/app/{application}"),
            container_url: format!("{root}cluster/container/"),
        };
        let viewers = ViewAcl::new(site.conf(), &manifest.options, &manifest.user);
        Ok(Self { routes: job_manager.read_only_routes(links), proxy_hosts, viewers })
    }

    /// Serves the page until the future is dropped.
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
        let service =
            service_fn(|request| async move { Ok::<_, Infallible>(self.respond(peer, request).await) });
        let serving = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
        Ok(timeout(CONNECTION_TIMEOUT, serving).await??)
    }

    async fn respond(&self, peer: IpAddr, mut request: Request<Incoming>) -> Response {
        if !is_among(peer, &self.proxy_hosts).await {
            let text = format!(
                "{peer} is not YARN's web proxy; open the tracking URL that the ResourceManager shows"
            );
            return (StatusCode::FORBIDDEN, text).into_response();
        }
        let user = request.headers().get(header::COOKIE).and_then(|cookie| proxy_user(cookie.as_bytes()));
        if !self.viewers.allows(user.as_deref()).await {
            let text = format!(
                "{} may not view this application; its owner can allow that with `yarn.view.acls`",
                user.as_deref().unwrap_or("a user without a login")
            );
            return (StatusCode::FORBIDDEN, text).into_response();
        }
        // The proxy would hold the events back. After an empty stream, the page polls. The proxy fails on 204.
        if request.uri().path() == "/dashboard/events" {
            return StatusCode::OK.into_response();
        }
        *request.uri_mut() = without_proxy_parameters(request.uri());
        let Ok(response) = TowerToHyperService::new(self.routes.clone()).call(request).await;
        response
    }
}

/// The proxy passes on the parameters that are meant for itself, which the routes would refuse as unknown.
fn without_proxy_parameters(uri: &Uri) -> Uri {
    let is_ours = |pair: &&str| !pair.starts_with("user.name=") && !pair.starts_with("proxyapproved=");
    let query = Vec::from_iter(uri.query().unwrap_or_default().split('&').filter(is_ours)).join("&");
    format!("{}?{query}", uri.path()).parse().unwrap_or_else(|_| uri.clone())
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
