//! Calls to the API server, within one namespace. Each has a deadline, and fails with an error for users.
//!
//! Objects are sent as JSON and not as typed structs, so that a pod template keeps the fields that are newer
//! than this program, and the server can reject misspelled ones.

use std::{fmt, time::Duration};

use futures::{Stream, StreamExt as _};
use k8s_openapi::{NamespaceResourceScope, api::core::v1::Pod};
use kube::{
    Api, Client, Resource,
    api::{DeleteParams, ListParams, Patch, PatchParams},
    client::UpgradeConnectionError,
    core::Status,
    runtime::watcher,
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use thalweg_deploy::hosted::Tunnel;
use thalweg_graph::Options;

use crate::{
    error::Error,
    kubeconfig::{self, ClientLocation},
};

/// Admission webhooks may take 10 s each by default.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// A watch is renewed this often, which is how a server that vanished without a word is noticed.
const WATCH_SECONDS: u32 = 30;

/// A kind of object that lives in a namespace.
pub trait Object:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()>
    + Clone
    + DeserializeOwned
    + fmt::Debug
    + Send
    + 'static
{
}

impl<K> Object for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + fmt::Debug
        + Send
        + 'static
{
}

/// A client of one namespace.
#[derive(Clone)]
pub struct ApiServer {
    pub client: Client,
    pub location: ClientLocation,
    url: String,
}

impl ApiServer {
    /// Loads the credentials. It sends nothing yet.
    pub async fn from_options(options: &Options) -> Result<Self, Error> {
        let (config, location) = kubeconfig::load(options).await?;
        let url = config.cluster_url.to_string().trim_end_matches('/').to_owned();
        match Client::try_from(config) {
            Ok(client) => Ok(Self { client, location, url }),
            Err(error) => Err(Error::Login { server: url, cause: error.to_string() }),
        }
    }

    pub fn namespace(&self) -> &str {
        self.client.default_namespace()
    }

    pub async fn create<K: Object>(&self, object: Value) -> Result<K, Error> {
        self.post(object, "").await
    }

    /// Fails as [`create`](Self::create) would, but creates nothing.
    pub async fn rehearse<K: Object>(&self, object: Value) -> Result<K, Error> {
        self.post(object, "&dryRun=All").await
    }

    async fn post<K: Object>(&self, mut object: Value, query: &str) -> Result<K, Error> {
        (object["apiVersion"], object["kind"]) = (K::api_version(&()).into(), K::kind(&()).into());
        let action = self.action::<K>("create", object["metadata"]["name"].as_str().unwrap_or_default());
        let path = format!("{}?fieldValidation=Strict{query}", K::url_path(&(), Some(self.namespace())));
        let request = http::Request::post(path).header(http::header::CONTENT_TYPE, "application/json");
        let request = request.body(object.to_string().into_bytes()).map_err(kube::Error::HttpError);
        self.call(&action, async { self.client.request(request?).await }).await
    }

    pub async fn get<K: Object>(&self, name: &str) -> Result<Option<K>, Error> {
        self.call(&self.action::<K>("read", name), self.api().get_opt(name)).await
    }

    pub async fn list<K: Object>(&self, selection: ListParams) -> Result<Vec<K>, Error> {
        Ok(self.call(&self.listing::<K>(), self.api().list(&selection)).await?.items)
    }

    pub async fn labelled<K: Object>(&self, selector: &str) -> Result<Vec<K>, Error> {
        self.list(ListParams::default().labels(selector)).await
    }

    /// Applies a JSON merge patch.
    pub async fn patch<K: Object>(&self, name: &str, patch: Value) -> Result<K, Error> {
        let (params, patch) = (PatchParams::default(), Patch::Merge(patch));
        self.call(&self.action::<K>("change", name), self.api().patch(name, &params, &patch)).await
    }

    /// Succeeds if the object does not exist.
    pub async fn delete<K: Object>(&self, name: &str, params: DeleteParams) -> Result<(), Error> {
        match self.call(&self.action::<K>("delete", name), self.api::<K>().delete(name, &params)).await {
            Ok(_) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Lists objects, and then follows their changes.
    pub fn watch<K: Object>(
        &self,
        selector: &str,
    ) -> impl Stream<Item = Result<watcher::Event<K>, Error>> + Send + use<K> {
        let (action, url) = (self.listing::<K>(), self.url.clone());
        let config = watcher::Config::default().labels(selector).timeout(WATCH_SECONDS);
        watcher(self.api(), config).map(move |event| {
            event.map_err(|error| match error {
                watcher::Error::InitialListFailed(error)
                | watcher::Error::WatchStartFailed(error)
                | watcher::Error::WatchFailed(error) => Error::of_call(&action, &url, &error),
                error => Error::Unavailable {
                    action: action.clone(),
                    server: url.clone(),
                    cause: error.to_string(),
                },
            })
        })
    }

    /// Opens a connection to a pod's port through the API server. If nothing listens there, it ends at once.
    pub async fn forward(&self, pod: &str, port: u16) -> Result<Box<dyn Tunnel>, Error> {
        let forward = async {
            self.api::<Pod>().portforward(pod, &[port]).await.map_err(|error| match error {
                // The client drops the body of a refused upgrade.
                kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(code)) => {
                    let message = match code {
                        http::StatusCode::FORBIDDEN => "User role cannot use `pods/portforward`".to_owned(),
                        code => format!("the answer is {code}"),
                    };
                    kube::Error::Api(Status::failure(&message, "").with_code(code.as_u16()).boxed())
                }
                error => error,
            })
        };
        let mut forwarder = self.call(&self.action::<Pod>("forward a port to", pod), forward).await?;
        Ok(Box::new(forwarder.take_stream(port).expect("this port was asked for")))
    }

    fn api<K: Object>(&self) -> Api<K> {
        Api::default_namespaced(self.client.clone())
    }

    fn action<K: Object>(&self, verb: &str, name: &str) -> String {
        format!("{verb} {} `{}/{name}`", K::kind(&()), self.namespace())
    }

    fn listing<K: Object>(&self) -> String {
        format!("list the {} of namespace `{}`", K::plural(&()), self.namespace())
    }

    async fn call<T>(&self, action: &str, call: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
        match tokio::time::timeout(CALL_TIMEOUT, call).await {
            Ok(result) => result.map_err(|error| Error::of_call(action, &self.url, &error)),
            Err(_) => Err(Error::Unavailable {
                action: action.to_owned(),
                server: self.url.clone(),
                cause: format!("no answer within {CALL_TIMEOUT:?}"),
            }),
        }
    }
}

impl fmt::Debug for ApiServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ApiServer").field(&self.url).field(&self.namespace()).finish()
    }
}
