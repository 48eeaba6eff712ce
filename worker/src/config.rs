//! A worker's startup configuration: its id, ports, slots, memory and temporary directories.

use std::{net::IpAddr, path::PathBuf};

use thalweg_graph::{
    Options, WorkerId,
    options::{self, InvalidValue},
};
use thalweg_rpc::{Security, security};

/// The settings with which a worker is started.
#[derive(Debug, Clone)]
pub struct WorkerConfig {
    /// An id that no other worker has ever used. By default [`new_id`] generates one.
    pub id: Option<WorkerId>,
    /// The host name that is advertised to other processes and matched against block locations.
    pub host: String,
    /// The bind address of the data port. `None` opens no port, for an embedded worker that has no peers.
    pub bind: Option<IpAddr>,
    /// Port 0 picks a free port.
    pub data_port: u16,
    /// The number of slots, which is also the number of compute threads.
    pub slots: u32,
    /// The memory budget of the whole process.
    pub memory_bytes: u64,
    /// Directories for spilled data and shuffle files. If empty, the system's temporary directory is used.
    pub tmp_dirs: Vec<PathBuf>,
    /// The credentials for connections to JobManagers and other workers.
    pub security: Security,
}

/// An invalid worker option.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Value(#[from] InvalidValue),
    #[error("option `{}` cannot be `{value}`: expected an IP address", options::WORKER_BIND_HOST.name)]
    BindHost { value: String },
    #[error("option `{}` cannot be `{value}`: expected a port from 0 to 65535", options::WORKER_DATA_PORT.name)]
    DataPort { value: u32 },
    #[error(transparent)]
    Security(#[from] security::OptionsError),
    #[error("option `{}` cannot be 0: a worker without slots runs nothing", options::TASK_SLOTS.name)]
    NoSlots,
}

impl WorkerConfig {
    /// Reads the `taskmanager.*`, `io.tmp.dirs` and `security.*` options. `host` is the default for
    /// `taskmanager.host`.
    pub fn from_options(options: &Options, host: &str) -> Result<Self, Error> {
        let bind: String = options.get(&options::WORKER_BIND_HOST)?;
        let bind = bind.parse().map_err(|_| Error::BindHost { value: bind })?;
        let port = options.get(&options::WORKER_DATA_PORT)?;
        let data_port = u16::try_from(port).map_err(|_| Error::DataPort { value: port })?;
        let slots = options.get(&options::TASK_SLOTS)?;
        if slots == 0 {
            return Err(Error::NoSlots);
        }
        let host = options
            .get_optional(&options::WORKER_HOST)?
            .filter(|given| !given.is_empty())
            .unwrap_or_else(|| host.to_owned());
        Ok(Self {
            id: None,
            host,
            bind: Some(bind),
            data_port,
            slots,
            memory_bytes: options.get(&options::PROCESS_MEMORY)?.0,
            tmp_dirs: options.tmp_dirs()?,
            security: Security::from_options(options)?,
        })
    }
}

/// Generates an id in the format of Flink's TaskManagers, `host:port-random`. The random suffix makes it
/// unique without coordination.
pub fn new_id(host: &str, port: u16) -> WorkerId {
    use std::hash::{BuildHasher as _, Hasher as _, RandomState};
    let mut hasher = RandomState::new().build_hasher();
    hasher.write_u32(std::process::id());
    WorkerId(format!("{host}:{port}-{:06x}", hasher.finish() & 0xff_ffff))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_parsed_and_invalid_ones_are_explained() {
        let options: Options = [
            ("taskmanager.numberOfTaskSlots", "3"),
            ("io.tmp.dirs", "/a, /b"),
            ("taskmanager.host", "node7"),
        ]
        .into_iter()
        .collect();
        let config = WorkerConfig::from_options(&options, "here").unwrap();
        assert_eq!((config.slots, config.host.as_str()), (3, "node7"));
        assert_eq!(config.tmp_dirs, [PathBuf::from("/a"), PathBuf::from("/b")]);
        assert!(config.id.is_none());
        assert!(new_id("node7", 4711).0.starts_with("node7:4711-"));

        let options: Options = [("taskmanager.bind-host", "nowhere")].into_iter().collect();
        assert_eq!(
            WorkerConfig::from_options(&options, "here").unwrap_err().to_string(),
            "option `taskmanager.bind-host` cannot be `nowhere`: expected an IP address"
        );
    }
}
