//! Posts a message as JSON to a URL that the operator allows, signed as Standard Webhooks specifies.
//!
//! Only the status of the response is read. No redirect is followed and no proxy is used, so a request goes
//! to the listed host and nowhere else, and a schedule's author cannot read what that host serves.

use std::{error::Error as _, io, iter};

use anyhow::{Context as _, Result, bail};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use http::{StatusCode, Uri, header, uri::Scheme};
use reqwest::{Client, RequestBuilder};
use ring::hmac;
use thalweg_graph::{
    Options,
    options::{ALERTS_CA, ALERTS_WEBHOOK_ALLOW, ALERTS_WEBHOOK_SECRET, ALERTS_WEBHOOK_SECRET_FILE},
};
use thalweg_net::{
    http::{Proxies, USER_AGENT, client_builder},
    tls,
};
use thalweg_scheduler::{
    clock::Timestamp,
    schedules::{Message, Target, Undelivered},
};

use super::{limiter::Limiter, settings};

/// The shortest key that Standard Webhooks allows.
const KEY_BYTES_MIN: usize = 24;

/// The entries of `security.alerts.webhook.allow`.
pub(super) struct Webhooks(Vec<Endpoint>);

/// A listed URL, which allows itself and everything under it.
pub(super) struct Endpoint {
    prefix: Uri,
    client: Client,
    key: Option<hmac::Key>,
    limiter: Limiter,
}

impl Webhooks {
    pub(super) fn new(options: &Options) -> Result<Self> {
        let prefixes = settings::list(options, &ALERTS_WEBHOOK_ALLOW)?;
        let prefixes = prefixes.iter().map(|entry| prefix(entry)).collect::<Result<Vec<_>>>()?;
        let client = client(options, prefixes.iter().any(is_https))?;
        let key = key(options)?;
        let endpoint = |prefix: Uri| {
            Ok(Endpoint { prefix, client: client.clone(), key: key.clone(), limiter: Limiter::new(options)? })
        };
        prefixes.into_iter().map(endpoint).collect::<Result<_>>().map(Self)
    }

    /// Returns the first entry that allows `url`.
    pub(super) fn find(&self, url: &Uri) -> Result<&Endpoint, String> {
        let unlisted = || format!("the operator has not listed this URL in `{}`", ALERTS_WEBHOOK_ALLOW.name);
        self.0.iter().find(|endpoint| endpoint.allows(url)).ok_or_else(unlisted)
    }
}

impl Endpoint {
    fn allows(&self, url: &Uri) -> bool {
        let origin = |url: &Uri| (is_https(url), host(url).to_ascii_lowercase(), port(url));
        let folder = self.prefix.path().trim_end_matches('/');
        let Some(rest) = url.path().strip_prefix(folder) else { return false };
        // Servers differ in what they decode before they resolve dots, so none of these may follow a folder.
        let climbs = ["..", "\\", "%2e", "%2f", "%5c", "%25"];
        let may_leave =
            !folder.is_empty() && climbs.iter().any(|way| rest.to_ascii_lowercase().contains(way));
        origin(url) == origin(&self.prefix) && (rest.is_empty() || rest.starts_with('/')) && !may_leave
    }

    /// Posts the message to `url`, which this endpoint allows.
    pub(super) async fn call(&self, url: &Uri, message: &Message) -> Result<(), Undelivered> {
        let attempt = async {
            let response = self.request(url, message).send().await;
            judge(response.map_err(|error| Undelivered::for_now(reason(&error)))?.status())
        };
        self.limiter.run("it did not answer", attempt).await
    }

    fn request(&self, url: &Uri, message: &Message) -> RequestBuilder {
        let (body, seconds) = (message.to_json(), Timestamp::wall().0 / 1_000);
        let mut request = self
            .client
            .post(url.to_string())
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::CONNECTION, "close")
            .header("webhook-id", &message.id)
            .header("webhook-timestamp", seconds);
        if let Some(key) = &self.key {
            let signature = hmac::sign(key, format!("{}.{seconds}.{body}", message.id).as_bytes());
            request = request.header("webhook-signature", format!("v1,{}", STANDARD.encode(signature)));
        }
        request.body(body)
    }
}

/// Describes a failed request by its root cause. The error itself has the URL, whose path may be a secret.
fn reason(error: &reqwest::Error) -> String {
    let causes = Vec::from_iter(iter::successors(error.source(), |&cause| cause.source()));
    // Below the client's error, TLS reports an I/O error, whereas TCP and DNS have a type of their own.
    let is_tls = causes.get(1).is_some_and(|cause| cause.is::<io::Error>());
    let step = match error.is_connect() {
        true if is_tls => format!("TLS failed (check the URL and `{}`)", ALERTS_CA.name),
        true => "cannot connect".to_owned(),
        false if error.is_builder() => "cannot build the request".to_owned(),
        false => "it sent no HTTP response".to_owned(),
    };
    causes.last().map(|cause| format!("{step}: {cause}")).unwrap_or(step)
}

fn judge(status: StatusCode) -> Result<(), Undelivered> {
    let answered = format!("it answered {status}");
    match status.as_u16() {
        200..300 => Ok(()),
        300..400 => Err(Undelivered::for_good(format!(
            "{answered}; redirects are not followed, so give the final URL"
        ))),
        // The first two pass once a new key has reached both sides.
        401 | 403 | 408 | 429 => Err(Undelivered::for_now(answered)),
        400..500 => Err(Undelivered::for_good(answered)),
        _ => Err(Undelivered::for_now(answered)),
    }
}

fn prefix(entry: &str) -> Result<Uri> {
    match Target::parse(entry) {
        Ok(Target::Webhook(url)) if !entry.contains(['*', '?', '#']) => Ok(url),
        _ => bail!(
            "`{}` cannot list `{}`: expected a URL such as `https://hooks.example.com/etl`, without a login, \
             a query or wildcards",
            ALERTS_WEBHOOK_ALLOW.name,
            Target::masked(entry)
        ),
    }
}

/// Reads the key as the libraries for Standard Webhooks do, so that the same text serves both sides.
fn key(options: &Options) -> Result<Option<hmac::Key>> {
    let Some(text) = settings::secret(options, &ALERTS_WEBHOOK_SECRET, &ALERTS_WEBHOOK_SECRET_FILE)? else {
        return Ok(None);
    };
    let text: String = text.split_whitespace().collect();
    match STANDARD_NO_PAD.decode(text.strip_prefix("whsec_").unwrap_or(&text).trim_end_matches('=')) {
        Ok(key) if key.len() >= KEY_BYTES_MIN => Ok(Some(hmac::Key::new(hmac::HMAC_SHA256, &key))),
        _ => bail!(
            "the key that signs webhooks must be at least {KEY_BYTES_MIN} bytes in Base64; make one with \
             `openssl rand -base64 32`"
        ),
    }
}

/// Returns a client that opens a new connection for each request. Only `https` needs CA certificates.
fn client(options: &Options, has_https: bool) -> Result<Client> {
    let authorities = if has_https { settings::authorities(options)? } else { Vec::new() };
    client_builder(tls::trusting(authorities), Proxies::None)
        .user_agent(USER_AGENT)
        .pool_max_idle_per_host(0)
        .build()
        .context("cannot create the HTTP client for webhooks")
}

fn is_https(url: &Uri) -> bool {
    url.scheme() == Some(&Scheme::HTTPS)
}

/// Returns the host, without the brackets of an IPv6 address.
fn host(url: &Uri) -> &str {
    url.host().unwrap_or_default().trim_matches(['[', ']'])
}

fn port(url: &Uri) -> u16 {
    url.port_u16().unwrap_or(if is_https(url) { 443 } else { 80 })
}
