//! Opens a bucket of S3 or of a compatible server. The settings have the names of Hadoop's S3A, which Flink
//! also accepts after `s3.`.

mod endpoint;
mod sts;
mod profile;
mod credentials;
mod providers;
mod signer;
mod other_services;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod conditional_tests;

use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use reqwest::{NoProxy, Proxy};
use thalweg_connector_core::{error::Result, storage::objects::bucket::StorageSettings};

pub use self::other_services::AwsCredentials;
use self::{endpoint::Endpoint, profile::ProfileFiles, providers::Providers, signer::S3Signer};
use crate::{
    bucket::{Api, StoreBucket},
    client::ClientSettings,
    diagnosis::{Diagnosis, unusable},
    settings::{Scope, SettingNames, Settings, Unsupported, Variables},
    transport::Transport,
};

const USE_ENCRYPTION: &str = "use `s3.encryption.algorithm` and `s3.encryption.key`";

const SETTING_NAMES: SettingNames = SettingNames {
    prefixes: &["fs.s3.", "fs.s3a.", "s3a.", "s3."],
    keys: &[
        "endpoint",
        "endpoint.region",
        "path.style.access",
        "connection.ssl.enabled",
        "proxy.host",
        "proxy.port",
        "proxy.username",
        "proxy.password",
        "proxy.ssl.enabled",
        "aws.credentials.provider",
        "access.key",
        "secret.key",
        "session.token",
        "auth.profile.name",
        "auth.profile.file",
        "assumed.role.arn",
        "assumed.role.credentials.provider",
        "assumed.role.session.name",
        "assumed.role.session.duration",
        "assumed.role.external.id",
        "assumed.role.policy",
        "assumed.role.sts.endpoint",
        "assumed.role.sts.endpoint.region",
        "encryption.algorithm",
        "encryption.key",
        "acl.default",
        "create.storage.class",
        "create.checksum.algorithm",
        "requester.pays.enabled",
    ],
    aliases: &[
        ("access-key", "access.key"),
        ("secret-key", "secret.key"),
        ("path-style-access", "path.style.access"),
        ("region", "endpoint.region"),
        ("ssl.enabled", "connection.ssl.enabled"),
        ("server-side-encryption-algorithm", "encryption.algorithm"),
        ("server-side-encryption.key", "encryption.key"),
    ],
    unsupported: &[
        Unsupported {
            key: "accesspoint.arn",
            off: "",
            advice: "name the access point's alias as the bucket",
        },
        Unsupported {
            key: "accesspoint.required",
            off: "false",
            advice: "name the access point's alias as the bucket",
        },
        Unsupported { key: "access.grants.enabled", off: "false", advice: "use `s3.assumed.role.arn`" },
        Unsupported { key: "delegation.token.binding", off: "", advice: "use `s3.assumed.role.arn`" },
        Unsupported { key: "endpoint.fips", off: "false", advice: "set `s3.endpoint` to the FIPS endpoint" },
        Unsupported {
            key: "signing-algorithm",
            off: "AWS4SignerType",
            advice: "requests are signed with version 4",
        },
        Unsupported { key: "encryption.context", off: "", advice: "use a key that requires no context" },
        Unsupported {
            key: "object.content.encoding",
            off: "",
            advice: "objects are written without an encoding",
        },
        Unsupported {
            key: "create.conditional.enabled",
            off: "true",
            advice: "commits need conditional writes",
        },
        Unsupported {
            key: "entropy.key",
            off: "",
            advice: "remove it, and its key from the checkpoints' path",
        },
        Unsupported {
            key: "security.credential.provider.path",
            off: "",
            advice: "give the keystore's keys as options, and set this to an empty value",
        },
        // The names of Flink's other two S3 file systems, and of EMR's.
        Unsupported { key: "sse.enabled", off: "false", advice: USE_ENCRYPTION },
        Unsupported { key: "sse.type", off: "none", advice: USE_ENCRYPTION },
        Unsupported { key: "kms-key-id", off: "", advice: USE_ENCRYPTION },
        Unsupported { key: "encryption-materials-provider", off: "", advice: USE_ENCRYPTION },
        Unsupported { key: "enableServerSideEncryption", off: "false", advice: USE_ENCRYPTION },
        Unsupported { key: "cse.enabled", off: "false", advice: USE_ENCRYPTION },
        Unsupported { key: "iam-role", off: "", advice: "use `s3.assumed.role.arn`" },
        Unsupported { key: "assume-role.arn", off: "", advice: "use `s3.assumed.role.arn`" },
        Unsupported { key: "upload-acl-type", off: "PRIVATE", advice: "use `s3.acl.default`" },
        Unsupported { key: "canned.acl", off: "", advice: "use `s3.acl.default`" },
        Unsupported { key: "storage-class", off: "STANDARD", advice: "use `s3.create.storage.class`" },
    ],
};

pub fn open(name: &str, process: &StorageSettings, variables: Variables) -> Result<StoreBucket> {
    let settings = collect(name, process, variables)?;
    let (root, profiles) = (format!("s3://{name}"), ProfileFiles::of(&settings));
    let endpoint = Endpoint::read(name, &settings, &profiles)?;
    let client = client_settings(&settings)?;
    let providers =
        Providers { settings: &settings, profiles: &profiles, client: &client, region: &endpoint.region };
    let credentials = providers.choose(&root)?;
    let diagnosis = Diagnosis {
        root,
        endpoint: endpoint.server.clone(),
        prefix: settings.prefix(),
        credentials: credentials.as_ref().map(|credentials| credentials.origin.clone()),
        retry_timeout: client.retry_timeout,
    };
    let bucket_url = endpoint.bucket_url.clone();
    let signer = Arc::new(S3Signer::new(&settings, endpoint, credentials)?);
    let transport = Transport::to_bucket(&diagnosis.root, &bucket_url, &client, Some(signer))?;
    let builder = AmazonS3Builder::new()
        .with_bucket_name(name)
        // With this style, the builder appends nothing to the endpoint.
        .with_virtual_hosted_style_request(true)
        .with_endpoint(&bucket_url)
        // The transport signs. The keys keep the builder from setting up the metadata service.
        .with_skip_signature(true)
        .with_access_key_id("")
        .with_secret_access_key("")
        .with_retry(Transport::resumptions())
        .with_http_connector(transport.clone());
    let store = with_checksum(with_encryption(builder, &settings)?, &settings)?.build();
    let store = store.map_err(|error| unusable("`s3.encryption.key`", &error))?;
    Ok(StoreBucket {
        store: Box::new(store),
        api: Api::S3 { bucket_url },
        transport,
        diagnosis: diagnosis.into(),
    })
}

fn collect<'a>(name: &str, process: &'a StorageSettings, variables: Variables) -> Result<Settings<'a>> {
    let scope = Scope { before: format!("bucket.{name}."), after: String::new() };
    Settings::collect(&SETTING_NAMES, &[scope], process, variables)
}

fn client_settings(settings: &Settings) -> Result<ClientSettings> {
    let mut client = ClientSettings::read(settings)?;
    client.ca_file = client.ca_file.or_else(|| settings.variable(&["AWS_CA_BUNDLE"]));
    let Some(host) = settings.get("proxy.host") else { return Ok(client) };
    let scheme = if settings.parse("proxy.ssl.enabled")? == Some(true) { "https" } else { "http" };
    let port = settings.parse::<u32>("proxy.port")?.map(|port| format!(":{port}")).unwrap_or_default();
    let proxy = Proxy::all(format!("{scheme}://{}{port}", host.value));
    let mut proxy = proxy.map_err(|_| host.invalid("a host name, whose port is in `s3.proxy.port`"))?;
    if let Some(user) = settings.get("proxy.username") {
        proxy = proxy.basic_auth(&user.value, &settings.require("proxy.password", &user)?.value);
    }
    // A proxy would answer with the credentials of its own instance.
    client.proxy = Some(proxy.no_proxy(NoProxy::from_string("169.254.0.0/16")));
    Ok(client)
}

fn with_encryption(builder: AmazonS3Builder, settings: &Settings) -> Result<AmazonS3Builder> {
    let Some(algorithm) = settings.get("encryption.algorithm") else { return Ok(builder) };
    let by_server = |builder: AmazonS3Builder, name: &str| {
        let key: AmazonS3ConfigKey = "server_side_encryption".parse().expect("`object_store` has this key");
        builder.with_config(key, name)
    };
    Ok(match (algorithm.value.to_ascii_uppercase().as_str(), settings.value("encryption.key")) {
        ("AES256" | "SSE-S3", _) => by_server(builder, "AES256"),
        ("SSE-KMS", None) => by_server(builder, "aws:kms"),
        ("SSE-KMS", Some(key)) => builder.with_sse_kms_encryption(key),
        ("DSSE-KMS", None) => by_server(builder, "aws:kms:dsse"),
        ("DSSE-KMS", Some(key)) => builder.with_dsse_kms_encryption(key),
        ("SSE-C", _) => builder.with_ssec_encryption(settings.require("encryption.key", &algorithm)?.value),
        _ => {
            let expected =
                "`AES256`, `SSE-KMS`, `DSSE-KMS` or `SSE-C`; encryption by the client is not supported";
            return Err(algorithm.invalid(expected));
        }
    })
}

fn with_checksum(builder: AmazonS3Builder, settings: &Settings) -> Result<AmazonS3Builder> {
    let Some(algorithm) = settings.get("create.checksum.algorithm") else { return Ok(builder) };
    match algorithm.value.to_ascii_uppercase().as_str() {
        "NONE" => Ok(builder),
        "SHA256" => Ok(builder.with_checksum_algorithm(Checksum::SHA256)),
        _ => Err(algorithm.invalid("`SHA256` or `NONE`")),
    }
}
