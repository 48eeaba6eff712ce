//! The ports that a JobManager on YARN may listen on, for clusters with a firewall between their hosts.

use std::{io, net::IpAddr, ops::RangeInclusive};

use anyhow::{Context as _, Result, bail};
use thalweg_graph::{
    Options,
    options::{InvalidValue, YARN_MASTER_PORT},
};
use tokio::net::TcpListener;

/// The value of `yarn.application-master.port`.
#[derive(Debug)]
pub struct Ports(Vec<RangeInclusive<u16>>);

impl Ports {
    /// Parses a comma-separated list of ports and ranges.
    pub fn from_options(options: &Options) -> Result<Self, InvalidValue> {
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?).filter(|range| !range.is_empty())
        };
        let value = options.get(&YARN_MASTER_PORT)?;
        value.split(',').map(range).collect::<Option<_>>().map(Self).ok_or_else(|| InvalidValue {
            key: YARN_MASTER_PORT.name.to_owned(),
            value,
            expected: "ports or ascending ranges, such as `50100-50200,50300`".to_owned(),
        })
    }

    /// Returns whether the operating system picks the port.
    pub fn are_ephemeral(&self) -> bool {
        self.0 == [0..=0]
    }

    /// Listens on the first port that is neither in use nor reserved.
    pub async fn bind(&self, ip: IpAddr, is_reserved: impl Fn(u16) -> bool) -> Result<TcpListener> {
        for port in self.0.iter().cloned().flatten().filter(|port| !is_reserved(*port)) {
            match TcpListener::bind((ip, port)).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                bound => return bound.with_context(|| format!("cannot bind port {port} of {ip}")),
            }
        }
        bail!("no port of `{}` is free on this host; widen the range", YARN_MASTER_PORT.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ports(text: &str) -> Result<Ports, InvalidValue> {
        Ports::from_options(&Options::from_iter([(YARN_MASTER_PORT.name, text)]))
    }

    #[test]
    fn ports_and_ranges_can_be_mixed() {
        assert_eq!(ports("50100-50200, 7").unwrap().0, [50100..=50200, 7..=7]);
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
