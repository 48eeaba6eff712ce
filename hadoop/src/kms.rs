//! A client of Hadoop's Key Management Server, which decrypts the keys of files in encryption zones.
//!
//! A call uses the KMS token in the process's token file, or else its Kerberos login, or else its user name.

use std::{
    error::Error as _,
    fmt, io,
    time::{Duration, SystemTime},
};

use base64::{
    Engine as _,
    prelude::{BASE64_URL_SAFE, BASE64_URL_SAFE_NO_PAD},
};
use reqwest::{Method, StatusCode, Url, header::AUTHORIZATION};
use serde_json::{Value, json};
use thalweg_net::{
    http::{Proxies, client_builder},
    tls,
};

pub use crate::delegation::KMS_TOKEN_KIND as TOKEN_KIND;
use crate::{
    delegation::tokens_of_process,
    impersonation::ProxyUser,
    kerberos::Login,
    proto::hdfs::FileEncryptionInfoProto,
    rpc::{Error, Fault, RemoteException},
    token::Token,
    user,
};

const TIMEOUT: Duration = Duration::from_secs(15);

/// The servers of one KMS.
pub struct Kms {
    /// Such as `kms://https@a;b:9600/kms`. It is also the service of the tokens.
    uri: String,
    servers: Vec<Url>,
    is_secure: bool,
    http: reqwest::Client,
    /// The impersonated user, and the token service of the file system whose keys this KMS has.
    user: Option<(ProxyUser, String)>,
}

/// A request to the path `/v1/` and what follows it.
struct Request<'a> {
    method: Method,
    path: &'a [&'a str],
    query: &'a [(&'a str, &'a str)],
    body: Option<Value>,
    token: Option<Token>,
}

impl Kms {
    /// Creates the client for a value of `hadoop.security.key.provider.path`, without connecting.
    pub fn new(uri: &str, is_secure: bool) -> Result<Self, Error> {
        let unusable = |reason: String| Error::Authentication { address: uri.to_owned(), reason };
        let servers = servers(uri).ok_or_else(|| {
            unusable(
                "`hadoop.security.key.provider.path` must be like `kms://https@host:9600/kms`".to_owned(),
            )
        })?;
        let uses_https = servers.iter().any(|server| server.scheme() == "https");
        let http = client_builder(tls::trusting_system(uses_https), Proxies::None).timeout(TIMEOUT).build();
        Ok(Self {
            uri: uri.to_owned(),
            servers,
            is_secure,
            user: None,
            http: http.map_err(|it| unusable(it.to_string()))?,
        })
    }

    pub(crate) fn with_user(self, user: Option<ProxyUser>, file_system: &str) -> Self {
        Self { user: user.map(|user| (user, file_system.to_owned())), ..self }
    }

    /// Returns the service name of this KMS's tokens.
    pub fn token_service(&self) -> &str {
        &self.uri
    }

    /// Returns the key with which a file is encrypted.
    pub async fn decrypt(&self, file: &FileEncryptionInfoProto) -> Result<Vec<u8>, Error> {
        let (iv, material) = (BASE64_URL_SAFE.encode(&file.iv), BASE64_URL_SAFE.encode(&file.key));
        let request = Request {
            method: Method::POST,
            path: &["keyversion", &file.ez_key_version_name, "_eek"],
            query: &[("eek_op", "decrypt")],
            body: Some(json!({ "name": file.key_name, "iv": iv, "material": material })),
            token: self.token().await?,
        };
        let response = self.send(&request).await?;
        // Servers differ in the alphabet and the padding.
        let text = response["material"].as_str().map(|text| text.replace('+', "-").replace('/', "_"));
        let key =
            text.and_then(|text| BASE64_URL_SAFE_NO_PAD.decode(text.trim_end().trim_end_matches('=')).ok());
        key.ok_or_else(|| self.unexpected("the response has no key"))
    }

    /// Obtains a token that the principal `renewer` may renew.
    pub async fn delegation_token(&self, renewer: &str) -> Result<Token, Error> {
        let query = &[("op", "GETDELEGATIONTOKEN"), ("renewer", renewer)];
        let request = Request { method: Method::GET, path: &[""], query, body: None, token: None };
        let response = self.send(&request).await?;
        let token =
            response["Token"]["urlString"].as_str().and_then(|text| Token::from_url_string(text).ok());
        let token = token.ok_or_else(|| self.unexpected("the response has no token"))?;
        Ok(Token { service: self.uri.clone(), ..token })
    }

    /// Renews a token whose renewer is this process's principal, and returns when it expires next.
    pub async fn renew(&self, token: &Token) -> Result<SystemTime, Error> {
        let query = &[("op", "RENEWDELEGATIONTOKEN"), ("token", &token.to_url_string())];
        let request = Request { method: Method::PUT, path: &[""], query, body: None, token: None };
        let expiry_ms = self.send(&request).await?["long"].as_u64();
        let expiry_ms = expiry_ms.ok_or_else(|| self.unexpected("the response has no date"))?;
        Ok(SystemTime::UNIX_EPOCH + Duration::from_millis(expiry_ms))
    }

    async fn token(&self) -> Result<Option<Token>, Error> {
        match &self.user {
            None => Ok(self.token_of_process()),
            Some(_) if !self.is_secure => Ok(None),
            Some((user, file_system)) => {
                user.token(TOKEN_KIND, file_system).await.map_err(|fault| fault.at(&self.uri))
            }
        }
    }

    /// Clients before Hadoop 2.9 and 3.2 name a token after the address of one server.
    fn token_of_process(&self) -> Option<Token> {
        let tokens = tokens_of_process().ok()?.tokens.into_values().filter(|token| token.kind == TOKEN_KIND);
        let fitting =
            tokens.filter(|token| token.service == self.uri || !token.service.starts_with("kms://"));
        fitting.max_by_key(|token| token.service == self.uri)
    }

    /// Tries each server once, and at least twice in all: a KMS takes some SPNEGO tokens for replays.
    async fn send(&self, request: &Request<'_>) -> Result<Value, Error> {
        let first = rand::random_range(0..self.servers.len());
        let mut outcome = self.send_to(&self.servers[first], request).await;
        for server in self.servers.iter().cycle().skip(first + 1).take((self.servers.len() - 1).max(1)) {
            match outcome {
                Ok(_) => break,
                // A refusal says more than that another server is down.
                Err(error) => {
                    let keep = |next: Error| if next.is_transient() { error } else { next };
                    outcome = self.send_to(server, request).await.map_err(keep);
                }
            }
        }
        outcome
    }

    async fn send_to(&self, server: &Url, request: &Request<'_>) -> Result<Value, Error> {
        let refused = |reason: String| Error::Authentication { address: self.uri.clone(), reason };
        let mut url = server.clone();
        url.path_segments_mut()
            .expect("an HTTP URL has a path")
            .pop_if_empty()
            .push("v1")
            .extend(request.path);
        url.query_pairs_mut().extend_pairs(request.query);
        let header = match &request.token {
            Some(token) => Some(("x-hadoop-delegation-token", token.to_url_string())),
            None if self.is_secure => {
                let proof = Login::of_process().negotiate(server.host_str().unwrap_or_default()).await;
                Some((AUTHORIZATION.as_str(), proof.map_err(|error| Fault::from(error).at(&self.uri))?))
            }
            None => None,
        };
        if request.token.is_none() {
            // A KMS may run without Kerberos beside an HDFS with Kerberos.
            url.query_pairs_mut().append_pair("user.name", &user::name());
            let proxy = match &self.user {
                Some((user, _)) => Some(user.name.clone()),
                None => user::proxy().filter(|_| self.is_secure),
            };
            url.query_pairs_mut().extend_pairs(proxy.map(|name| ("doAs", name)));
        }
        let mut builder = self.http.request(request.method.clone(), url);
        if let Some((name, value)) = header {
            builder = builder.header(name, value);
        }
        if let Some(body) = &request.body {
            builder = builder.json(body);
        }
        let response = builder.send().await.map_err(|error| self.unreachable(error))?;
        let status = response.status();
        let body = response.bytes().await.map_err(|error| self.unreachable(error))?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let exception = &body["RemoteException"];
        match (exception["javaClassName"].as_str(), status) {
            _ if status.is_success() => Ok(body),
            (Some(class), _) => {
                let message =
                    format!("the KMS `{}`: {}", self.uri, exception["message"].as_str().unwrap_or(class));
                Err(Error::Remote(RemoteException::new(class, &message)))
            }
            (None, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => Err(refused(format!(
                "the KMS answered {status}; run `kinit`, or submit with `security.kerberos.login.keytab` if a \
                 token has expired"
            ))),
            (None, _) if status.is_server_error() => Err(Error::Unreachable {
                address: self.uri.clone(),
                source: io::Error::new(io::ErrorKind::ConnectionAborted, status.to_string()),
            }),
            (None, _) => Err(self.unexpected(&status.to_string())),
        }
    }

    /// Leaves out the URL, which may hold a token.
    fn unreachable(&self, error: reqwest::Error) -> Error {
        let causes = std::iter::successors(error.source(), |cause| (*cause).source());
        let reason = causes.last().map_or_else(|| "no answer in time".to_owned(), ToString::to_string);
        let address = self.uri.clone();
        if reason.contains("certificate") {
            let reason = format!("{reason}; set `SSL_CERT_FILE` to a PEM file with the cluster's CA");
            return Error::Authentication { address, reason };
        }
        Error::Unreachable { address, source: io::Error::new(io::ErrorKind::ConnectionRefused, reason) }
    }

    fn unexpected(&self, reason: &str) -> Error {
        let reason = format!("{reason}; check `hadoop.security.key.provider.path`");
        Error::Authentication { address: self.uri.clone(), reason }
    }
}

impl fmt::Debug for Kms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Kms").field(&self.uri).finish()
    }
}

fn servers(uri: &str) -> Option<Vec<Url>> {
    let (scheme, rest) = uri.strip_prefix("kms://")?.split_once('@')?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (hosts, port) = authority.split_at(authority.rfind(':').unwrap_or(authority.len()));
    let server = |host: &str| Url::parse(&format!("{scheme}://{}{port}{path}", host.trim())).ok();
    hosts.split(';').map(server).collect::<Option<_>>().filter(|_| matches!(scheme, "http" | "https"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_hosts_of_a_provider_share_its_scheme_and_port() {
        let found = servers("kms://https@a;b:9600/kms").unwrap();
        assert_eq!(
            Vec::from_iter(found.iter().map(Url::as_str)),
            ["https://a:9600/kms", "https://b:9600/kms"]
        );
        assert_eq!(
            ["jceks://file/keys", "kms://a:9600/kms", "kms://ftp@a/kms"].map(servers),
            [None, None, None]
        );
    }
}
