//! One master's port, which can close with all its connections as if the process had died.

use std::{net::TcpListener, time::Duration};

use anyhow::Result;
use axum::{
    Router,
    body::Bytes,
    extract::DefaultBodyLimit,
    http::{StatusCode, request::Parts},
    response::{IntoResponse as _, Response},
    serve::ListenerExt as _,
};
use parking_lot::Mutex;
use tokio::runtime::Runtime;

use super::{Shared, operator, request::Request, scheduler};

#[derive(Clone)]
pub struct Port(std::sync::Arc<Inner>);

struct Inner {
    address: std::net::SocketAddr,
    routes: Router,
    /// Owns the listener and every connection.
    runtime: Mutex<Option<Runtime>>,
}

/// A port that [`Port::close`] has closed.
pub struct Closed(Port);

impl Port {
    pub fn open(master: usize, listener: TcpListener, cluster: Shared) -> Result<Self> {
        let answer = async move |parts: Parts, body: Bytes| route(&Request { master, parts, body }, &cluster);
        let routes = Router::new().fallback(answer).layer(DefaultBodyLimit::disable());
        let port = Self(Inner { address: listener.local_addr()?, routes, runtime: Mutex::default() }.into());
        port.serve(listener)?;
        Ok(port)
    }

    pub async fn close(&self) -> Closed {
        let runtime = self.0.runtime.lock().take();
        tokio::task::spawn_blocking(|| drop(runtime)).await.expect("a runtime ends without a panic");
        Closed(self.clone())
    }

    fn serve(&self, listener: TcpListener) -> Result<()> {
        listener.set_nonblocking(true)?;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let listener = {
            let _entered = runtime.enter();
            tokio::net::TcpListener::from_std(listener)?.tap_io(|stream| drop(stream.set_nodelay(true)))
        };
        runtime.spawn(axum::serve(listener, self.0.routes.clone()).into_future());
        *self.0.runtime.lock() = Some(runtime);
        Ok(())
    }
}

impl Closed {
    /// Returns at once. Without an outage, the port is open by then.
    pub async fn reopen_after(self, outage: Duration) {
        let reopening = tokio::spawn(async move {
            tokio::time::sleep(outage).await;
            let Self(port) = self;
            let reopened =
                TcpListener::bind(port.0.address).map_err(Into::into).and_then(|on| port.serve(on));
            if let Err(error) = reopened {
                eprintln!("cannot listen on {} again: {error:#}", port.0.address);
            }
        });
        if outage.is_zero() {
            reopening.await.ok();
        }
    }
}

fn route(request: &Request, cluster: &Shared) -> Response {
    let (path, cluster) = (request.parts.uri.path(), &mut *cluster.lock());
    let answer = match path.strip_prefix("/master").unwrap_or(path) {
        "/api/v1/scheduler" => scheduler::answer(request, cluster),
        "/api/v1" => operator::answer(request, cluster),
        "/redirect" => Err(Request::redirect(cluster, "")),
        "/health" => Ok(StatusCode::OK.into_response()),
        _ => Ok(StatusCode::NOT_FOUND.into_response()),
    };
    answer.into_response()
}
