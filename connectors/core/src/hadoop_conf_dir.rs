//! Flink's catalog option `hadoop-conf-dir`. A process has one Hadoop configuration, so the directory must
//! describe the same file systems as that one.

use std::path::Path;

use thalweg_hadoop::conf::Conf;

use crate::{
    environment::Environment,
    error::{Error, Result},
    options::{OptionSpec, TableOptions, ValueType, option},
};

/// The declaration of the option.
pub const OPTION: OptionSpec =
    option("hadoop-conf-dir", ValueType::Text, "Site files that agree with those of the process");

/// Begins the options that name a Hadoop property. Iceberg's Flink catalog does not apply them either.
pub const PROPERTY_PREFIX: &str = "hadoop.";

/// The beginnings of the properties that decide where a path leads.
const ADDRESSES: [&str; 5] = [
    "fs.defaultFS",
    "fs.viewfs.mounttable.",
    "fs.s3a.endpoint",
    "dfs.ha.namenodes.",
    "dfs.namenode.rpc-address.",
];

/// Fails if the directory gives a file system another address than the process does.
pub fn check(env: &Environment, given: TableOptions<'_>) -> Result<()> {
    let Some(dir) = given.text(OPTION.name) else { return Ok(()) };
    let mut files = Vec::from(["core-site.xml", "hdfs-site.xml"].map(|name| Path::new(dir).join(name)));
    files.iter().try_for_each(|file| env.check_path(&file.to_string_lossy()))?;
    // The directory may exist only on the client's host.
    files.retain(|file| file.exists());
    let named = match env.file_systems.is_confined() {
        true => Conf::from_untrusted_files(&files),
        false => Conf::from_files(&files),
    };
    let named = named.map_err(|error| Error::InvalidOption(format!("option `{}`: {error}", OPTION.name)))?;
    let own = env.file_systems.settings().hadoop_conf.to_conf();
    for (name, value) in named.iter() {
        if is_other_address(&own, name, &value) {
            return Err(Error::InvalidOption(format!(
                "`{dir}` has another `{name}` than the Hadoop configuration of the process; set \
                 HADOOP_CONF_DIR to that directory, or remove the option `{}`",
                OPTION.name
            )));
        }
    }
    Ok(())
}

/// Fails if an option `hadoop.*` gives a file system another address than the process does.
pub fn check_properties(env: &Environment, given: TableOptions<'_>) -> Result<()> {
    for (option, value) in given.0 {
        let Some(name) = option.strip_prefix(PROPERTY_PREFIX) else { continue };
        if is_other_address(&env.file_systems.settings().hadoop_conf.to_conf(), name, value) {
            return Err(Error::InvalidOption(format!(
                "option `{option}` differs from the Hadoop configuration of the process; set `{name}` in \
                 the site files of HADOOP_CONF_DIR, or remove the option"
            )));
        }
    }
    Ok(())
}

fn is_other_address(own: &Conf, name: &str, value: &str) -> bool {
    ADDRESSES.iter().any(|start| name.starts_with(start))
        && value != "file:///"
        && own.get(name).as_deref() != Some(value)
}
