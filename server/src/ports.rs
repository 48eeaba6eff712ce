//! The ports that a JobManager or a worker may listen on, for clusters with a firewall between their hosts.

use std::{io, net::IpAddr, ops::RangeInclusive};

use anyhow::{Context as _, Result, bail};
use thalweg_graph::{
    Options,
    options::{InvalidValue, Key},
};
use tokio::net::TcpListener;

/// The value of an option such as `yarn.application-master.port`.
#[derive(Debug)]
pub struct Ports {
    option: &'static str,
    ranges: Vec<RangeInclusive<u16>>,
}

impl Ports {
    /// Parses a comma-separated list of ports and ranges.
    pub fn from_options(options: &Options, key: &Key<String>) -> Result<Self, InvalidValue> {
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?).filter(|range| !range.is_empty())
        };
        let value = options.get(key)?;
        let ranges = value.split(',').map(range).collect::<Option<_>>().ok_or_else(|| InvalidValue {
            key: key.name.to_owned(),
            value: value.clone(),
            expected: "ports or ascending ranges, such as `50100-50200,50300`".to_owned(),
        })?;
        Ok(Self { option: key.name, ranges })
    }

    /// Returns the port, if there is no choice. With 0, the operating system picks one.
    pub fn single(&self) -> Option<u16> {
        match &self.ranges[..] {
            [range] if range.start() == range.end() => Some(*range.start()),
            _ => None,
        }
    }

    /// Listens on the first port that is neither in use nor reserved.
    pub async fn bind(&self, ip: IpAddr, is_reserved: impl Fn(u16) -> bool) -> Result<TcpListener> {
        for port in self.ranges.iter().cloned().flatten().filter(|port| !is_reserved(*port)) {
            match TcpListener::bind((ip, port)).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                bound => return bound.with_context(|| format!("cannot bind port {port} of {ip}")),
            }
        }
        bail!("no port of `{}` is free on this host; widen the range", self.option)
    }
}

#[cfg(test)]
mod tests {
    use thalweg_graph::options::YARN_MASTER_PORT;

    use super::*;

    fn ports(text: &str) -> Result<Ports, InvalidValue> {
        Ports::from_options(&Options::from_iter([(YARN_MASTER_PORT.name, text)]), &YARN_MASTER_PORT)
    }

    #[test]
    fn ports_and_ranges_can_be_mixed() {
        assert_eq!(ports("50100-50200, 7").unwrap().ranges, [50100..=50200, 7..=7]);
        for wrong in ["", "http", "2-1", "1-", "-1", "65536", "1,,2"] {
            assert!(ports(wrong).is_err(), "{wrong}");
        }
    }

    #[tokio::test]
    async fn used_and_reserved_ports_are_skipped() {
        let ip = IpAddr::from([127, 0, 0, 1]);
        let used = TcpListener::bind((ip, 0)).await.unwrap();
        let ports = ports(&format!("{},0", used.local_addr().unwrap().port())).unwrap();
        assert!(ports.bind(ip, |_| false).await.is_ok());
        let error = ports.bind(ip, |port| port == 0).await.unwrap_err();
        assert!(error.to_string().contains("widen the range"), "{error}");
    }
}
