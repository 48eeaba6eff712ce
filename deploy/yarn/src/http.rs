//! HTTP and HTTPS to Hadoop's web servers, authenticated by `user.name`, SPNEGO or a delegation token.
//!
//! Redirects are never followed, so credentials only go to the server that the caller names.

use std::{collections::HashMap, time::Duration};

use bytes::Bytes;
use http::{HeaderName, Method, StatusCode, header};
use parking_lot::Mutex;
use rustls::CertificateError;
use thalweg_hadoop::{rpc::Auth, user};
use thalweg_net::{
    error::root_cause,
    http::{Proxies, client_builder},
    tls,
};
use tokio::sync::OnceCell;
use url::{Origin, Url};

use crate::{error::Error, identity::Identity, site::Site};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may stay silent.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 256 << 20;
const TOKEN_HEADER: &str = "x-hadoop-delegation-token";

/// Sends requests as one user.
pub struct Http {
    identity: Identity,
    uses_https: bool,
    /// Built on first use, because a submission by RPC has no need to read CA certificates.
    client: OnceCell<reqwest::Client>,
    /// A server's cookie saves SPNEGO on later requests.
    cookies: Mutex<HashMap<Origin, String>>,
}

/// A response whose body has yet to be read.
pub struct Response {
    pub status: StatusCode,
    inner: reqwest::Response,
}

impl Http {
    pub fn new(site: &Site, identity: Identity) -> Self {
        Self { identity, uses_https: site.uses_https(), client: OnceCell::new(), cookies: Mutex::default() }
    }

    /// Sends a request, and again with a Kerberos ticket or the token if the server asks for a ticket.
    pub async fn send(&self, method: &Method, mut url: Url, json: &str) -> Result<Response, Error> {
        let Identity { user, auth, is_impersonated } = &self.identity;
        if *is_impersonated {
            url.query_pairs_mut().append_pair("user.name", &user::login_name()).append_pair("doAs", user);
        } else {
            url.query_pairs_mut().append_pair("user.name", user);
        }
        let cookie = self.cookies.lock().get(&url.origin()).map(|cookie| (header::COOKIE, cookie.clone()));
        let response = self.exchange(method, &url, json, cookie).await?;
        if !response.asks_for_ticket() {
            return Ok(response);
        }
        match auth {
            Auth::Simple { .. } => Err(Error::Invalid(format!(
                "`{}` requires Kerberos, but `hadoop.security.authentication` is not `kerberos`; check that \
                 `HADOOP_CONF_DIR` has this cluster's `core-site.xml`",
                url.authority()
            ))),
            Auth::Token(token) => {
                let credential = (HeaderName::from_static(TOKEN_HEADER), token.to_url_string());
                self.exchange(method, &url, json, Some(credential)).await
            }
            Auth::Kerberos { login, .. } => {
                let ticket = (header::AUTHORIZATION, login.negotiate(host(&url)).await?);
                self.note_login(self.exchange(method, &url, json, Some(ticket)).await?, &url).await
            }
        }
    }

    async fn note_login(&self, mut response: Response, url: &Url) -> Result<Response, Error> {
        if let Some(cookie) = response.login_cookie() {
            self.cookies.lock().insert(url.origin(), cookie.into());
        } else if matches!(response.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            let advice = if response.text().await?.contains("Clock skew") {
                "its clock differs too much from this host's, so synchronize the clocks".into()
            } else {
                format!("run `kinit` again, and check that its principal is `HTTP/{}`", host(url))
            };
            return Err(Error::Invalid(format!(
                "`{}` rejected the Kerberos ticket; {advice}",
                url.authority()
            )));
        }
        Ok(response)
    }

    async fn exchange(
        &self,
        method: &Method,
        url: &Url,
        json: &str,
        credential: Option<(HeaderName, String)>,
    ) -> Result<Response, Error> {
        let client = self.client.get_or_try_init(|| async { client(self.uses_https) }).await?;
        let mut request = client
            .request(method.clone(), url.clone())
            .header(header::ACCEPT, "application/json, text/plain;q=0.5")
            .header(header::CONTENT_TYPE, "application/json")
            // Required where the protection against cross-site requests is on.
            .header("x-xsrf-header", "thalweg")
            .body(json.to_owned());
        if let Some((name, value)) = credential {
            request = request.header(name, value);
        }
        let inner = request.send().await.map_err(|error| failure(url, &error))?;
        Ok(Response { status: inner.status(), inner })
    }
}

impl Response {
    pub fn header(&self, name: HeaderName) -> Option<&str> {
        self.inner.headers().get(name)?.to_str().ok()
    }

    /// Returns the next part of the body, or `None` at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        self.inner.chunk().await.map_err(|error| failure(self.inner.url(), &error))
    }

    pub async fn text(&mut self) -> Result<String, Error> {
        let mut body = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() > BODY_BYTES_MAX {
                return Err(unavailable(self.inner.url(), "its answer is too large"));
            }
        }
        Ok(String::from_utf8_lossy(&body).into())
    }

    fn asks_for_ticket(&self) -> bool {
        let mut challenges = self.inner.headers().get_all(header::WWW_AUTHENTICATE).iter();
        self.status == StatusCode::UNAUTHORIZED
            && challenges.any(|value| value.as_bytes().starts_with(b"Negotiate"))
    }

    fn login_cookie(&self) -> Option<&str> {
        let cookies = self.inner.headers().get_all(header::SET_COOKIE).iter();
        let mut cookies = cookies.filter_map(|cookie| cookie.to_str().ok()?.split(';').next());
        // A failed login sets an empty cookie.
        cookies.find(|cookie| cookie.starts_with("hadoop.auth=") && cookie.contains("u="))
    }
}

/// Returns the error for a server that cannot answer now.
pub fn unavailable(url: &Url, reason: impl ToString) -> Error {
    Error::Unavailable { server: url.authority().into(), reason: reason.to_string() }
}

fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_matches(['[', ']'])
}

fn failure(url: &Url, error: &reqwest::Error) -> Error {
    if error.is_timeout() {
        return unavailable(url, "it does not answer");
    }
    let root = root_cause(error);
    match root.downcast_ref() {
        Some(error) => Error::Invalid(format!(
            "cannot use HTTPS with `{}`: {}",
            url.authority(),
            explain_tls(error, host(url))
        )),
        None => unavailable(url, root),
    }
}

fn explain_tls(error: &rustls::Error, host: &str) -> String {
    let rustls::Error::InvalidCertificate(fault) = error else {
        return format!("{error}; check `yarn.http.policy` and the port in `yarn-site.xml`");
    };
    match fault {
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => format!(
            "its certificate has no subject alternative name, and a common name is not enough; ask the \
             administrator for a certificate with the subject alternative name `{host}`"
        ),
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => format!(
            "`{host}` is not among its certificate's subject alternative names; use the server's full name \
             in `yarn-site.xml`, or ask the administrator for a certificate with this name"
        ),
        CertificateError::ExpiredContext { .. } | CertificateError::NotValidYetContext { .. } => {
            "its certificate has expired or is not valid yet; check this host's clock, or ask the \
             administrator for a new certificate"
                .into()
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate has an unknown issuer; set `SSL_CERT_FILE` to a PEM file with the cluster's CA"
                .into()
        }
        _ => format!(
            "{error}; ask the administrator for an X.509 version 3 certificate that a CA has issued, with \
             the subject alternative name `{host}`"
        ),
    }
}

fn client(uses_https: bool) -> Result<reqwest::Client, Error> {
    client_builder(tls::trusting_system(uses_https), Proxies::None)
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        // A kept connection may have been closed by the server, and `thalweg logs` would keep one per node.
        .pool_max_idle_per_host(0)
        .build()
        .map_err(|error| Error::Invalid(format!("cannot set up the HTTP client: {error}")))
}
