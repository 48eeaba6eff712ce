//! Authenticates requests: with a password, a bearer token, OAuth's client credentials or AWS's signature.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::{
    HeaderValue, Method,
    header::{AUTHORIZATION, CONTENT_TYPE},
};
use object_store::{
    aws::{AwsAuthorizer, AwsCredential},
    client::HttpRequestBody,
};
use reqwest::{Body, Request};
use serde::Deserialize;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    hosts::Credentials,
    options::TableOptions,
};
use thalweg_object_stores::AwsCredentials;
use tokio::{sync::Mutex, time::Instant};
use url::{Url, form_urlencoded::Serializer};

use super::{
    error::RestError,
    transport::{Transport, parse_url},
};
use crate::options::CONNECTOR;

/// A token is renewed after half of its lifetime, and at the latest after this time.
const TOKEN_AGE_MAX: Duration = Duration::from_secs(3600);

/// How requests are authenticated.
pub enum Auth {
    None,
    Token(HeaderValue),
    OAuth(OAuth),
    SigV4(SigV4),
}

/// The client credentials flow, with its current token.
pub struct OAuth {
    pub server: Url,
    form: String,
    /// The header, and when to renew it.
    token: Mutex<Option<(HeaderValue, Instant)>>,
}

/// AWS's Signature Version 4.
pub struct SigV4 {
    service: String,
    region: String,
    credentials: AwsCredentials,
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    expires_in: Option<u64>,
}

impl Auth {
    /// Chooses the method by the options. `catalog` is the catalog's URL, without a final slash.
    pub fn new(env: &Environment, given: TableOptions<'_>, catalog: &str) -> Result<Self> {
        if has_type(given, "none") {
            return Ok(Self::None);
        }
        if has_type(given, "basic") {
            let user = given.required(CONNECTOR, "rest.auth.basic.username")?;
            let password = given.required(CONNECTOR, "rest.auth.basic.password")?;
            return authorization("Basic", &BASE64_STANDARD.encode(format!("{user}:{password}")))
                .map(Self::Token);
        }
        match (is_signed(given), given.text("credential"), given.text("token")) {
            (false, None, None) => Ok(Self::None),
            (false, None, Some(token)) => authorization("Bearer", token).map(Self::Token),
            (false, Some(credential), None) => OAuth::new(given, credential, catalog).map(Self::OAuth),
            (true, None, None) => SigV4::new(env, given, catalog).map(Self::SigV4),
            _ => Err(Error::InvalidOption(
                "set only one of `credential`, `token` and `rest.sigv4-enabled`".to_owned(),
            )),
        }
    }

    /// Adds the headers to a request. May first fetch a token or AWS credentials.
    pub async fn authorize(&self, transport: &Transport, request: &mut Request) -> Result<(), RestError> {
        match self {
            Self::None => {}
            Self::Token(header) => _ = request.headers_mut().insert(AUTHORIZATION, header.clone()),
            Self::OAuth(oauth) => {
                _ = request.headers_mut().insert(AUTHORIZATION, oauth.header(transport).await?)
            }
            Self::SigV4(signer) => signer.sign(request).await.map_err(RestError::Credentials)?,
        }
        Ok(())
    }

    /// Forgets a token that the catalog has rejected. Returns whether there may be a new one.
    pub async fn discard(&self) -> bool {
        let Self::OAuth(oauth) = self else { return false };
        oauth.token.lock().await.take().is_some()
    }
}

/// Checks the catalog and its token server against the host allowlist.
pub fn check_hosts(env: &Environment, given: TableOptions<'_>) -> Result<()> {
    let hosts = env.file_systems.hosts();
    if let Some(server) = given.text("oauth2-server-uri").filter(|_| given.contains_key("credential")) {
        hosts.check_url(&parse_url("oauth2-server-uri", server)?, Credentials::Script)?;
    }
    let uses_process_keys = is_signed(given) && !given.contains_key("rest.access-key-id");
    let credentials = if uses_process_keys { Credentials::Cluster } else { Credentials::Script };
    hosts.check_url(&parse_url("uri", given.required(CONNECTOR, "uri")?)?, credentials)
}

fn has_type(given: TableOptions<'_>, name: &str) -> bool {
    given.text("rest.auth.type").is_some_and(|own| own.eq_ignore_ascii_case(name))
}

fn is_signed(given: TableOptions<'_>) -> bool {
    given.is_set("rest.sigv4-enabled") || has_type(given, "sigv4")
}

impl OAuth {
    fn new(given: TableOptions<'_>, credential: &str, catalog: &str) -> Result<Self> {
        let default_server = format!("{catalog}/v1/oauth/tokens");
        let server =
            parse_url("oauth2-server-uri", given.text("oauth2-server-uri").unwrap_or(&default_server))?;
        let mut form = Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        form.append_pair("scope", given.text("scope").unwrap_or("catalog"));
        match credential.split_once(':') {
            Some((id, secret)) => form.append_pair("client_id", id).append_pair("client_secret", secret),
            None => form.append_pair("client_secret", credential),
        };
        Ok(Self { server, form: form.finish(), token: Mutex::new(None) })
    }

    async fn header(&self, transport: &Transport) -> Result<HeaderValue, RestError> {
        let mut token = self.token.lock().await;
        if let Some((header, _)) = token.as_ref().filter(|(_, renewal)| Instant::now() < *renewal) {
            return Ok(header.clone());
        }
        let mut request = Request::new(Method::POST, self.server.clone());
        request
            .headers_mut()
            .insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        *request.body_mut() = Some(self.form.clone().into());
        let grant: TokenResponse = match transport.send(request).await {
            Ok(answer) => answer.parse()?,
            Err(error) if error.is_transient() => return Err(error),
            // The caller must not take this server's "not found" for the catalog's.
            Err(error) => return Err(RestError::Credentials(error.into())),
        };
        let header = authorization("Bearer", &grant.access_token).map_err(RestError::Credentials)?;
        let age_max = grant.expires_in.map_or(TOKEN_AGE_MAX, |seconds| Duration::from_secs(seconds) / 2);
        *token = Some((header.clone(), Instant::now() + age_max.min(TOKEN_AGE_MAX)));
        Ok(header)
    }
}

fn authorization(scheme: &str, token: &str) -> Result<HeaderValue> {
    let mut header = HeaderValue::try_from(format!("{scheme} {token}"))
        .map_err(|_| Error::InvalidOption("the catalog's token has a control character".to_owned()))?;
    header.set_sensitive(true);
    Ok(header)
}

impl SigV4 {
    fn new(env: &Environment, given: TableOptions<'_>, catalog: &str) -> Result<Self> {
        let region = given.required(CONNECTOR, "rest.signing-region")?;
        let service = given.text("rest.signing-name").unwrap_or("execute-api");
        let is_word =
            |text: &str| text.chars().all(|character| matches!(character, 'a'..='z' | '0'..='9' | '-'));
        if !is_word(region) || !is_word(service) {
            let message =
                "`rest.signing-region` and `rest.signing-name` must be names such as `eu-west-1` and `glue`";
            return Err(Error::InvalidOption(message.to_owned()));
        }
        let credentials = match given.text("rest.access-key-id") {
            Some(key_id) => AwsCredentials::of_keys(AwsCredential {
                key_id: key_id.to_owned(),
                secret_key: given.required(CONNECTOR, "rest.secret-access-key")?.to_owned(),
                token: given.text("rest.session-token").map(str::to_owned),
            }),
            None => AwsCredentials::of_process(catalog, region, env.file_systems.settings())?,
        };
        Ok(Self { service: service.to_owned(), region: region.to_owned(), credentials })
    }

    async fn sign(&self, request: &mut Request) -> Result<()> {
        let credential = self.credentials.current().await?;
        let body = request.body().and_then(Body::as_bytes).unwrap_or_default().to_vec();
        let signed = http::Request::builder().method(request.method()).uri(request.url().as_str());
        let mut signed = signed.body(HttpRequestBody::from(body)).map_err(|error| {
            Error::InvalidOption(format!("a request to the catalog cannot be signed: {error}"))
        })?;
        *signed.headers_mut() = std::mem::take(request.headers_mut());
        AwsAuthorizer::new(&credential, &self.service, &self.region).authorize(&mut signed, None);
        *request.headers_mut() = signed.into_parts().0.headers;
        Ok(())
    }
}
