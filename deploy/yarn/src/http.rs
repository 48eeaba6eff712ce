//! HTTP and HTTPS to Hadoop's web servers, authenticated by `user.name` or SPNEGO.
//!
//! Redirects are never followed, so credentials only go to the server that the caller names.

use std::{collections::HashMap, env, io, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject as _};
use thalweg_hadoop::kerberos::Login;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;
use url::{Origin, Position, Url};

use crate::{error::Error, site::Site};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a server may stay silent.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 256 << 20;
/// Where Debian, Red Hat, SUSE and Alpine keep their trusted certificates.
const CA_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Sends requests as one user.
pub struct Http {
    user: String,
    login: Option<Login>,
    tls: Option<TlsConnector>,
    /// A server's cookie saves SPNEGO on later requests.
    cookies: Mutex<HashMap<Origin, String>>,
}

/// A response whose body has yet to be read.
pub struct Response {
    pub status: StatusCode,
    headers: HeaderMap,
    body: Incoming,
    url: Url,
}

impl Http {
    pub fn new(site: &Site, user: String, login: Option<Login>) -> Result<Self, Error> {
        let tls = site.uses_https().then(tls_connector).transpose()?;
        Ok(Self { user, login, tls, cookies: Mutex::default() })
    }

    /// Sends a request, and again with a Kerberos ticket if the server asks for one.
    pub async fn send(&self, method: &Method, mut url: Url, json: &str) -> Result<Response, Error> {
        url.query_pairs_mut().append_pair("user.name", &self.user);
        let cookie = self.cookies.lock().get(&url.origin()).map(|cookie| (header::COOKIE, cookie.clone()));
        let response = self.exchange(method, &url, json, cookie).await?;
        if !response.asks_for_ticket() {
            return Ok(response);
        }
        let server = url.authority();
        let Some(login) = &self.login else {
            return Err(Error::Invalid(format!(
                "`{server}` requires Kerberos, but `hadoop.security.authentication` is not `kerberos`; \
                 check that `HADOOP_CONF_DIR` has this cluster's `core-site.xml`"
            )));
        };
        let ticket = (header::AUTHORIZATION, login.negotiate(host(&url)).await?);
        let mut response = self.exchange(method, &url, json, Some(ticket)).await?;
        if let Some(cookie) = response.login_cookie() {
            self.cookies.lock().insert(url.origin(), cookie.into());
        } else if matches!(response.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            let advice = if response.text().await?.contains("Clock skew") {
                "its clock differs too much from this host's, so synchronize the clocks".into()
            } else {
                format!("run `kinit` again, and check that its principal is `HTTP/{}`", host(&url))
            };
            return Err(Error::Invalid(format!("`{server}` rejected the Kerberos ticket; {advice}")));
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
        let mut request = Request::builder()
            .method(method)
            .uri(&url[Position::BeforePath..])
            .header(header::HOST, url.authority())
            .header(header::ACCEPT, "application/json, text/plain;q=0.5")
            .header(header::CONTENT_TYPE, "application/json")
            // Required where the protection against cross-site requests is on.
            .header("x-xsrf-header", "thalweg");
        if let Some((name, value)) = credential {
            request = request.header(name, value);
        }
        let request = request.body(Full::from(json.to_owned())).map_err(|error| unavailable(url, error))?;
        let answer = timeout(READ_TIMEOUT, self.round_trip(url, request)).await;
        let (head, body) = answer.map_err(|_| unavailable(url, "it does not answer"))??.into_parts();
        Ok(Response { status: head.status, headers: head.headers, body, url: url.clone() })
    }

    async fn round_trip(
        &self,
        url: &Url,
        request: Request<Full<Bytes>>,
    ) -> Result<http::Response<Incoming>, Error> {
        let stream = connect(url).await.map_err(|error| unavailable(url, error))?;
        let stream = match &self.tls {
            None => Either::Left(stream),
            Some(tls) => {
                let name =
                    ServerName::try_from(host(url).to_owned()).map_err(|error| unavailable(url, error))?;
                Either::Right(tls.connect(name, stream).await.map_err(|error| tls_failure(url, error))?)
            }
        };
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.map_err(|error| unavailable(url, error))?;
        // The task ends when the response is read or dropped.
        tokio::spawn(connection);
        sender.send_request(request).await.map_err(|error| unavailable(url, error))
    }
}

impl Response {
    pub fn header(&self, name: HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the next part of the body, or `None` at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let frame = timeout(READ_TIMEOUT, self.body.frame()).await;
        let frame = frame.map_err(|_| unavailable(&self.url, "it stopped answering"))?;
        let frame = frame.transpose().map_err(|error| unavailable(&self.url, error))?;
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }

    pub async fn text(&mut self) -> Result<String, Error> {
        let mut body = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            body.extend_from_slice(&chunk);
            if body.len() > BODY_BYTES_MAX {
                return Err(unavailable(&self.url, "its answer is too large"));
            }
        }
        Ok(String::from_utf8_lossy(&body).into())
    }

    fn asks_for_ticket(&self) -> bool {
        let mut challenges = self.headers.get_all(header::WWW_AUTHENTICATE).iter();
        self.status == StatusCode::UNAUTHORIZED
            && challenges.any(|value| value.as_bytes().starts_with(b"Negotiate"))
    }

    fn login_cookie(&self) -> Option<&str> {
        let cookies = self.headers.get_all(header::SET_COOKIE).iter();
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

async fn connect(url: &Url) -> io::Result<TcpStream> {
    let address = (host(url), url.port_or_known_default().unwrap_or_default());
    let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn tls_failure(url: &Url, error: io::Error) -> Error {
    let advice = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(_)) => {
            "check the host name, and set `SSL_CERT_FILE` to a PEM file with the cluster's CA"
        }
        Some(_) => "check `yarn.http.policy` and the port in `yarn-site.xml`",
        None => return unavailable(url, error),
    };
    Error::Invalid(format!("cannot use HTTPS with `{}`: {error}; {advice}", url.authority()))
}

fn tls_connector() -> Result<TlsConnector, Error> {
    let system = || CA_BUNDLES.into_iter().map(PathBuf::from).find(|path| path.exists());
    let path = env::var_os("SSL_CERT_FILE").map(PathBuf::from).or_else(system);
    let mut roots = rustls::RootCertStore::empty();
    if let Some(path) = path {
        let pem = std::fs::read(&path).map_err(Error::file("read CA certificates from", &path))?;
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
    }
    if roots.is_empty() {
        return Err(Error::Invalid(
            "found no CA certificates for HTTPS; set `SSL_CERT_FILE` to a PEM file with the cluster's CA"
                .into(),
        ));
    }
    let config = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}
