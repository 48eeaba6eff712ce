//! Keeps a client whose credentials are valid.
//!
//! kube-client renews only tokens that state their end. It asks a credential plugin for a certificate once,
//! and never reads a kubeconfig again, so a new client is made when credentials expire or are rejected.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use kube::{Client, Config};
use thalweg_graph::{Options, options};
use tokio::{sync::Mutex, time::Instant};

use crate::{
    error::Error,
    kubeconfig::{self, ClientLocation},
};

/// How long before its end a certificate is renewed.
const EXPIRY_MARGIN_SECONDS: i64 = 10;
/// Keeps wrong credentials from running the credential plugin for every call.
const RENEWAL_PAUSE: Duration = Duration::from_secs(5);

/// The login to one API server.
pub struct Login {
    pub url: String,
    pub namespace: String,
    pub location: ClientLocation,
    options: Options,
    current: Mutex<Current>,
    is_rejected: AtomicBool,
}

struct Current {
    client: Client,
    last_renewal: Option<Instant>,
}

impl Login {
    pub async fn from_options(options: &Options) -> Result<Self, Error> {
        let kubeconfig::Loaded { config, location, context } = kubeconfig::load(options).await?;
        let mut options = options.clone();
        // A renewal must not follow `kubectl config use-context` to another cluster.
        options.0.insert(options::KUBERNETES_CONTEXT.name.to_owned(), context);
        let url = config.cluster_url.to_string().trim_end_matches('/').to_owned();
        let namespace = config.default_namespace.clone();
        let current = Mutex::new(Current { client: new_client(config, &url).await?, last_renewal: None });
        Ok(Self { url, namespace, location, options, current, is_rejected: AtomicBool::new(false) })
    }

    /// Returns the client, after renewing its credentials if that is due.
    pub async fn client(&self) -> Result<Client, Error> {
        let mut current = self.current.lock().await;
        let soon = chrono::Utc::now().timestamp() + EXPIRY_MARGIN_SECONDS;
        let is_expiring = current.client.valid_until().is_some_and(|end| end.as_second() <= soon);
        if (is_expiring || self.is_rejected.load(Ordering::Relaxed))
            && current.last_renewal.is_none_or(|last| last.elapsed() >= RENEWAL_PAUSE)
        {
            current.last_renewal = Some(Instant::now());
            current.client = new_client(kubeconfig::load(&self.options).await?.config, &self.url).await?;
            self.is_rejected.store(false, Ordering::Relaxed);
        }
        Ok(current.client.clone())
    }

    /// Takes note that the API server has rejected the credentials.
    pub fn mark_rejected(&self) {
        self.is_rejected.store(true, Ordering::Relaxed);
    }
}

async fn new_client(mut config: Config, url: &str) -> Result<Client, Error> {
    // The client's own retries would hide the server's answer, and ignore the caller's deadline.
    config.default_retry = false;
    thalweg_net::tls::install_default_provider();
    // This runs the credential plugin.
    match tokio::task::spawn_blocking(|| Client::try_from(config)).await {
        Ok(Ok(client)) => Ok(client),
        Ok(Err(kube::Error::Auth(error))) => Err(Error::of_login(url, &error)),
        Ok(Err(error)) => Err(Error::Login { server: url.to_owned(), cause: error.to_string() }),
        Err(error) => Err(Error::Login { server: url.to_owned(), cause: error.to_string() }),
    }
}
