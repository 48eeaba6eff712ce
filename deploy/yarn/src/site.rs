//! Where the cluster's ResourceManagers are, according to Hadoop's configuration.

use std::sync::Arc;

use thalweg_graph::Options;
use thalweg_hadoop::conf::Conf;
use url::Url;

use crate::error::Error;

/// Hadoop's configuration with the user's overrides.
#[derive(Debug, Clone)]
pub struct Site {
    conf: Arc<Conf>,
}

impl Site {
    /// Reads `HADOOP_CONF_DIR`. The option `flink.hadoop.x` overrides `x`, and `flink.yarn.x` `yarn.x`.
    pub fn load(options: &Options) -> Result<Self, Error> {
        Self::new(Conf::load(None)?, options)
    }

    /// Applies the overrides in `options` to a configuration that is already loaded.
    pub fn new(mut conf: Conf, options: &Options) -> Result<Self, Error> {
        for (name, value) in &options.0 {
            if let Some(name) = name.strip_prefix("flink.hadoop.") {
                conf.set(name, value);
            } else if let Some(name) = name.strip_prefix("flink.yarn.") {
                conf.set(&format!("yarn.{name}"), value);
            }
        }
        let site = Self { conf: Arc::new(conf) };
        if site.suffixes().is_empty() {
            return Err(Error::Invalid(
                "`yarn.resourcemanager.ha.enabled` is set; set `yarn.resourcemanager.ha.rm-ids` too".into(),
            ));
        }
        Ok(site)
    }

    /// Returns the configuration, including the overrides.
    pub fn conf(&self) -> &Conf {
        &self.conf
    }

    /// Returns each ResourceManager's RPC address for ApplicationMasters.
    pub fn scheduler_addresses(&self) -> Vec<String> {
        self.addresses("scheduler.address", 8030)
    }

    /// Returns each ResourceManager's RPC address for clients.
    pub fn client_addresses(&self) -> Vec<String> {
        self.addresses("address", 8032)
    }

    /// Returns each ResourceManager's web server.
    pub fn web_servers(&self) -> Result<Vec<Url>, Error> {
        let (name, port) =
            if self.uses_https() { ("webapp.https.address", 8090) } else { ("webapp.address", 8088) };
        self.addresses(name, port).iter().map(|address| self.web_server(address)).collect()
    }

    /// Returns the URL of the YARN web server at `host:port`. The cluster's policy decides the scheme.
    pub(crate) fn web_server(&self, address: &str) -> Result<Url, Error> {
        let scheme = if self.uses_https() { "https" } else { "http" };
        let authority = address.split_once("://").map_or(address, |(_, authority)| authority);
        format!("{scheme}://{authority}").parse().map_err(|_| {
            Error::Invalid(format!("the web address `{address}` is not `host:port`; check `yarn-site.xml`"))
        })
    }

    pub(crate) fn uses_https(&self) -> bool {
        self.conf.get("yarn.http.policy").is_some_and(|policy| policy.eq_ignore_ascii_case("HTTPS_ONLY"))
    }

    fn addresses(&self, name: &str, default_port: u16) -> Vec<String> {
        let address = |suffix: &String| {
            let get = |name| self.conf.get(&format!("yarn.resourcemanager.{name}{suffix}"));
            // Sites that only name the client address usually run the other services on the same host.
            let host = get("hostname").or_else(|| Some(split_port(&get("address")?).0.into()));
            let host = host.as_deref().unwrap_or("localhost");
            let address = get(name);
            let (named, port) = split_port(address.as_deref().unwrap_or(host));
            let is_placeholder = matches!(named, "0.0.0.0" | "${yarn.resourcemanager.hostname}");
            let host = if is_placeholder { host } else { named };
            port.map_or_else(|| format!("{host}:{default_port}"), |port| format!("{host}:{port}"))
        };
        self.suffixes().iter().map(address).collect()
    }

    /// Returns how the property names of each ResourceManager end.
    fn suffixes(&self) -> Vec<String> {
        if !self.conf.flag("yarn.resourcemanager.ha.enabled") {
            return vec![String::new()];
        }
        self.conf.list("yarn.resourcemanager.ha.rm-ids").iter().map(|id| format!(".{id}")).collect()
    }
}

fn split_port(address: &str) -> (&str, Option<&str>) {
    match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => (host, Some(port)),
        _ => (address, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_resource_manager_falls_back_to_its_own_host() {
        let conf = Conf::from_iter([
            ("yarn.resourcemanager.ha.rm-ids", "a, b"),
            ("yarn.resourcemanager.hostname.a", "one"),
            ("yarn.resourcemanager.address.b", "two:1"),
            ("yarn.resourcemanager.webapp.https.address.b", "0.0.0.0:2"),
        ]);
        let overrides = [
            ("flink.yarn.resourcemanager.ha.enabled", "true"),
            ("flink.hadoop.yarn.http.policy", "HTTPS_ONLY"),
        ];
        let site = Site::new(conf, &Options::from_iter(overrides)).unwrap();
        assert_eq!(site.client_addresses(), ["one:8032", "two:1"]);
        assert_eq!(site.scheduler_addresses(), ["one:8030", "two:8030"]);
        let servers: Vec<_> = site.web_servers().unwrap().into_iter().map(String::from).collect();
        assert_eq!(servers, ["https://one:8090/", "https://two:2/"]);
    }
}
