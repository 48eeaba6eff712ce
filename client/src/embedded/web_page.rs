//! The read-only web page of embedded mode.

use std::{
    io::{self, Write as _},
    net::Ipv4Addr,
};

use anyhow::{Context as _, Result};
use thalweg_graph::{
    Options,
    options::{InvalidValue, WEB_EMBEDDED_PORT},
};
use thalweg_scheduler::JobManager;
use tokio::{net::TcpListener, task::JoinHandle};

/// The server of the page. Dropping it closes the port.
pub struct WebPage(JoinHandle<io::Result<()>>);

impl WebPage {
    /// Serves the page on loopback and prints its address, if `web.embedded.port` is set.
    pub async fn serve(job_manager: &JobManager, options: &Options) -> Result<Option<Self>> {
        let (key, value) = (WEB_EMBEDDED_PORT.name, options.get(&WEB_EMBEDDED_PORT)?);
        if value.is_empty() {
            return Ok(None);
        }
        let Ok(port) = value.trim().parse::<u16>() else {
            let expected = "a port from 0 to 65535".to_owned();
            return Err(InvalidValue { key: key.to_owned(), value, expected }.into());
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.with_context(|| {
            format!("cannot serve the web page on port {port}; `{key}=0` picks a free one")
        })?;
        writeln!(io::stderr(), "The web page is at http://{}/", listener.local_addr()?)?;
        Ok(Some(Self(tokio::spawn(job_manager.serve_read_only(listener)))))
    }
}

impl Drop for WebPage {
    fn drop(&mut self) {
        self.0.abort();
    }
}
