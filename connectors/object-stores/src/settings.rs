//! Collects the settings of one bucket from a Hadoop site's properties, the process's options and its
//! environment.
//!
//! A setting for the bucket overrides a general one. Within each of the two, an option overrides a property.

use std::{collections::BTreeMap, env, path::PathBuf};

use thalweg_connector_core::{
    error::{Error, Result},
    storage::objects::bucket::StorageSettings,
};
use thalweg_graph::{options::Value, secret::masked_value};
use url::Url;

/// The keys that all kinds of store have.
const COMMON_KEYS: [&str; 3] = ["ca-file", "connection.timeout", "retry-timeout"];

/// The setting names of one kind of store. A key is a name without its prefix.
pub struct SettingNames {
    /// Later prefixes override earlier ones. Messages use the last.
    pub prefixes: &'static [&'static str],
    pub keys: &'static [&'static str],
    /// Other spellings, each with its key.
    pub aliases: &'static [(&'static str, &'static str)],
    pub unsupported: &'static [Unsupported],
}

/// A key that changes where, how or as whom data is written, and so must not be ignored.
pub struct Unsupported {
    pub key: &'static str,
    /// The value that turns the feature off, if there is one.
    pub off: &'static str,
    pub advice: &'static str,
}

/// What a name has before and after its key, if it is meant for the bucket.
#[derive(Default)]
pub struct Scope {
    pub before: String,
    pub after: String,
}

/// An option, a property or a variable that is set. It has no `Debug`, because the value may be a secret.
#[derive(Clone)]
pub struct Setting {
    /// The name as it was written.
    pub name: String,
    pub value: String,
    pub is_option: bool,
    /// A setting overrides those of a lower rank.
    pub rank: usize,
}

impl Setting {
    pub fn parse<T: Value>(&self) -> Result<T> {
        T::parse(&self.value).ok_or_else(|| self.invalid(T::EXPECTED))
    }

    /// Parses the URL of a server, and returns it without a trailing slash.
    pub fn url(&self, default_scheme: &str) -> Result<String> {
        let url = match self.value.contains("://") {
            true => Url::parse(&self.value),
            false => Url::parse(&format!("{default_scheme}://{}", self.value)),
        };
        let is_plain = |url: &Url| {
            let extras = [url.query(), url.fragment(), url.password()];
            matches!(url.scheme(), "http" | "https")
                && extras.iter().all(Option::is_none)
                && url.username().is_empty()
                && url.as_str().parse::<http::Uri>().is_ok()
        };
        match url {
            Ok(url) if is_plain(&url) => Ok(url.as_str().trim_end_matches('/').to_owned()),
            _ => Err(self.invalid("a URL such as `https://host:9000`")),
        }
    }

    pub fn invalid(&self, expected: &str) -> Error {
        // A query may be a signature, whatever the setting's name.
        let shown = masked_value(&self.name, self.value.split('?').next().unwrap_or_default());
        Error::InvalidOption(format!("`{}` cannot be `{shown}`: expected {expected}", self.name))
    }
}

/// A process's environment variables.
#[derive(Default)]
pub struct Variables(BTreeMap<String, String>);

impl Variables {
    pub fn of_process() -> Self {
        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        Self(env::vars_os().filter_map(text).collect())
    }
}

/// The settings of one bucket.
pub struct Settings<'a> {
    pub process: &'a StorageSettings,
    names: &'static SettingNames,
    by_key: BTreeMap<&'a str, Setting>,
    variables: Variables,
}

impl<'a> Settings<'a> {
    /// Collects the general settings and those of the `scopes`, of which later ones override earlier ones.
    pub fn collect(
        names: &'static SettingNames,
        scopes: &[Scope],
        process: &'a StorageSettings,
        variables: Variables,
    ) -> Result<Self> {
        let (general, mut by_key, mut rank) = (Scope::default(), BTreeMap::new(), 0);
        for scope in [&general].into_iter().chain(scopes) {
            for (given, is_option) in [(&process.hadoop_conf.0, false), (&process.options.0, true)] {
                rank += 1;
                for prefix in names.prefixes {
                    for (name, value) in given {
                        let key = name.strip_prefix(prefix).and_then(|rest| rest.strip_prefix(&scope.before));
                        let Some(key) = key.and_then(|rest| rest.strip_suffix(&scope.after)) else {
                            continue;
                        };
                        let key =
                            names.aliases.iter().find(|alias| alias.0 == key).map_or(key, |alias| alias.1);
                        let value = value.trim().to_owned();
                        by_key.insert(key, Setting { name: name.clone(), value, is_option, rank });
                    }
                }
            }
        }
        by_key.retain(|_, setting| !setting.value.is_empty());
        let settings = Self { process, names, by_key, variables };
        settings.refuse_unsupported()?;
        settings.warn_of_unknown_options();
        Ok(settings)
    }

    /// Returns the prefix with which messages name options, such as `s3.`.
    pub fn prefix(&self) -> &'static str {
        self.names.prefixes.last().expect("every store has a prefix")
    }

    pub fn get(&self, key: &str) -> Option<Setting> {
        debug_assert!(
            self.names.keys.contains(&key) || COMMON_KEYS.contains(&key),
            "`{key}` is not declared"
        );
        self.by_key.get(key).cloned()
    }

    pub fn value(&self, key: &str) -> Option<String> {
        self.get(key).map(|setting| setting.value)
    }

    pub fn parse<T: Value>(&self, key: &str) -> Result<Option<T>> {
        self.get(key).map(|setting| setting.parse()).transpose()
    }

    /// Returns a setting that `cause` makes necessary.
    pub fn require(&self, key: &str, cause: &Setting) -> Result<Setting> {
        self.get(key).ok_or_else(|| {
            Error::InvalidOption(format!("`{}` also needs the option `{}{key}`", cause.name, self.prefix()))
        })
    }

    /// Returns the first of the environment variables that is set.
    pub fn variable(&self, names: &[&str]) -> Option<Setting> {
        names.iter().find_map(|name| {
            let value =
                self.variables.0.get(*name).map(|value| value.trim()).filter(|value| !value.is_empty())?;
            Some(Setting { name: (*name).to_owned(), value: value.to_owned(), is_option: false, rank: 0 })
        })
    }

    /// Returns a path within the user's home directory.
    pub fn in_home(&self, path: &str) -> Option<PathBuf> {
        self.variable(&["HOME"]).map(|home| PathBuf::from(home.value).join(path))
    }

    fn refuse_unsupported(&self) -> Result<()> {
        for Unsupported { key, off, advice } in self.names.unsupported {
            if let Some(setting) =
                self.by_key.get(key).filter(|setting| !setting.value.eq_ignore_ascii_case(off))
            {
                return Err(Error::Unsupported(format!("`{}` is not supported; {advice}", setting.name)));
            }
        }
        Ok(())
    }

    /// A site's properties also tune Hadoop's own client, so only options are checked.
    fn warn_of_unknown_options(&self) {
        let SettingNames { keys, aliases, unsupported, .. } = self.names;
        let known = keys.iter().chain(&COMMON_KEYS).chain(aliases.iter().map(|alias| &alias.0));
        let known = known.chain(unsupported.iter().map(|unsupported| &unsupported.key));
        for (key, setting) in &self.by_key {
            // The name may have a bucket before the key, or an account after it.
            if setting.is_option && !known.clone().any(|known| key.ends_with(known) || key.starts_with(known))
            {
                tracing::warn!("the option `{}` has no effect", setting.name);
            }
        }
    }
}

#[cfg(test)]
pub mod given {
    use thalweg_connector_core::storage::hdfs::conf::HadoopConf;

    use super::*;

    /// Parses words of the form `name=value`. Those in capitals are variables, those after `site:` are Hadoop
    /// properties, and the others are options.
    pub fn parse(words: &str) -> (StorageSettings, Variables) {
        let [mut site, mut options, mut variables] = [(); 3].map(|()| BTreeMap::new());
        for (name, value) in words.split_whitespace().map(|word| word.split_once('=').unwrap()) {
            let (map, name) = match name.strip_prefix("site:") {
                Some(name) => (&mut site, name),
                None if name.starts_with(char::is_uppercase) => (&mut variables, name),
                None => (&mut options, name),
            };
            map.insert(name.to_owned(), value.to_owned());
        }
        let options = thalweg_graph::Options(options);
        (
            StorageSettings { hadoop_conf: HadoopConf(site), options, ..Default::default() },
            Variables(variables),
        )
    }
}
