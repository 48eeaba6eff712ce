//! The options of the `avro-confluent` format, with Flink's names.

use std::path::PathBuf;

use reqwest::Url;
use thalweg_connector_core::{
    error::{Error, Result},
    options::{OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_formats::avro::schema::Schema;
use thalweg_graph::secret::is_sealed;

/// The value of the `format` option.
pub const NAME: &str = "avro-confluent";

pub const TRUSTSTORE: &str = "avro-confluent.ssl.truststore.location";
pub const KEYSTORE: &str = "avro-confluent.ssl.keystore.location";
/// The options that name local files.
pub const FILE_OPTIONS: [&str; 2] = [TRUSTSTORE, KEYSTORE];
const USER_INFO: &str = "avro-confluent.basic-auth.user-info";
const BASIC_SOURCE: &str = "avro-confluent.basic-auth.credentials-source";
const TOKEN: &str = "avro-confluent.bearer-auth.token";
const BEARER_SOURCE: &str = "avro-confluent.bearer-auth.credentials-source";
const TRUSTSTORE_PASSWORD: &str = "avro-confluent.ssl.truststore.password";
const KEYSTORE_PASSWORD: &str = "avro-confluent.ssl.keystore.password";
const AUTO_REGISTER: &str = "avro-confluent.properties.auto.register.schemas";

pub const OPTIONS: &[OptionSpec] = &[
    option("avro-confluent.url", ValueType::Text, "The schema registry's URLs, separated by `,`"),
    option("avro-confluent.subject", ValueType::Text, "The subject to register under and to infer from"),
    option("avro-confluent.schema", ValueType::Text, "The Avro schema to write and to read with"),
    option("avro-confluent.schema-registry.url", ValueType::Text, "An older name of `url`"),
    option("avro-confluent.schema-registry.subject", ValueType::Text, "An older name of `subject`"),
    option("avro-confluent.schema-registry.schema", ValueType::Text, "An older name of `schema`"),
    // Their names make these two options secrets, so a lasting table holds them encrypted.
    option(BASIC_SOURCE, ValueType::Text, "`USER_INFO` or `URL`"),
    option(BEARER_SOURCE, ValueType::Text, "`STATIC_TOKEN`"),
    option(USER_INFO, ValueType::Text, "The login, as `user:password`"),
    option(TOKEN, ValueType::Text, "The bearer token"),
    option(TRUSTSTORE, ValueType::Text, "The trusted authorities: JKS, PKCS12 or PEM"),
    option(KEYSTORE, ValueType::Text, "The client's key store: JKS, PKCS12 or PEM"),
    option(TRUSTSTORE_PASSWORD, ValueType::Text, "The password of the trust store"),
    option(KEYSTORE_PASSWORD, ValueType::Text, "The password of the key store"),
    option(AUTO_REGISTER, ValueType::Bool, "Whether a sink may register its schema"),
    refused(
        "avro-confluent.properties",
        "the registry's Java client is not used; set the format's own options",
    ),
];

/// The parsed options of a key or a value. It has no `Debug`, because it holds secrets.
#[derive(Clone)]
pub struct ConfluentOptions {
    /// Never empty. A login is part of the URL only if the user wrote it there.
    pub(super) urls: Vec<Url>,
    pub subject: Option<String>,
    /// The option `schema`, as written and parsed.
    pub(super) schema: Option<(String, Schema)>,
    pub(super) user_info: Option<String>,
    pub(super) token: Option<String>,
    pub(super) truststore: Option<PathBuf>,
    pub(super) keystore: Option<PathBuf>,
    pub(super) truststore_password: Option<String>,
    pub(super) keystore_password: Option<String>,
    pub(super) may_register: bool,
}

impl ConfluentOptions {
    /// Parses options whose `key.` or `value.` prefix was removed.
    pub fn of(options: TableOptions<'_>) -> Result<Self> {
        let renamed = |name: &str| {
            let old = || options.get(&format!("{NAME}.schema-registry.{name}"));
            options.get(&format!("{NAME}.{name}")).or_else(old).cloned()
        };
        let Some(urls) = renamed("url") else {
            return Err(Error::InvalidOption(format!(
                "format `{NAME}` needs the option `{NAME}.url`, with the prefix `key.` for a key: the address \
                 of the schema registry"
            )));
        };
        let schema = renamed("schema").map(|text| match Schema::parse(&text, &[]) {
            Ok(schema) => Ok((text, schema)),
            Err(reason) => {
                Err(Error::InvalidOption(format!("option `{NAME}.schema` is no Avro schema: {reason}")))
            }
        });
        check_login(options)?;
        Ok(Self {
            urls: urls.split(',').map(url).collect::<Result<_>>()?,
            subject: renamed("subject"),
            schema: schema.transpose()?,
            user_info: options.get(USER_INFO).cloned(),
            token: options.get(TOKEN).cloned(),
            truststore: options.get(TRUSTSTORE).map(PathBuf::from),
            keystore: options.get(KEYSTORE).map(PathBuf::from),
            truststore_password: options.get(TRUSTSTORE_PASSWORD).cloned(),
            keystore_password: options.get(KEYSTORE_PASSWORD).cloned(),
            may_register: options.value(AUTO_REGISTER).unwrap_or(true),
        })
    }
}

/// The error does not quote the URL, which may hold a password.
fn url(text: &str) -> Result<Url> {
    let url = Url::parse(text.trim()).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| {
        Error::InvalidOption(format!(
            "option `{NAME}.url` must be URLs such as `https://registry:8081`, separated by `,`"
        ))
    })
}

fn check_login(options: TableOptions<'_>) -> Result<()> {
    let invalid = |text: String| Err(Error::InvalidOption(text));
    let plain = |name: &str| options.text(name).filter(|value| !is_sealed(value));
    let has = |name: &str| options.contains_key(name);
    for (source, own_value, login) in
        [(BASIC_SOURCE, "USER_INFO", USER_INFO), (BEARER_SOURCE, "STATIC_TOKEN", TOKEN)]
    {
        match plain(source).map(str::to_ascii_uppercase).as_deref() {
            None => {}
            Some("URL") if source == BASIC_SOURCE => {}
            Some(value) if value == own_value && has(login) => {}
            Some(value) if value == own_value => {
                return invalid(format!("`{source}` = `{own_value}` needs `{login}`"));
            }
            Some(_) => {
                return invalid(format!(
                    "option `{source}` is not supported with this value; use `{own_value}`"
                ));
            }
        }
    }
    if has(USER_INFO) && has(TOKEN) {
        return invalid(format!("set one of `{USER_INFO}` and `{TOKEN}`, not both"));
    }
    if plain(USER_INFO).is_some_and(|login| !login.contains(':')) {
        return invalid(format!("option `{USER_INFO}` must be `user:password`"));
    }
    if plain(TOKEN).is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
        return invalid(format!("option `{TOKEN}` must be printable ASCII without spaces"));
    }
    Ok(())
}
