//! A session with a REST catalog: its configuration, its token, and retries of the requests that only read.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header::CONTENT_TYPE};
use reqwest::Request;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::TableOptions,
    outage,
};
use thalweg_net::Backoff;
use tokio::sync::OnceCell;
use url::{Url, form_urlencoded::byte_serialize};

use super::{
    auth::{Auth, check_hosts},
    error::RestError,
    transport::{ResponseBody, Transport, parse_url},
};
use crate::options::{CONNECTION_OPTIONS, CONNECTOR, HEADER_PREFIX};

const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_DELAY: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(2);
const CLIENTS_MAX: usize = 16;
const HEADERS_MAX: usize = 64;
/// The protocol's default between the levels of a namespace. No name has this control character.
pub const SEPARATOR: &str = "%1F";

type ConnectionOptions = Vec<Option<String>>;

/// The process's clients, so that a scan or a commit does not fetch a token and the configuration anew.
static CLIENTS: Mutex<BTreeMap<ConnectionOptions, Arc<Client>>> = Mutex::new(BTreeMap::new());

/// Sends authenticated requests to one catalog. A process shares it among all tables of that catalog.
pub struct Client {
    catalog: Url,
    warehouse: Option<String>,
    prefix: Option<String>,
    headers: HeaderMap,
    transport: Transport,
    auth: Auth,
    paths: OnceCell<PathSettings>,
}

/// How the server wants the paths of its resources.
struct PathSettings {
    /// The segments after `v1`, each with its slash.
    prefix: String,
    /// What stands between the levels of a namespace, escaped.
    separator: String,
}

#[derive(Deserialize)]
struct ConfigResponse {
    #[serde(default)]
    defaults: Value,
    #[serde(default)]
    overrides: Value,
}

impl Client {
    /// Returns the client for these options, without connecting.
    pub fn shared(env: &Environment, given: TableOptions<'_>) -> Result<Arc<Self>> {
        check_hosts(env, given)?;
        let user = env.file_systems.user().map(|user| user.name.clone());
        let mut key: ConnectionOptions =
            CONNECTION_OPTIONS.iter().map(|option| given.get(option.name).cloned()).chain([user]).collect();
        for (name, value) in given.iter().filter(|(name, _)| name.starts_with(HEADER_PREFIX)) {
            key.extend([Some(name.clone()), Some(value.clone())]);
        }
        let mut clients = CLIENTS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = clients.get(&key) {
            return Ok(Arc::clone(client));
        }
        if clients.len() >= CLIENTS_MAX {
            clients.clear();
        }
        let client = Arc::new(Self::new(env, given)?);
        clients.insert(key, Arc::clone(&client));
        Ok(client)
    }

    fn new(env: &Environment, given: TableOptions<'_>) -> Result<Self> {
        let catalog = parse_url("uri", given.required(CONNECTOR, "uri")?)?;
        let auth = Auth::new(env, given, catalog.as_str().trim_end_matches('/'))?;
        let transport = match &auth {
            Auth::OAuth(oauth) => Transport::new(&[&catalog, &oauth.server])?,
            _ => Transport::new(&[&catalog])?,
        };
        let warehouse = given.text("warehouse").map(str::to_owned);
        let prefix = given.text("prefix").map(str::to_owned);
        Ok(Self {
            catalog,
            warehouse,
            prefix,
            headers: headers(given)?,
            transport,
            auth,
            paths: OnceCell::new(),
        })
    }

    /// Returns the URL of a resource, whose path is escaped already. The first call asks the server for its
    /// configuration.
    pub async fn url(&self, resource: &str) -> Result<Url> {
        let PathSettings { prefix, separator } = self.paths.get_or_try_init(|| self.fetch_paths()).await?;
        Ok(self.below_root(&format!("{prefix}{}", resource.replace(SEPARATOR, separator))))
    }

    async fn fetch_paths(&self) -> Result<PathSettings> {
        let mut url = self.below_root("config");
        url.set_query(self.warehouse.as_ref().map(|name| format!("warehouse={}", escaped(name))).as_deref());
        let ConfigResponse { defaults, overrides } = self.get(url).await?;
        let setting =
            |name: &str| overrides[name].as_str().or(defaults[name].as_str()).filter(|text| !text.is_empty());
        let given_prefix =
            self.prefix.as_deref().filter(|text| !text.is_empty() && overrides["prefix"].is_null());
        Ok(PathSettings {
            prefix: given_prefix
                .or(setting("prefix"))
                .map(|prefix| format!("{}/", prefix.trim_matches('/')))
                .unwrap_or_default(),
            separator: setting("namespace-separator").unwrap_or(SEPARATOR).to_owned(),
        })
    }

    fn below_root(&self, path: &str) -> Url {
        let mut url = self.catalog.clone();
        url.set_path(&format!("{}/v1/{path}", self.catalog.path().trim_end_matches('/')));
        url
    }

    /// Reads a resource, and waits for a server that is down or busy.
    pub async fn get<T: DeserializeOwned>(&self, url: Url) -> Result<T, RestError> {
        let mut backoff = Backoff::new(FIRST_DELAY, DELAY_MAX).with_timeout(RETRY_TIMEOUT);
        loop {
            match self.send(Method::GET, &url, None).await {
                Err(error) if error.is_transient() && backoff.has_time() => {
                    outage::warn(
                        format!("the Iceberg catalog at `{}`", self.catalog),
                        &error,
                        backoff.time_left(),
                    );
                }
                answer => return answer?.parse(),
            }
            backoff.wait().await;
        }
    }

    /// Sends a request. Repeats it only if the server has rejected its token.
    pub async fn send(
        &self,
        method: Method,
        url: &Url,
        body: Option<&Value>,
    ) -> Result<ResponseBody, RestError> {
        // Iceberg uses 419 for an expired token.
        let is_expired = |status: StatusCode| matches!(status.as_u16(), 401 | 419);
        let answer = self.send_once(method.clone(), url, body).await;
        if matches!(answer, Err(RestError::Refused { status, .. }) if is_expired(status))
            && self.auth.discard().await
        {
            return self.send_once(method, url, body).await;
        }
        answer
    }

    async fn send_once(
        &self,
        method: Method,
        url: &Url,
        body: Option<&Value>,
    ) -> Result<ResponseBody, RestError> {
        let mut request = Request::new(method, url.clone());
        request.headers_mut().clone_from(&self.headers);
        if let Some(body) = body {
            request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
            *request.body_mut() = Some(body.to_string().into());
        }
        self.auth.authorize(&self.transport, &mut request).await?;
        self.transport.send(request).await
    }
}

/// Parses the options `header.*`.
fn headers(given: TableOptions<'_>) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (option, value) in given.iter() {
        let Some(name) = option.strip_prefix(HEADER_PREFIX) else { continue };
        let refusal = |why: &str| Error::InvalidOption(format!("option `{}` {why}", option.escape_debug()));
        let name = HeaderName::try_from(name).map_err(|_| refusal("names no valid HTTP header"))?;
        // These would change which request the server sees, perhaps under the cluster's signature.
        if matches!(name.as_str(), "host" | "content-length" | "transfer-encoding")
            || name.as_str().starts_with("x-amz-")
        {
            return Err(refusal("names a header that cannot be set; remove it"));
        }
        let mut value =
            HeaderValue::try_from(value.as_str()).map_err(|_| refusal("has a control character"))?;
        value.set_sensitive(true);
        if headers.len() == HEADERS_MAX {
            return Err(refusal(&format!("exceeds the limit of {HEADERS_MAX} headers")));
        }
        headers.insert(name, value);
    }
    Ok(headers)
}

/// Escapes text for a path or a query. Servers differ on whether `+` is a space, so it is never used.
pub fn escaped(text: &str) -> String {
    byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_cannot_change_the_request() {
        let parse = |name: &str, value: &str| {
            headers(TableOptions(&BTreeMap::from([(name.to_owned(), value.to_owned())])))
        };
        assert_eq!(parse("header.Polaris-Realm", "a").unwrap()["polaris-realm"], "a");
        for (name, value) in [("header.Host", "a"), ("header.a b", "c"), ("header.a", "b\r\nc: d")] {
            assert!(parse(name, value).is_err(), "{name}");
        }
    }
}
