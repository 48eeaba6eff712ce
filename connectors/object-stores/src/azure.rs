//! Opens a container of Azure Storage through its Blob API, which accounts of Data Lake Storage have too. The
//! URLs and settings are those of Hadoop's ABFS.

use std::sync::Arc;

use object_store::{
    StaticCredentialProvider,
    azure::{AzureConfigKey, AzureCredential, AzureCredentialProvider, MicrosoftAzureBuilder},
};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::objects::bucket::StorageSettings,
};

use crate::{
    bucket::{Api, StoreBucket},
    client::ClientSettings,
    diagnosis::{Diagnosis, unusable},
    settings::{Scope, Setting, SettingNames, Settings, Unsupported, Variables},
    transport::Transport,
};

/// A job chooses the URL, and must not be able to send the process's tokens to a host of its own.
const DOMAINS: [&str; 4] =
    ["core.windows.net", "core.chinacloudapi.cn", "core.usgovcloudapi.net", "fabric.microsoft.com"];
const USE_ACCOUNTS_KEY: &str = "give the account a key in Key Vault";

const SETTING_NAMES: SettingNames = SettingNames {
    prefixes: &["fs.azure."],
    keys: &[
        "endpoint",
        "account.auth.type",
        "account.key",
        "sas.fixed.token",
        "account.oauth.provider.type",
        "account.oauth2.client.id",
        "account.oauth2.client.secret",
        "account.oauth2.client.endpoint",
        "account.oauth2.msi.tenant",
        "account.oauth2.msi.endpoint",
        "account.oauth2.msi.authority",
        "account.oauth2.token.file",
    ],
    aliases: &[],
    unsupported: &[
        Unsupported { key: "abfs.endpoint", off: "", advice: "use `fs.azure.endpoint`" },
        Unsupported { key: "client-provided-encryption-key", off: "", advice: USE_ACCOUNTS_KEY },
        Unsupported { key: "encryption.encoded.client-provided-key", off: "", advice: USE_ACCOUNTS_KEY },
        Unsupported { key: "encryption.context.provider.type", off: "", advice: USE_ACCOUNTS_KEY },
        Unsupported { key: "sas.token.provider.type", off: "", advice: "use `fs.azure.sas.fixed.token`" },
        Unsupported {
            key: "enable.delegation.token",
            off: "false",
            advice: "use an account key, a SAS or OAuth",
        },
        Unsupported {
            key: "account.keyprovider",
            off: "org.apache.hadoop.fs.azurebfs.services.SimpleKeyProvider",
            advice: "put the key itself in `fs.azure.account.key`",
        },
    ],
};

/// The parts of `CONTAINER@ACCOUNT.dfs.DOMAIN`.
pub struct Container<'a> {
    name: &'a str,
    account: &'a str,
    domain: &'a str,
}

impl<'a> Container<'a> {
    pub fn parse(authority: &'a str) -> Result<Self> {
        let is_name = |name: &str| {
            let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-$_".contains(character);
            !name.is_empty() && name.chars().all(is_allowed)
        };
        let parts = authority.split_once('@').and_then(|(name, host)| {
            let (account, domain) = host.split_once(".dfs.").or(host.split_once(".blob."))?;
            Some(Self { name, account, domain })
        });
        let is_valid = |parts: &Self| {
            let is_account =
                !parts.account.is_empty() && parts.account.bytes().all(|byte| byte.is_ascii_alphanumeric());
            is_name(parts.name) && is_account && parts.domain.split('.').all(is_name)
        };
        parts.filter(is_valid).ok_or_else(|| {
            Error::InvalidOption(
                "write an Azure URL as `abfs://CONTAINER@ACCOUNT.dfs.core.windows.net/PATH`".to_owned(),
            )
        })
    }

    pub fn root(&self) -> String {
        format!("abfs://{}@{}", self.name, self.host("dfs"))
    }

    fn host(&self, service: &str) -> String {
        format!("{}.{service}.{}", self.account, self.domain)
    }
}

pub fn open(container: &Container, process: &StorageSettings, variables: Variables) -> Result<StoreBucket> {
    let (root, host) = (container.root(), container.host("dfs"));
    let suffixes = [container.host("blob"), host.clone(), format!("{}.{host}", container.name)];
    let scopes = suffixes.map(|suffix| Scope { before: String::new(), after: format!(".{suffix}") });
    let settings = Settings::collect(&SETTING_NAMES, &scopes, process, variables)?;
    let endpoint = match settings.get("endpoint") {
        Some(endpoint) => endpoint.url("https")?,
        None if DOMAINS.contains(&container.domain) => format!("https://{}", container.host("blob")),
        None => {
            return Err(Error::InvalidOption(format!(
                "`{host}` is not in one of Azure's clouds; correct it, or set `fs.azure.endpoint.{host}`"
            )));
        }
    };
    let client = ClientSettings::read(&settings)?;
    let (origin, provider) = credentials(container, &settings, &client)?.unzip();
    let transport = Transport::to_bucket(&root, &endpoint, &client, None)?;
    // Unlike the other two clients, this one signs, because it must also sign each request within a batch.
    let store = MicrosoftAzureBuilder::new()
        .with_account(container.account)
        .with_container_name(container.name)
        .with_endpoint(endpoint.clone())
        .with_skip_signature(provider.is_none())
        // The empty SAS keeps the builder from setting up the metadata service.
        .with_credentials(provider.unwrap_or_else(|| {
            Arc::new(StaticCredentialProvider::new(AzureCredential::SASToken(Vec::new())))
        }))
        .with_retry(Transport::resumptions())
        .with_http_connector(transport.clone())
        .build()
        .map_err(|error| unusable(&format!("`{root}`"), &error))?;
    let retry_timeout = client.retry_timeout;
    let diagnosis =
        Diagnosis { root, endpoint, prefix: settings.prefix(), credentials: origin, retry_timeout };
    Ok(StoreBucket { store: Box::new(store), api: Api::AzureBlob, transport, diagnosis: diagnosis.into() })
}

/// The setting that stands for some credentials in messages, and a builder that has them.
type Chosen = (Setting, MicrosoftAzureBuilder);

/// Returns where the credentials come from, and their provider. `None` is anonymous access.
fn credentials(
    container: &Container,
    settings: &Settings,
    client: &ClientSettings,
) -> Result<Option<(String, AzureCredentialProvider)>> {
    let key = |key: Setting| (key.clone(), MicrosoftAzureBuilder::new().with_access_key(key.value));
    let sas = |sas: Setting| {
        (sas.clone(), MicrosoftAzureBuilder::new().with_config(AzureConfigKey::SasKey, sas.value))
    };
    let chosen = match settings.get("account.auth.type") {
        None => (settings.get("account.key").map(key))
            .or_else(|| settings.get("sas.fixed.token").map(sas))
            .or_else(|| settings.variable(&["AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_KEY"]).map(key))
            .or_else(|| settings.variable(&["AZURE_STORAGE_SAS_TOKEN"]).map(sas))
            .or_else(|| application_in_environment(settings)),
        Some(kind) => Some(match kind.value.to_ascii_lowercase().as_str() {
            "sharedkey" => key(settings.require("account.key", &kind)?),
            "sas" => sas(settings.require("sas.fixed.token", &kind)?),
            "oauth" => oauth(settings, &settings.require("account.oauth.provider.type", &kind)?)?,
            "anonymous" => return Ok(None),
            _ => return Err(kind.invalid("`SharedKey`, `SAS`, `OAuth` or `Anonymous`")),
        }),
    };
    let (setting, builder) = chosen.ok_or_else(|| {
        Error::InvalidOption(format!(
            "no credentials for `{}`: set `fs.azure.account.key.{}` or `fs.azure.sas.fixed.token`; or set \
             `fs.azure.account.auth.type` to `OAuth`, or to `Anonymous` for a public container",
            container.root(),
            container.host("dfs")
        ))
    })?;
    let origin = format!("`{}`", setting.name);
    let builder = builder.with_account(container.account).with_container_name(container.name);
    // The builder's errors quote parts of the secret.
    let store = builder.with_http_connector(Transport::to_credentials(client)?).build();
    let store =
        store.map_err(|_| Error::InvalidOption(format!("{origin} is neither a key in Base64 nor a SAS")))?;
    Ok(Some((origin, Arc::clone(store.credentials()))))
}

fn oauth(settings: &Settings, provider: &Setting) -> Result<Chosen> {
    let or_variable = |key: &str, name| {
        settings
            .variable(&[name])
            .filter(|_| settings.get(key).is_none())
            .map_or_else(|| settings.require(key, provider), Ok)
    };
    let builder = MicrosoftAzureBuilder::new();
    match provider.value.rsplit('.').next().unwrap_or_default() {
        "ClientCredsTokenProvider" => {
            let endpoint = settings.require("account.oauth2.client.endpoint", provider)?;
            let url = endpoint.url("https")?;
            let (authority, tenant) = (url
                .split_once("/oauth2/")
                .and_then(|(start, _)| start.rsplit_once('/')))
            .ok_or_else(|| endpoint.invalid("`https://login.microsoftonline.com/TENANT/oauth2/token`"))?;
            let id = settings.require("account.oauth2.client.id", provider)?.value;
            let secret = settings.require("account.oauth2.client.secret", provider)?;
            let builder = builder.with_authority_host(authority).with_client_secret_authorization(
                id,
                &secret.value,
                tenant,
            );
            Ok((secret, builder))
        }
        "WorkloadIdentityTokenProvider" => {
            let builder = with_authority(
                builder,
                settings.get("account.oauth2.msi.authority").or(authority_variable(settings)),
            )
            .with_client_id(or_variable("account.oauth2.client.id", "AZURE_CLIENT_ID")?.value)
            .with_tenant_id(or_variable("account.oauth2.msi.tenant", "AZURE_TENANT_ID")?.value);
            let file = or_variable("account.oauth2.token.file", "AZURE_FEDERATED_TOKEN_FILE")?;
            Ok((file.clone(), builder.with_federated_token_file(file.value)))
        }
        // A builder without credentials asks the metadata service.
        "MsiTokenProvider" => {
            let builder = settings
                .value("account.oauth2.client.id")
                .into_iter()
                .fold(builder, |builder, id| builder.with_client_id(id));
            let endpoint =
                settings.get("account.oauth2.msi.endpoint").map(|url| url.url("http")).transpose()?;
            Ok((
                provider.clone(),
                endpoint.into_iter().fold(builder, |builder, url| builder.with_msi_endpoint(url)),
            ))
        }
        _ => Err(provider
            .invalid("`ClientCredsTokenProvider`, `WorkloadIdentityTokenProvider` or `MsiTokenProvider`")),
    }
}

fn application_in_environment(settings: &Settings) -> Option<Chosen> {
    let builder = with_authority(MicrosoftAzureBuilder::new(), authority_variable(settings))
        .with_client_id(settings.variable(&["AZURE_CLIENT_ID"])?.value)
        .with_tenant_id(settings.variable(&["AZURE_TENANT_ID"])?.value);
    match settings.variable(&["AZURE_CLIENT_SECRET"]) {
        Some(secret) => Some((secret.clone(), builder.with_client_secret(secret.value))),
        None => {
            let file = settings.variable(&["AZURE_FEDERATED_TOKEN_FILE"])?;
            Some((file.clone(), builder.with_federated_token_file(file.value)))
        }
    }
}

fn authority_variable(settings: &Settings) -> Option<Setting> {
    settings.variable(&["AZURE_AUTHORITY_HOST"])
}

fn with_authority(builder: MicrosoftAzureBuilder, authority: Option<Setting>) -> MicrosoftAzureBuilder {
    match authority {
        Some(authority) => builder.with_authority_host(authority.value.trim_end_matches('/')),
        None => builder,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::given;

    const HOST: &str = "shop.dfs.core.windows.net";
    const OAUTH: &str = "fs.azure.account.auth.type=OAuth fs.azure.account.oauth.provider.type";

    /// Opening a container makes no request.
    fn origin(host: &str, words: &str) -> Result<String, String> {
        let (process, variables) = given::parse(words);
        let container = open(&Container::parse(&format!("logs@{host}")).unwrap(), &process, variables);
        Ok(container.map_err(|error| error.to_string())?.diagnosis.credentials.clone().unwrap_or_default())
    }

    #[test]
    fn the_metadata_service_is_used_only_where_a_setting_names_it() {
        for words in [
            "",
            "AZURE_CLIENT_ID=a AZURE_TENANT_ID=b",
            "fs.azure.account.key.other.dfs.core.windows.net=YQ==",
        ] {
            assert!(origin(HOST, words).unwrap_err().starts_with("no credentials for"), "{words}");
        }
        let incomplete = format!("{OAUTH}=WorkloadIdentityTokenProvider AZURE_CLIENT_ID=a AZURE_TENANT_ID=b");
        assert!(origin(HOST, &incomplete).unwrap_err().contains("`fs.azure.account.oauth2.token.file`"));
        assert_eq!(
            origin(HOST, &format!("{OAUTH}=MsiTokenProvider")).unwrap(),
            "`fs.azure.account.oauth.provider.type`"
        );
    }

    #[test]
    fn an_account_overrides_general_settings_and_those_the_environment() {
        let mut words = String::new();
        for name in [
            "AZURE_STORAGE_KEY",
            "fs.azure.account.key",
            "site:fs.azure.account.key.shop.blob.core.windows.net",
            "site:fs.azure.account.key.shop.dfs.core.windows.net",
        ] {
            words += &format!("{name}=YQ== ");
            assert_eq!(origin(HOST, &words).unwrap(), format!("`{}`", name.trim_start_matches("site:")));
        }
    }

    #[test]
    fn a_url_cannot_send_credentials_to_another_host() {
        let key = "fs.azure.account.key=YQ==";
        assert!(origin("shop.dfs.example.com", key).unwrap_err().contains("not in one of Azure's clouds"));
        assert!(
            origin("shop.dfs.example.com", &format!("{key} fs.azure.endpoint.shop.dfs.example.com=store"))
                .is_ok()
        );
    }

    #[test]
    fn settings_that_cannot_be_honoured_are_refused_by_name() {
        for word in [
            "site:fs.azure.encryption.context.provider.type=Keys",
            "fs.azure.account.auth.type=Custom",
            "fs.azure.account.auth.type=SAS",
            "fs.azure.account.key=hunter2!",
            "fs.azure.sas.fixed.token=hunter2",
        ] {
            let (error, name) = (
                origin(HOST, word).unwrap_err(),
                word.trim_start_matches("site:").split('=').next().unwrap(),
            );
            assert!(error.contains(&format!("`{name}`")) && !error.contains("hunter2"), "{word}: {error}");
        }
    }
}
