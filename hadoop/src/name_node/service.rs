//! What the authority of an `hdfs://` URL stands for: one NameNode, or the NameNodes of a name service.

use std::{collections::BTreeMap, io};

use tokio::net::lookup_host;

use crate::conf::Conf;

const NAME_NODE_IDS: &str = "dfs.ha.namenodes.";
const NAME_SERVICE_PREFIX: &str = "ha-hdfs:";
const DEFAULT_PORT: u16 = 8020;

#[derive(Debug)]
pub(super) struct Service {
    /// The name under which `hdfs-native` looks for a token.
    pub name: String,
    pub addresses: Vec<String>,
}

impl Service {
    pub fn new(authority: &str, conf: &Conf) -> Self {
        let ids = conf.list(&format!("{NAME_NODE_IDS}{authority}"));
        let address = |id| conf.get(&format!("dfs.namenode.rpc-address.{authority}.{id}"));
        let addresses: Vec<_> = ids.iter().filter_map(address).collect();
        if !addresses.is_empty() {
            return Self { name: format!("{NAME_SERVICE_PREFIX}{authority}"), addresses };
        }
        let name = if authority.contains(':') {
            authority.to_owned()
        } else {
            format!("{authority}:{DEFAULT_PORT}")
        };
        Self { addresses: vec![name.clone()], name }
    }

    /// Returns the name under which Hadoop's own client looks for a token, which has an IP address as host.
    pub async fn resolved_name(&self) -> io::Result<String> {
        if self.name.starts_with(NAME_SERVICE_PREFIX) {
            return Ok(self.name.clone());
        }
        let address = lookup_host(&self.name).await?.find(|address| address.is_ipv4());
        Ok(address.map_or_else(|| self.name.clone(), |address| address.to_string()))
    }
}

/// Returns the configuration in the form that `hdfs-native` needs. It does not expand variables, drops a
/// NameNode whose id follows a space, and takes any spelling but `simple` to mean Kerberos.
pub fn client_properties(conf: &Conf) -> BTreeMap<String, String> {
    let normalize = |(name, value): (&str, String)| {
        let value = match name {
            "hadoop.security.authentication" if !conf.is_secure() => "simple".to_owned(),
            _ if name.starts_with(NAME_NODE_IDS) => conf.list(name).join(","),
            _ => value,
        };
        (name.to_owned(), value)
    };
    conf.iter().map(normalize).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_service_has_all_its_name_nodes_and_one_token_name() {
        let conf = Conf::from_iter([
            ("dfs.ha.namenodes.ns", "nn1, nn2"),
            ("dfs.namenode.rpc-address.ns.nn1", "a:8020"),
            ("dfs.namenode.rpc-address.ns.nn2", "b:8020"),
        ]);
        let service = Service::new("ns", &conf);
        assert_eq!(service.addresses, ["a:8020", "b:8020"]);
        assert_eq!(service.resolved_name().await.unwrap(), "ha-hdfs:ns");
        assert_eq!(client_properties(&conf)["dfs.ha.namenodes.ns"], "nn1,nn2");
    }

    #[tokio::test]
    async fn a_single_name_node_has_a_token_name_for_each_client() {
        let service = Service::new("localhost", &Conf::default());
        assert_eq!(service.name, "localhost:8020");
        assert_eq!(service.resolved_name().await.unwrap(), "127.0.0.1:8020");
    }
}
