//! Loads options from `config.yaml` (nested or flat) or Flink's older `flink-conf.yaml`, then
//! `$THALWEG_OPTIONS`, then `-D key=value`. Later sources win.
//!
//! Unknown names produce warnings, and so do Flink options that are mapped to one of ours.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, anyhow, bail};
use serde_yaml_ng::Value;
use thalweg_graph::{
    options::{self, MemorySize, Options, Value as _},
    text_file::{explain_yaml_error, into_text},
    unknown_options,
};

/// Configuration file names, in order of preference.
const FILE_NAMES: [&str; 2] = ["config.yaml", "flink-conf.yaml"];
/// Environment variables that name the configuration directory, in order of preference.
const FOLDER_VARIABLES: [&str; 2] = ["THALWEG_CONF_DIR", "FLINK_CONF_DIR"];

/// Options whose items are separated by semicolons, as in Flink.
const SEMICOLON_LISTS: [&str; 8] = [
    options::YARN_SHIP_FILES.name,
    options::YARN_SHIP_ARCHIVES.name,
    options::YARN_PROVIDED_LIB_DIRS.name,
    options::EXTERNAL_RESOURCES.name,
    options::KERBEROS_FILE_SYSTEMS.name,
    options::KUBERNETES_JOB_MANAGER_TOLERATIONS.name,
    options::KUBERNETES_WORKER_TOLERATIONS.name,
    options::KUBERNETES_SECRET_VARIABLES.name,
];

/// The flags that set options.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ConfigArgs {
    /// Configuration file, or a directory with `config.yaml` [default: $THALWEG_CONF_DIR, $FLINK_CONF_DIR, or
    /// `../conf` relative to the binary]
    #[arg(long, value_name = "PATH")]
    pub config: Option<PathBuf>,

    /// Sets an option, overriding the configuration file
    #[arg(short = 'D', value_name = "KEY=VALUE", value_parser = key_and_value, help_heading = "Engine options")]
    pub define: Vec<(String, String)>,
}

impl ConfigArgs {
    /// Returns the value that `-D` gives an option.
    #[doc(hidden)]
    pub fn value_of(&self, name: &str) -> Option<&str> {
        self.define.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

/// Validated options, and one-line warnings to show to the user.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Config {
    pub options: Options,
    pub warnings: Vec<String>,
}

#[doc(hidden)]
pub fn key_and_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => Ok((key.trim().to_owned(), value.trim().to_owned())),
        _ => Err(format!("`{text}` is not `key=value`")),
    }
}

/// Reads, merges and validates the options from all sources.
pub fn load(args: &ConfigArgs) -> Result<Config> {
    let file = match find(args.config.as_deref())? {
        Some(path) => read(&path)?,
        None => BTreeMap::new(),
    };
    let environment = parse_environment(&env::var(options::ENVIRONMENT).unwrap_or_default())?;
    let Options(mut options) = Options(file)
        .with_current_names()
        .overridden_by(&Options::from_iter(environment))
        .overridden_by(&Options::from_iter(args.define.clone()));
    let mut warnings = map_flink_names(&mut options);
    warnings.extend(check(&options)?);
    Ok(Config { options: Options(options), warnings })
}

/// Returns only the job options set with `-D`.
pub fn defined(args: &ConfigArgs) -> Options {
    let mut options = args.define.iter().cloned().collect();
    map_flink_names(&mut options);
    Options(options).with_current_names().of_jobs()
}

/// Parses the value of [`options::ENVIRONMENT`].
fn parse_environment(text: &str) -> Result<Vec<(String, String)>> {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    // The line may hold a secret, so the error does not quote it.
    let pairs = lines.map(|line| key_and_value(line).ok().context("a line is not `key=value`"));
    pairs.collect::<Result<_>>().with_context(|| format!("the variable {}", options::ENVIRONMENT))
}

/// Finds the configuration file. A location named by a flag or variable must exist; the default one need not.
#[doc(hidden)]
pub fn find(named: Option<&Path>) -> Result<Option<PathBuf>> {
    if let Some(path) = named {
        return match in_folder(path) {
            Some(file) => Ok(Some(file)),
            None if path.is_dir() => bail!("there is no `config.yaml` in `{}`", path.display()),
            None => bail!("there is no configuration file `{}`", path.display()),
        };
    }
    for variable in FOLDER_VARIABLES {
        let Some(folder) = env::var_os(variable).filter(|folder| !folder.is_empty()) else { continue };
        let folder = PathBuf::from(folder);
        return match in_folder(&folder) {
            Some(file) => Ok(Some(file)),
            None => bail!("{variable} is `{}`, and there is no `config.yaml` in it", folder.display()),
        };
    }
    let default_dir =
        thalweg_deploy::own_binary().ok().and_then(|binary| Some(binary.parent()?.parent()?.join("conf")));
    Ok(default_dir.and_then(|folder| in_folder(&folder)))
}

fn in_folder(path: &Path) -> Option<PathBuf> {
    if path.is_file() {
        return Some(path.to_owned());
    }
    FILE_NAMES.iter().map(|name| path.join(name)).find(|file| file.is_file())
}

fn read(path: &Path) -> Result<BTreeMap<String, String>> {
    let text =
        fs::read(path).and_then(into_text).with_context(|| format!("cannot read `{}`", path.display()))?;
    if path.file_name().is_some_and(|name| name == "flink-conf.yaml") {
        return Ok(parse_flink_conf(&text));
    }
    parse_yaml(&text).with_context(|| format!("`{}` is not a configuration file", path.display()))
}

/// Flattens YAML: nested keys are joined with dots and lists with their option's separator.
fn parse_yaml(text: &str) -> Result<BTreeMap<String, String>> {
    let mut options = BTreeMap::new();
    match serde_yaml_ng::from_str(text).map_err(|error| anyhow!(explain_yaml_error(text, &error)))? {
        Value::Null => {}
        Value::Mapping(mapping) => flatten("", &Value::Mapping(mapping), &mut options)?,
        _ => bail!("expected `key: value` lines"),
    }
    Ok(options)
}

fn flatten(prefix: &str, value: &Value, options: &mut BTreeMap<String, String>) -> Result<()> {
    if let Value::Mapping(mapping) = value {
        for (key, value) in mapping {
            let key = scalar(key).context("a key is not text")?;
            let path = if prefix.is_empty() { key } else { format!("{prefix}.{key}") };
            flatten(&path, value, options)?;
        }
        return Ok(());
    }
    if let Value::Sequence(items) = value {
        let items = items.iter().map(scalar).collect::<Option<Vec<_>>>();
        let items = items.with_context(|| format!("`{prefix}` must be a list of plain values"))?;
        let separator = if SEMICOLON_LISTS.contains(&prefix) { ";" } else { "," };
        options.insert(prefix.to_owned(), items.join(separator));
    } else if let Some(text) = scalar(value) {
        options.insert(prefix.to_owned(), text);
    }
    Ok(())
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::Bool(value) => Some(value.to_string()),
        Value::Number(value) => Some(value.to_string()),
        Value::String(value) => Some(value.clone()),
        _ => None,
    }
}

/// Parses the format of Flink before 1.19: `key: value` lines that are not quite YAML. Skips other lines, as
/// Flink does.
fn parse_flink_conf(text: &str) -> BTreeMap<String, String> {
    text.lines()
        .filter_map(|line| line.split('#').next().unwrap_or("").trim().split_once(": "))
        .map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()))
        .filter(|(key, value)| !key.is_empty() && !value.is_empty())
        .collect()
}

/// Renames the Flink options that only processes read, and returns warnings. A value set under our name wins.
fn map_flink_names(options: &mut BTreeMap<String, String>) -> Vec<String> {
    let mut warnings = map_memory(options);
    let renamed = [
        (options::REST_ADDRESS.name, "jobmanager.rpc.address"),
        (options::REST_PORT.name, "rest.bind-port"),
        (options::KERBEROS_KEYTAB.name, "security.keytab"),
        (options::KERBEROS_PRINCIPAL.name, "security.principal"),
        (options::KERBEROS_FILE_SYSTEMS.name, "yarn.security.kerberos.additionalFileSystems"),
        (options::TOKEN_RENEWAL_RATIO.name, "security.kerberos.tokens.renewal.time-ratio"),
        (options::TOKEN_RETRY_BACKOFF.name, "security.kerberos.tokens.renewal.retry.backoff"),
        (options::KUBERNETES_IMAGE.name, "kubernetes.container.image"),
        (options::KUBERNETES_POD_TEMPLATE.name, "kubernetes.pod-template-file"),
        (options::KUBERNETES_JOB_MANAGER_CPU.name, "kubernetes.jobmanager.cpu"),
        (options::KUBERNETES_WORKER_CPU.name, "kubernetes.taskmanager.cpu"),
    ];
    for (ours, theirs) in renamed {
        let Some(value) = options.remove(theirs) else { continue };
        if !options.contains_key(ours) {
            warnings.push(format!("`{theirs}` is taken as `{ours}`"));
            options.insert(ours.to_owned(), value);
        }
    }
    warnings
}

/// Maps Flink's many memory options to our single one. Uses a total if one is set, otherwise the sum of the
/// parts.
fn map_memory(options: &mut BTreeMap<String, String>) -> Vec<String> {
    const TOTALS: [&str; 2] = ["taskmanager.memory.flink.size", "taskmanager.heap.size"];
    const PARTS: [&str; 2] = ["taskmanager.memory.task.heap.size", "taskmanager.memory.managed.size"];
    let ours = options::PROCESS_MEMORY.name;
    let theirs: Vec<String> = options
        .keys()
        .filter(|key| key.starts_with("taskmanager.memory.") || key.starts_with("taskmanager.heap."))
        .filter(|key| *key != ours)
        .cloned()
        .collect();
    let taken: BTreeMap<String, String> = theirs.iter().filter_map(|key| options.remove_entry(key)).collect();
    if taken.is_empty() {
        return Vec::new();
    }
    let names = theirs.join("`, `");
    if options.contains_key(ours) {
        return vec![format!("a worker's memory is one number, `{ours}`; without effect: `{names}`")];
    }
    let bytes = |key: &str| taken.get(key).and_then(|text| MemorySize::parse(text)).map(|size| size.0);
    let total = TOTALS.iter().find_map(|key| bytes(key));
    let parts = || PARTS.iter().filter_map(|key| bytes(key)).reduce(u64::saturating_add);
    match total.or_else(parts) {
        Some(bytes) => {
            options.insert(ours.to_owned(), bytes.to_string());
            vec![format!("a worker's memory is one number: `{names}` taken as `{ours}` = {} mb", bytes >> 20)]
        }
        None => vec![format!("a worker's memory is one number, `{ours}`; without effect: `{names}`")],
    }
}

/// Fails on an invalid value and returns warnings for unknown names.
fn check(options: &BTreeMap<String, String>) -> Result<Vec<String>> {
    for (name, value) in options {
        options::check(name, value)?;
    }
    Ok(unknown_options::warnings(options.keys()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(options: &[(&str, &str)]) -> BTreeMap<String, String> {
        options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_byte_order_mark_is_no_part_of_the_first_key() {
        let folder = tempfile::tempdir().unwrap();
        let text = "\u{feff}a: 1\r\nb: 2\r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for path in FILE_NAMES.map(|name| folder.path().join(name)) {
            for bytes in [text.as_bytes(), utf16.as_slice()] {
                fs::write(&path, bytes).unwrap();
                assert_eq!(read(&path).unwrap(), pairs(&[("a", "1"), ("b", "2")]));
            }
        }
    }

    #[test]
    fn nested_and_flat_yaml_say_the_same() {
        let nested = "rest:\n  port: 9000\n  address: host\nio:\n  tmp:\n    dirs: [/a, /b]\nempty:\n";
        let flat = "rest.port: 9000\nrest.address: host\nio.tmp.dirs: /a,/b\n";
        let expected = pairs(&[("io.tmp.dirs", "/a,/b"), ("rest.address", "host"), ("rest.port", "9000")]);
        assert_eq!(parse_yaml(nested).unwrap(), expected);
        assert_eq!(parse_yaml(flat).unwrap(), expected);
        assert_eq!(parse_yaml("yarn.ship-files: [a, b]").unwrap(), pairs(&[("yarn.ship-files", "a;b")]));
        assert!(parse_yaml("").unwrap().is_empty());
        assert!(parse_yaml("- a").is_err());
        assert!(parse_yaml("a: [").is_err());
    }

    #[test]
    fn the_old_file_is_read_line_by_line() {
        let text = "# comment\nrest.port: 9000 # why\nenv.java.opts: -Dx: y\n\tnot a pair\nempty: \n";
        assert_eq!(parse_flink_conf(text), pairs(&[("env.java.opts", "-Dx: y"), ("rest.port", "9000")]));
    }

    #[test]
    fn memory_options_become_one_number() {
        let mut options = pairs(&[
            ("taskmanager.memory.task.heap.size", "1g"),
            ("taskmanager.memory.managed.size", "512m"),
            ("taskmanager.memory.network.max", "64m"),
        ]);
        let warnings = map_flink_names(&mut options);
        assert_eq!(options, pairs(&[("taskmanager.memory.process.size", &(1536_u64 << 20).to_string())]));
        assert_eq!(warnings.len(), 1);

        let mut options =
            pairs(&[("taskmanager.memory.process.size", "4g"), ("taskmanager.memory.flink.size", "3g")]);
        map_flink_names(&mut options);
        assert_eq!(options, pairs(&[("taskmanager.memory.process.size", "4g")]));
    }

    #[test]
    fn unknown_names_warn_and_wrong_values_fail() {
        let warnings = check(&pairs(&[
            ("rest.prot", "1"),
            ("metrics.reporter.prom.port", "9249"),
            ("nonsense", "x"),
            ("flink.hadoop.dfs.replication", "1"),
            ("containerized.master.env.TZ", "UTC"),
            ("external-resource.gpu.amount", "1"),
            ("rest.port", "1"),
        ]))
        .unwrap();
        assert_eq!(
            warnings,
            [
                "unknown option `nonsense`",
                "unknown option `rest.prot`; did you mean `rest.port`?",
                "options without effect here: `metrics.reporter.prom.port`",
            ]
        );
        assert!(check(&pairs(&[("rest.port", "http")])).is_err());
    }

    #[test]
    fn the_environment_has_lines_and_a_wrong_one_is_not_repeated() {
        let options = parse_environment("a.secret=x=y\n\nb=1\n").unwrap();
        assert_eq!(options, [("a.secret".to_owned(), "x=y".to_owned()), ("b".to_owned(), "1".to_owned())]);
        let error = format!("{:#}", parse_environment("hunter2").unwrap_err());
        assert!(error.contains("THALWEG_OPTIONS") && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn the_command_line_wins_over_the_file() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(
            folder.path().join("config.yaml"),
            "rest:\n  port: 1\nparallelism.default: 3\nrestart-strategy.type: fixed-delay\n",
        )
        .unwrap();
        let define = Vec::from_iter(pairs(&[("rest.port", "2"), ("restart-strategy", "none")]));
        let args = ConfigArgs { config: Some(folder.path().to_owned()), define };
        let config = load(&args).unwrap();
        assert_eq!(
            config.options.0,
            pairs(&[("parallelism.default", "3"), ("rest.port", "2"), ("restart-strategy.type", "none")])
        );
        assert!(load(&ConfigArgs { config: Some(folder.path().join("none")), define: vec![] }).is_err());
    }
}
