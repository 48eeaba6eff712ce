//! The Hadoop client configuration, in the form that `hdfs-native` takes.

use std::{collections::BTreeMap, path::Path, time::Duration};

use thalweg_hadoop::{
    conf::{self, Conf},
    name_node::{NameNode, client_properties},
    rpc::Settings,
};

use crate::error::{Error, Result};

/// Block locations and access checks are optional, so a job does not wait long for them.
const SIDE_CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Hadoop configuration properties by name.
#[derive(Debug, Clone, Default)]
pub struct HadoopConf(pub BTreeMap<String, String>);

impl HadoopConf {
    /// Loads the configuration with [`Conf::load_for_hdfs`] and expands its variables. If there are no files,
    /// the configuration is empty.
    pub fn load(folder: Option<&Path>) -> Result<Self> {
        match Conf::load_for_hdfs(folder) {
            Ok(conf) => Ok(Self(client_properties(&conf))),
            Err(conf::Error::NoDirectory | conf::Error::NoFiles(_)) => Ok(Self::default()),
            Err(conf::Error::Read { path, source }) => {
                Err(Error::from_io("read", &path.to_string_lossy(), source))
            }
            Err(conf::Error::File { path, reason }) => Err(Error::Corrupt {
                path: path.display().to_string(),
                format: "Hadoop configuration",
                source: reason.into(),
            }),
            Err(error) => Err(Error::InvalidOption(error.to_string())),
        }
    }

    /// Returns a property's value.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns the `host:port` or the name service in `fs.defaultFS`.
    pub fn default_authority(&self) -> Option<&str> {
        let url = self.get("fs.defaultFS").or_else(|| self.get("fs.default.name"))?;
        let authority = url.strip_prefix("hdfs://")?.split('/').next()?;
        (!authority.is_empty()).then_some(authority)
    }

    /// Returns the NameNode HTTP addresses for a name service or for a single `host:port`.
    pub fn http_addresses(&self, authority: &str) -> Vec<String> {
        if let Some(namenodes) = self.get(&format!("dfs.ha.namenodes.{authority}")) {
            let address =
                |id: &str| self.get(&format!("dfs.namenode.http-address.{authority}.{}", id.trim()));
            return namenodes.split(',').filter_map(address).map(str::to_owned).collect();
        }
        let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
        let configured = self.get("dfs.namenode.http-address").and_then(|address| address.rsplit_once(':'));
        let address = match configured {
            Some(("0.0.0.0" | "", port)) => format!("{host}:{port}"),
            Some((configured_host, port)) if configured_host == host => format!("{host}:{port}"),
            Some((configured_host, port)) if self.default_authority() == Some(authority) => {
                format!("{configured_host}:{port}")
            }
            _ => format!("{host}:9870"),
        };
        vec![address]
    }

    pub(super) fn to_conf(&self) -> Conf {
        self.0.iter().collect()
    }

    /// Returns a client that tries each NameNode once.
    pub(super) fn name_node(&self, authority: &str) -> NameNode {
        let conf = self.to_conf();
        let configured = Settings::from_conf(&conf)
            .inspect_err(|error| tracing::warn!(%error, "using the default settings for Hadoop RPC"));
        let settings = Settings {
            connect_timeout: SIDE_CALL_TIMEOUT,
            call_timeout: SIDE_CALL_TIMEOUT,
            retry_for: Duration::ZERO,
            ..configured.unwrap_or_default()
        };
        NameNode::new(authority, &conf, settings)
    }
}

/// Returns the user name that is sent to HDFS when Kerberos is not in use.
pub fn user_name() -> String {
    thalweg_hadoop::user::name()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn conf(properties: &[(&str, &str)]) -> HadoopConf {
        HadoopConf(properties.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect())
    }

    #[test]
    fn properties_are_read_and_later_files_win() {
        let folder = tempfile::tempdir().unwrap();
        let property = |name: &str, value: &str| {
            format!(
                "<configuration><property><name>{name}</name><value> {value}\n</value></property></configuration>"
            )
        };
        fs::write(folder.path().join("core-site.xml"), property("fs.defaultFS", "hdfs://a&amp;b:8020/"))
            .unwrap();
        let conf = HadoopConf::load(Some(folder.path())).unwrap();
        assert_eq!(conf.default_authority(), Some("a&b:8020"));
        fs::write(folder.path().join("hdfs-site.xml"), property("fs.defaultFS", "hdfs://ns")).unwrap();
        assert_eq!(HadoopConf::load(Some(folder.path())).unwrap().default_authority(), Some("ns"));
    }

    #[test]
    fn a_broken_file_is_named() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("core-site.xml"), "<configuration><a></b>").unwrap();
        let error = HadoopConf::load(Some(folder.path())).unwrap_err();
        assert!(error.to_string().contains("core-site.xml"), "{error}");
    }

    #[test]
    fn http_addresses_follow_the_name_service_or_the_host() {
        let ha = conf(&[
            ("dfs.ha.namenodes.ns", "nn1, nn2"),
            ("dfs.namenode.http-address.ns.nn1", "a:9870"),
            ("dfs.namenode.http-address.ns.nn2", "b:9870"),
        ]);
        assert_eq!(ha.http_addresses("ns"), ["a:9870", "b:9870"]);
        assert_eq!(conf(&[]).http_addresses("nn:8020"), ["nn:9870"]);
        assert_eq!(
            conf(&[("dfs.namenode.http-address", "0.0.0.0:50070")]).http_addresses("nn:8020"),
            ["nn:50070"]
        );
    }
}
