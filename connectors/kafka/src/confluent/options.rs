//! The options of the formats that have a schema registry, with Flink's names.

use std::path::PathBuf;

use reqwest::Url;
use thalweg_connector_core::{
    error::{Error, Result},
    options::{OptionSpec, TableOptions, ValueType, option, refused},
};
use thalweg_formats::avro::schema::Schema;
use thalweg_graph::secret::is_sealed;

/// The values of the `format` option.
pub const NAME: &str = "avro-confluent";
pub const DEBEZIUM_NAME: &str = "debezium-avro-confluent";

/// The ends of the options that name local files.
pub const FILE_OPTIONS: [&str; 2] =
    ["avro-confluent.ssl.truststore.location", "avro-confluent.ssl.keystore.location"];

pub const TRUSTSTORE: &str = "ssl.truststore.location";
pub const KEYSTORE: &str = "ssl.keystore.location";
const USER_INFO: &str = "basic-auth.user-info";
const BASIC_SOURCE: &str = "basic-auth.credentials-source";
const TOKEN: &str = "bearer-auth.token";
const BEARER_SOURCE: &str = "bearer-auth.credentials-source";

/// Declares the options under a format's name.
macro_rules! options_of {
    ($format:literal) => {
        &[
            option(
                concat!($format, ".url"),
                ValueType::Text,
                "The registry's URLs, separated by `,`. Required",
            ),
            option(
                concat!($format, ".subject"),
                ValueType::Text,
                "The subject to register under and to infer from. Default: `TOPIC-value` or `TOPIC-key`",
            ),
            option(
                concat!($format, ".schema"),
                ValueType::Text,
                "The schema to write. When reading, it gives defaults and aliases",
            ),
            option(concat!($format, ".schema-registry.url"), ValueType::Text, "Older names"),
            option(concat!($format, ".schema-registry.subject"), ValueType::Text, "Older names"),
            option(concat!($format, ".schema-registry.schema"), ValueType::Text, "Older names"),
            // Their names make these two options secrets, so a lasting table holds them encrypted.
            option(
                concat!($format, ".basic-auth.credentials-source"),
                ValueType::Text,
                "`USER_INFO` or `URL`",
            ),
            option(concat!($format, ".bearer-auth.credentials-source"), ValueType::Text, "`STATIC_TOKEN`"),
            option(
                concat!($format, ".basic-auth.user-info"),
                ValueType::Text,
                "`user:password`. The optional `basic-auth.credentials-source` is `USER_INFO` or `URL`",
            ),
            option(
                concat!($format, ".bearer-auth.token"),
                ValueType::Text,
                "A token. The optional `bearer-auth.credentials-source` is `STATIC_TOKEN`",
            ),
            option(
                concat!($format, ".ssl.truststore.location"),
                ValueType::Text,
                "JKS, PKCS12 or PEM. The trust store replaces the system's",
            ),
            option(
                concat!($format, ".ssl.keystore.location"),
                ValueType::Text,
                "JKS, PKCS12 or PEM. The trust store replaces the system's",
            ),
            option(concat!($format, ".ssl.truststore.password"), ValueType::Text, "The store's password"),
            option(concat!($format, ".ssl.keystore.password"), ValueType::Text, "The store's password"),
            option(
                concat!($format, ".properties.auto.register.schemas"),
                ValueType::Bool,
                "With `false`, a sink looks its schema up and needs only read access. Other `properties` \
                 are refused. Default: `true`",
            ),
            refused(
                concat!($format, ".properties"),
                "the registry's Java client is not used; set the format's own options",
            ),
        ]
    };
}

pub const OPTIONS: &[OptionSpec] = options_of!("avro-confluent");
pub const DEBEZIUM_OPTIONS: &[OptionSpec] = options_of!("debezium-avro-confluent");

/// The parsed options of a key or a value. It has no `Debug`, because it holds secrets.
#[derive(Clone)]
pub struct ConfluentOptions {
    /// The format's name, with which its options begin.
    pub(super) format: &'static str,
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
    pub fn of(format: &'static str, options: TableOptions<'_>) -> Result<Self> {
        let get = |name: &str| options.get(&format!("{format}.{name}"));
        let renamed = |name: &str| get(name).or_else(|| get(&format!("schema-registry.{name}"))).cloned();
        let Some(urls) = renamed("url") else {
            return Err(Error::InvalidOption(format!(
                "format `{format}` needs the option `{format}.url`, with the prefix `key.` for a key: the address \
                 of the schema registry"
            )));
        };
        let schema = renamed("schema").map(|text| match Schema::parse(&text, &[]) {
            Ok(schema) => Ok((text, schema)),
            Err(reason) => {
                Err(Error::InvalidOption(format!("option `{format}.schema` is no Avro schema: {reason}")))
            }
        });
        check_login(format, options)?;
        Ok(Self {
            format,
            urls: urls.split(',').map(|text| url(format, text)).collect::<Result<_>>()?,
            subject: renamed("subject"),
            schema: schema.transpose()?,
            user_info: get(USER_INFO).cloned(),
            token: get(TOKEN).cloned(),
            truststore: get(TRUSTSTORE).map(PathBuf::from),
            keystore: get(KEYSTORE).map(PathBuf::from),
            truststore_password: get("ssl.truststore.password").cloned(),
            keystore_password: get("ssl.keystore.password").cloned(),
            may_register: options
                .value(&format!("{format}.properties.auto.register.schemas"))
                .unwrap_or(true),
        })
    }
}

/// The error does not quote the URL, which may hold a password.
fn url(format: &str, text: &str) -> Result<Url> {
    let url = Url::parse(text.trim()).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| {
        Error::InvalidOption(format!(
            "option `{format}.url` must be URLs such as `https://registry:8081`, separated by `,`"
        ))
    })
}

fn check_login(format: &str, options: TableOptions<'_>) -> Result<()> {
    let invalid = |text: String| Err(Error::InvalidOption(text));
    let plain = |name: &str| options.text(&format!("{format}.{name}")).filter(|value| !is_sealed(value));
    let has = |name: &str| options.contains_key(&format!("{format}.{name}"));
    for (source, own_value, login) in
        [(BASIC_SOURCE, "USER_INFO", USER_INFO), (BEARER_SOURCE, "STATIC_TOKEN", TOKEN)]
    {
        match plain(source).map(str::to_ascii_uppercase).as_deref() {
            None => {}
            Some("URL") if source == BASIC_SOURCE => {}
            Some(value) if value == own_value && has(login) => {}
            Some(value) if value == own_value => {
                return invalid(format!("`{format}.{source}` = `{own_value}` needs `{format}.{login}`"));
            }
            Some(_) => {
                return invalid(format!(
                    "option `{format}.{source}` is not supported with this value; use `{own_value}`"
                ));
            }
        }
    }
    if has(USER_INFO) && has(TOKEN) {
        return invalid(format!("set one of `{format}.{USER_INFO}` and `{format}.{TOKEN}`, not both"));
    }
    if plain(USER_INFO).is_some_and(|login| !login.contains(':')) {
        return invalid(format!("option `{format}.{USER_INFO}` must be `user:password`"));
    }
    if plain(TOKEN).is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
        return invalid(format!("option `{format}.{TOKEN}` must be printable ASCII without spaces"));
    }
    Ok(())
}
