//! Opens a bucket of Google Cloud Storage through its XML API. The settings have the names of Google's
//! connector for Hadoop, which Flink also accepts after `gs.`.

use std::sync::Arc;

use async_trait::async_trait;
use http::{HeaderValue, header::AUTHORIZATION};
use object_store::{
    StaticCredentialProvider,
    client::HttpRequest,
    gcp::{GcpCredential, GcpCredentialProvider, GoogleCloudStorageBuilder},
};
use reqwest::{NoProxy, Proxy};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::objects::bucket::StorageSettings,
};

use crate::{
    bucket::{Api, StoreBucket},
    client::ClientSettings,
    diagnosis::{Diagnosis, unusable},
    failure::Failure,
    request_kind::RequestKind,
    settings::{Scope, Setting, SettingNames, Settings, Unsupported, Variables},
    transport::{Signer, Transport},
};

const DEFAULT_ENDPOINT: &str = "https://storage.googleapis.com";
const KEY_FILE: &str = "auth.service.account.json.keyfile";
const USE_KEY_FILE: &str = "use `gs.auth.service.account.json.keyfile`";

const SETTING_NAMES: SettingNames = SettingNames {
    prefixes: &["google.cloud.", "fs.gs.", "gs."],
    keys: &["auth.type", KEY_FILE, "storage.root.url", "proxy.address", "proxy.username", "proxy.password"],
    aliases: &[],
    unsupported: &[
        Unsupported { key: "encryption.key", off: "", advice: "give the bucket a default key in Cloud KMS" },
        Unsupported { key: "requester.pays.mode", off: "DISABLED", advice: "use a bucket whose owner pays" },
        Unsupported { key: "auth.impersonation.service.account", off: "", advice: USE_KEY_FILE },
        Unsupported { key: "auth.access.token.provider", off: "", advice: USE_KEY_FILE },
        Unsupported { key: "auth.access.token.provider.impl", off: "", advice: USE_KEY_FILE },
        Unsupported { key: "auth.service.account.keyfile", off: "", advice: USE_KEY_FILE },
        Unsupported { key: "auth.service.account.private.key", off: "", advice: USE_KEY_FILE },
        Unsupported { key: "delegation.token.binding", off: "", advice: USE_KEY_FILE },
    ],
};

pub fn open(name: &str, process: &StorageSettings, variables: Variables) -> Result<StoreBucket> {
    let scope = Scope { before: format!("bucket.{name}."), after: String::new() };
    let settings = Settings::collect(&SETTING_NAMES, &[scope], process, variables)?;
    let (root, client) = (format!("gs://{name}"), client_settings(&settings)?);
    let endpoint =
        settings.get("storage.root.url").map_or(Ok(DEFAULT_ENDPOINT.to_owned()), |url| url.url("https"))?;
    let (origin, provider) = credentials(&root, &settings, &client)?.unzip();
    let transport = Transport::to_bucket(&root, &endpoint, &client, Some(Arc::new(GcsSigner(provider))))?;
    let store = GoogleCloudStorageBuilder::new()
        .with_bucket_name(name)
        .with_base_url(&endpoint)
        // The transport adds the token. This one keeps the builder from setting up the metadata service.
        .with_credentials(Arc::new(StaticCredentialProvider::new(GcpCredential { bearer: String::new() })))
        .with_retry(Transport::resumptions())
        .with_http_connector(transport.clone())
        .build()
        .map_err(|error| unusable(&format!("`{root}`"), &error))?;
    let api = Api::S3 { bucket_url: format!("{endpoint}/{name}") };
    let retry_timeout = client.retry_timeout;
    let diagnosis =
        Diagnosis { root, endpoint, prefix: settings.prefix(), credentials: origin, retry_timeout };
    Ok(StoreBucket { store: Box::new(store), api, transport, diagnosis: diagnosis.into() })
}

fn client_settings(settings: &Settings) -> Result<ClientSettings> {
    let client = ClientSettings::read(settings)?;
    let Some(address) = settings.get("proxy.address") else { return Ok(client) };
    let mut proxy = Proxy::all(address.url("http")?).map_err(|_| address.invalid("a host and a port"))?;
    if let Some(user) = settings.get("proxy.username") {
        proxy = proxy.basic_auth(&user.value, &settings.require("proxy.password", &user)?.value);
    }
    // A proxy would answer with the credentials of its own instance.
    let direct = NoProxy::from_string("169.254.0.0/16,metadata.google.internal");
    Ok(ClientSettings { proxy: Some(proxy.no_proxy(direct)), ..client })
}

/// Returns where the tokens come from, and their provider. `None` is anonymous access.
fn credentials(
    root: &str,
    settings: &Settings,
    client: &ClientSettings,
) -> Result<Option<(String, GcpCredentialProvider)>> {
    let kind = settings.get("auth.type");
    let named = |file: Setting| (format!("`{}`", file.name), file.value);
    let default_file = || {
        let of_gcloud = settings.in_home(".config/gcloud/application_default_credentials.json");
        let of_gcloud = of_gcloud.filter(|path| path.exists()).map(|path| path.display().to_string());
        let of_variable = settings.variable(&["GOOGLE_APPLICATION_CREDENTIALS"]).map(named);
        of_variable.or(of_gcloud.map(|path| (format!("`{path}`"), path)))
    };
    let builder = GoogleCloudStorageBuilder::new().with_bucket_name("unused");
    let file = match kind.as_ref().map(|kind| (kind.value.to_ascii_uppercase(), kind)) {
        None => settings.get(KEY_FILE).map(named).or_else(default_file),
        Some((name, kind)) => match name.as_str() {
            "SERVICE_ACCOUNT_JSON_KEYFILE" => Some(named(settings.require(KEY_FILE, kind)?)),
            "APPLICATION_DEFAULT" => default_file(),
            "UNAUTHENTICATED" => return Ok(None),
            // `object_store` prefers the file of `gcloud auth application-default login`, if there is one.
            "COMPUTE_ENGINE" => return provider("the metadata service".to_owned(), builder, client),
            _ => {
                let expected = "`SERVICE_ACCOUNT_JSON_KEYFILE`, `APPLICATION_DEFAULT`, `COMPUTE_ENGINE` or `UNAUTHENTICATED`";
                return Err(kind.invalid(expected));
            }
        },
    };
    let (origin, path) = file.ok_or_else(|| {
        Error::InvalidOption(format!(
            "no credentials for `{root}`: set `gs.{KEY_FILE}` or `GOOGLE_APPLICATION_CREDENTIALS`; or set \
             `gs.auth.type` to `COMPUTE_ENGINE` for the account of this instance or pod, or to `UNAUTHENTICATED` \
             for a public bucket"
        ))
    })?;
    provider(origin, builder.with_application_credentials(path), client)
}

fn provider(
    origin: String,
    builder: GoogleCloudStorageBuilder,
    client: &ClientSettings,
) -> Result<Option<(String, GcpCredentialProvider)>> {
    let store = builder.with_http_connector(Transport::to_credentials(client)?).build();
    let store = store.map_err(|error| unusable(&format!("the credentials from {origin}"), &error))?;
    Ok(Some((origin, Arc::clone(store.credentials()))))
}

struct GcsSigner(Option<GcpCredentialProvider>);

#[async_trait]
impl Signer for GcsSigner {
    async fn sign(&self, kind: RequestKind, request: &mut HttpRequest) -> Result<(), Failure> {
        let headers = request.headers_mut();
        if kind == RequestKind::Copy {
            // `object_store` 0.13.2 swaps its two modes of copying, so a copy would not replace its target.
            headers.remove("x-goog-if-generation-match");
        }
        headers.remove(AUTHORIZATION);
        if let Some(provider) = &self.0 {
            let token = provider.get_credential().await.map_err(Failure::of_provider)?;
            let value = HeaderValue::try_from(format!("Bearer {}", token.bearer));
            headers.insert(
                AUTHORIZATION,
                value.map_err(|_| Failure::Credentials("the token is malformed".to_owned()))?,
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::given;

    /// Opening a bucket makes no request.
    fn origin(words: &str) -> Result<Option<String>, String> {
        let (process, variables) = given::parse(words);
        let bucket = open("logs", &process, variables).map_err(|error| error.to_string())?;
        Ok(bucket.diagnosis.credentials.clone())
    }

    #[test]
    fn the_metadata_service_is_used_only_where_a_setting_names_it() {
        for words in ["", "gs.auth.type=APPLICATION_DEFAULT", "gs.bucket.other.auth.type=COMPUTE_ENGINE"] {
            assert!(origin(words).unwrap_err().starts_with("no credentials for `gs://logs`"), "{words}");
        }
        assert_eq!(origin("site:fs.gs.auth.type=COMPUTE_ENGINE").unwrap().unwrap(), "the metadata service");
        assert_eq!(origin("gs.bucket.logs.auth.type=UNAUTHENTICATED"), Ok(None));
    }

    #[test]
    fn settings_that_cannot_be_honoured_are_refused_by_name() {
        for word in [
            "site:fs.gs.encryption.key=hunter2",
            "site:fs.gs.requester.pays.mode=AUTO",
            "site:google.cloud.auth.service.account.json.keyfile=/dev/null",
            "GOOGLE_APPLICATION_CREDENTIALS=/dev/null/missing",
            "gs.auth.type=ACCESS_TOKEN_PROVIDER",
            "gs.auth.type=SERVICE_ACCOUNT_JSON_KEYFILE",
        ] {
            let (error, name) =
                (origin(word).unwrap_err(), word.trim_start_matches("site:").split('=').next().unwrap());
            assert!(error.contains(&format!("`{name}`")) && !error.contains("hunter2"), "{word}: {error}");
        }
    }
}
