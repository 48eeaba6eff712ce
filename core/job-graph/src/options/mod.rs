//! Configuration options: a flat string map filled from `config.yaml`, `-D key=value` and `SET`, and read
//! through typed keys. Options have Flink's names where Flink has one.

use std::{borrow::Cow, collections::BTreeMap, path::PathBuf};

use serde::{Deserialize, Serialize};

use crate::secret::masked_value;

mod choice;
mod keys;
mod flink;

pub use choice::*;
pub use flink::{aliased_by, current_name, is_harmless};
pub use keys::*;

pub use crate::option_value::{MemorySize, Percent, Value};

/// An environment variable with one `key=value` option per line. The command line overrides it. Use it for
/// secrets, because every user of a host can see a process's arguments.
pub const ENVIRONMENT: &str = "THALWEG_OPTIONS";

/// The option of a job graph that names the user who has submitted the job. The JobManager replaces any value that
/// a client gives. It is absent if the caller has no name.
pub const OWNER: &str = "$internal.owner";
/// The paths to which the cluster's rules limit the owner, with commas between them. Absent if they set no limit.
pub const OWNER_PATHS: &str = "$internal.owner.paths";
/// The same for hosts.
pub const OWNER_HOSTS: &str = "$internal.owner.hosts";
/// Present if the owner may not run user code.
pub const OWNER_NO_USER_CODE: &str = "$internal.owner.no-user-code";
/// When a run of the script's schedule has last failed or was cancelled, in milliseconds since the Unix epoch.
pub const RUN_FAILED_AT: &str = "$internal.run-failed-at";

/// The start of the name of an option that is a variable of HiveQL, as `--hivevar` sets it.
pub const HIVEVAR: &str = "hivevar.";
/// The same for an option of Hive or Spark, as `--hiveconf` sets it.
pub const HIVECONF: &str = "hiveconf.";

/// Option values by name, as strings. [`check`] validates them, and a [`Key`] reads them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Options(pub BTreeMap<String, String>);

/// The error for a value that an option does not accept.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("option `{key}` cannot be `{value}`: expected {expected}")]
pub struct InvalidValue {
    pub key: String,
    pub value: String,
    pub expected: String,
}

/// A known option with the type of its value.
#[derive(Debug, Clone, Copy)]
pub struct Key<T> {
    pub name: &'static str,
    /// Empty if the option has no default.
    pub default: &'static str,
    /// The description in `docs/configuration.md`.
    pub doc: &'static str,
    parse: fn(&str) -> Option<T>,
}

/// The enum for an option whose key is a `Key<String>`. Read it with [`Options::choice`].
///
/// These keys are public and cannot change their type. Declare a new option with its enum directly, like
/// [`STATE_BACKEND`].
pub trait Choice: Value {
    const KEY: Key<String>;
}

impl Options {
    /// Returns an option's value, or its default if it is not set.
    pub fn get<T: Value>(&self, key: &Key<T>) -> Result<T, InvalidValue> {
        let text = self.0.get(key.name).map_or(key.default, String::as_str);
        (key.parse)(text).ok_or_else(|| invalid::<T>(key.name, text))
    }

    /// Returns an option's value, or `None` if it is not set.
    pub fn get_optional<T: Value>(&self, key: &Key<T>) -> Result<Option<T>, InvalidValue> {
        let Some(text) = self.0.get(key.name) else { return Ok(None) };
        (key.parse)(text).map(Some).ok_or_else(|| invalid::<T>(key.name, text))
    }

    /// Returns the value of the option that the enum `T` belongs to, or its default if it is not set.
    pub fn choice<T: Choice>(&self) -> Result<T, InvalidValue> {
        let text = self.get(&T::KEY)?;
        T::parse(&text).ok_or_else(|| invalid::<T>(T::KEY.name, &text))
    }

    /// Returns the options that sessions and jobs may see: all except `security.*`, credentials and the options
    /// of object stores.
    pub fn of_jobs(&self) -> Options {
        let options = self.0.iter().filter(|(name, _)| !is_operators(name) && !is_object_store(name));
        Options(options.map(|(name, value)| (name.clone(), value.clone())).collect())
    }

    /// Returns the value of [`OWNER`].
    pub fn owner(&self) -> Option<&str> {
        self.0.get(OWNER).map(String::as_str)
    }

    /// Returns the options with their secrets masked.
    pub fn masked(&self) -> Options {
        self.0.iter().map(|(name, value)| (name, masked_value(name, value))).collect()
    }

    /// Returns the directories in `io.tmp.dirs`. An empty list means the system's temporary directory.
    pub fn tmp_dirs(&self) -> Result<Vec<PathBuf>, InvalidValue> {
        let folders: String = self.get(&TMP_DIRS)?;
        let folders = folders.split(',').map(str::trim).filter(|folder| !folder.is_empty());
        Ok(folders.map(PathBuf::from).collect())
    }

    /// Returns the length of all names and values.
    pub fn bytes(&self) -> usize {
        self.0.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    /// Sets an option, or with `None` removes it.
    pub fn set_or_remove(&mut self, name: &str, value: Option<&str>) {
        match value {
            Some(value) => self.0.insert(name.to_owned(), value.to_owned()),
            None => self.0.remove(name),
        };
    }

    /// Returns the options that `RESET 'key'` resets. For HiveQL's `RESET`, `key` may have several lines, and
    /// `hiveconf.*` means all options of Hive and Spark.
    pub fn reset_by(&self, key: &str) -> Vec<String> {
        if key.strip_suffix('*') == Some(HIVECONF) {
            return self.0.keys().filter(|name| name.starts_with(HIVECONF)).cloned().collect();
        }
        key.split('\n').flat_map(|name| [aliased_by(name), Some(name)]).flatten().map(str::to_owned).collect()
    }

    /// Replaces the options that name and limit the owner by those of `source`.
    pub fn set_owner_from(&mut self, source: &Options) {
        for name in [OWNER, OWNER_PATHS, OWNER_HOSTS, OWNER_NO_USER_CODE] {
            self.set_or_remove(name, source.0.get(name).map(String::as_str));
        }
    }

    /// Returns the options without those that name and limit the owner.
    pub fn without_owner(mut self) -> Options {
        self.set_owner_from(&Options::default());
        self
    }

    /// Merges two sets of options. Values in `other` win, also those under an alias.
    pub fn overridden_by(&self, other: &Options) -> Options {
        let mut merged = self.clone();
        merged.0.extend(other.clone().with_current_names().0);
        merged
    }
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Options {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        Options(pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
    }
}

/// Returns whether an option is reserved for the cluster's administrator. Sessions and jobs can neither set
/// nor see such an option.
pub fn is_operators(name: &str) -> bool {
    name.starts_with("security.") || name.starts_with("rest.token") || name == MESOS_SECRET.name
}

/// Returns whether an option configures S3, Google Cloud Storage or Azure. Processes read such options when
/// they start, so jobs neither carry nor see them.
pub fn is_object_store(name: &str) -> bool {
    const PREFIXES: [&str; 8] =
        ["s3.", "s3a.", "gs.", "fs.s3.", "fs.s3a.", "fs.gs.", "fs.azure.", "google.cloud.auth."];
    let name = name.strip_prefix("flink.hadoop.").unwrap_or(name);
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn invalid<T: Value>(key: &str, value: &str) -> InvalidValue {
    InvalidValue {
        key: key.to_owned(),
        value: value.to_owned(),
        expected: T::expected_instead_of(value).into_owned(),
    }
}

/// A known option with its type erased, for validation, listing and docs.
#[derive(Debug, Clone, Copy)]
pub struct KnownOption {
    pub name: &'static str,
    /// Empty if the option has no default.
    pub default: &'static str,
    pub doc: &'static str,
    check: fn(&str) -> Option<Cow<'static, str>>,
}

impl KnownOption {
    /// Returns values to offer: all of an option that takes a few words, otherwise its default.
    pub fn examples(&self) -> Vec<&'static str> {
        // No choice accepts this, and the answer quotes those that it does.
        let expected = (self.check)("\0").filter(|expected| expected.starts_with('`'));
        match expected {
            Some(Cow::Borrowed(words)) => words.split('`').skip(1).step_by(2).collect(),
            _ => [self.default].into_iter().filter(|default| !default.is_empty()).collect(),
        }
    }
}

/// Validates a value and returns whether the option is known.
///
/// An unknown name is not an error, because Flink scripts set many options that have no meaning here.
pub fn check(name: &str, value: &str) -> Result<bool, InvalidValue> {
    let Some(known) = KNOWN.iter().find(|known| known.name == name) else { return Ok(false) };
    match (known.check)(value) {
        None => Ok(true),
        Some(expected) => Err(InvalidValue {
            key: name.to_owned(),
            value: value.to_owned(),
            expected: expected.into_owned(),
        }),
    }
}

/// Suggests a known option for a misspelled name.
pub fn nearest(name: &str) -> Option<&'static str> {
    crate::table::nearest(name, KNOWN.iter().map(|known| known.name))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn every_default_is_a_value_of_its_option() {
        for known in KNOWN {
            assert_eq!(check(known.name, known.default), Ok(true), "{}", known.name);
        }
    }

    #[test]
    fn every_example_is_a_value_of_its_option() {
        for known in KNOWN {
            for example in known.examples() {
                assert_eq!(check(known.name, example), Ok(true), "{}", known.name);
            }
        }
    }

    #[test]
    fn choices_have_defaults_ignore_case_and_accept_flinks_aliases() {
        let defaults = Options::default();
        assert_eq!(defaults.choice(), Ok(ExecutionMode::Automatic));
        assert_eq!(defaults.choice(), Ok(ShuffleMode::Automatic));
        assert_eq!(defaults.choice(), Ok(CheckpointRetention::OnFailure));
        assert_eq!(defaults.choice(), Ok(NotNullEnforcer::Error));
        assert_eq!(defaults.choice(), Ok(HighAvailability::None));
        assert_eq!(defaults.choice(), Ok(RestartStrategyKind::ExponentialDelay));
        assert_eq!(defaults.choice(), Ok(ResultMode::Tableau));

        let options = Options::from_iter([
            ("execution.runtime-mode", "streaming"),
            ("restart-strategy.type", "Disable"),
            ("state.backend.type", " RocksDB "),
            ("table.exec.sink.not-null-enforcer", "skip"),
        ]);
        assert_eq!(options.choice(), Ok(ExecutionMode::Streaming));
        assert_eq!(options.choice(), Ok(RestartStrategyKind::None));
        assert_eq!(options.get(&STATE_BACKEND), Ok(StateBackend::Lsm));
        assert_eq!(
            options.choice::<NotNullEnforcer>().unwrap_err().to_string(),
            "option `table.exec.sink.not-null-enforcer` cannot be `skip`: expected `ERROR` or `DROP`"
        );
    }

    #[test]
    fn durations_and_sizes_take_flinks_units() {
        assert_eq!(Duration::parse("5 min"), Some(Duration::from_secs(300)));
        assert_eq!(Duration::parse("250"), Some(Duration::from_millis(250)));
        assert_eq!(Duration::parse("min"), None);
        assert_eq!(MemorySize::parse("128 MB"), Some(MemorySize(128 << 20)));
        assert_eq!(MemorySize::parse("99999999999999 tb"), None);
    }

    #[test]
    fn a_wrong_value_says_what_is_expected() {
        let options: Options = [("rest.port", "http")].into_iter().collect();
        let error = options.get(&REST_PORT).unwrap_err();
        assert_eq!(
            error.to_string(),
            "option `rest.port` cannot be `http`: expected a whole number from 0 to 4294967295"
        );
        assert_eq!(nearest("rest.prot"), Some("rest.port"));
    }
}
