//! The lasting catalogs of a cluster, as a remote shell reads and changes them over REST.

use std::{collections::BTreeMap, fmt, sync::Arc};

use async_trait::async_trait;
use http::Method;
use serde::Deserialize;
use serde_json::json;
use thalweg_adapters::{catalog::refuse_options, job_id};
use thalweg_graph::{
    SqlError,
    catalog::{Change, Contents, LASTING, Object},
    sql_error::SqlErrorCode,
};
use thalweg_sql::catalog::{CatalogStore, CatalogStores};
use tokio::sync::Mutex;

use super::rest::{Refusal, Rest};

/// The catalogs behind a REST client.
#[derive(Clone)]
pub struct RemoteCatalogs(Rest);

impl RemoteCatalogs {
    /// Returns `None` if the cluster serves no catalogs, as one of an earlier release.
    pub async fn of(rest: &Rest) -> Option<Arc<dyn CatalogStores>> {
        let listed = rest.ask(Method::GET, "/catalogs", None).await;
        listed.inspect_err(|error| tracing::debug!(%error, "the cluster has no lasting catalog")).ok()?;
        Some(Arc::new(Self(rest.clone())))
    }

    fn named(&self, name: &str) -> Arc<dyn CatalogStore> {
        Arc::new(RemoteCatalog { cluster: self.clone(), name: name.to_owned(), known: Mutex::default() })
    }
}

impl fmt::Debug for RemoteCatalogs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RemoteCatalogs").field(&self.0.job_managers()).finish()
    }
}

impl CatalogStores for RemoteCatalogs {
    fn built_in(&self) -> Option<Arc<dyn CatalogStore>> {
        Some(self.named(LASTING))
    }

    fn open(
        &self,
        name: &str,
        options: &BTreeMap<String, String>,
    ) -> Result<Arc<dyn CatalogStore>, SqlError> {
        refuse_options(options).map(|()| self.named(name))
    }
}

#[derive(Debug)]
struct RemoteCatalog {
    cluster: RemoteCatalogs,
    name: String,
    /// The version that was read last. It is downloaded only once.
    known: Mutex<Arc<Contents>>,
}

/// The response of `GET /catalogs/{catalog}`.
#[derive(Deserialize)]
struct Update {
    version: u64,
    /// `None` if the known version is the newest.
    objects: Option<Vec<Arc<Object>>>,
}

impl RemoteCatalog {
    fn failure(&self, verb: &str, error: anyhow::Error) -> SqlError {
        error.downcast().unwrap_or_else(|error| {
            SqlError::new(SqlErrorCode::Io, format!("cannot {verb} catalog `{}`: {error:#}", self.name))
        })
    }
}

fn is_outdated(refusal: &Refusal) -> bool {
    refusal.code.as_deref() == Some("catalog-outdated")
}

#[async_trait]
impl CatalogStore for RemoteCatalog {
    async fn read(&self) -> Result<Arc<Contents>, SqlError> {
        let mut known = self.known.lock().await;
        let path = format!("/catalogs/{}?known={}", self.name, known.version);
        let response = self.cluster.0.ask(Method::GET, &path, None).await;
        let update = response.and_then(|body| Ok(serde_json::from_value(body)?));
        let Update { version, objects } = update.map_err(|error| self.failure("read", error))?;
        if let Some(objects) = objects {
            *known = Arc::new(Contents { version, objects });
        }
        Ok(Arc::clone(&known))
    }

    async fn commit(&self, change: Change) -> Result<bool, SqlError> {
        if change.edits.is_empty() {
            return Ok(true);
        }
        // The request is sent again if its response is lost, and must not then meet its own change.
        let mut body = json!(change);
        body["idempotencyKey"] = json!(job_id::random().to_string());
        match self.cluster.0.ask(Method::PATCH, &format!("/catalogs/{}", self.name), Some(&body)).await {
            Ok(_) => Ok(true),
            Err(error) if error.downcast_ref().is_some_and(is_outdated) => Ok(false),
            Err(error) => Err(self.failure("change", error)),
        }
    }
}
