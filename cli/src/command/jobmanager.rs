//! `thalweg jobmanager`: starts the process that plans, schedules and commits jobs, and serves its control
//! port.

use std::{
    io::{self, Write as _},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
};

use anyhow::{Context as _, Result, bail};
use thalweg_deploy::{Process, ProcessConfig};
use thalweg_graph::{
    Options,
    options::{self, HighAvailability},
};
use thalweg_rpc::Trust;
use thalweg_scheduler::{JobManager, JobManagerConfig, LogLimits, LogRing, Login, MemberConfig};
use tokio::net::TcpListener;

use super::{address, warn};
use crate::{
    checkpoint_files::CheckpointFiles,
    config::{self, ConfigArgs},
    connectors,
    interrupt::Shutdown,
    script_planner::ScriptPlanner,
    shared_files,
    table_committer::TableCommitter,
};

/// Starts a JobManager, which accepts scripts over REST, plans them and runs them on workers
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    config: ConfigArgs,

    /// Allow a non-loopback address without a secret or tokens; anyone who can connect has full access
    #[arg(long)]
    insecure: bool,

    /// Also start N workers on this host; they exit with the JobManager
    #[arg(long, value_name = "N", default_value_t = 0)]
    workers: u32,
}

/// Serves until a signal or a REST request shuts the JobManager down.
pub async fn run(args: Args, log: LogRing) -> Result<()> {
    let config = config::load(&args.config)?;
    warn(&config.warnings);
    let trust = Trust::from_options(&config.options)?;
    trust.check_serves()?;
    let address = bind_address(&config.options)?;
    address::check_bind(options::REST_BIND_ADDRESS.name, address.ip(), &trust, args.insecure)?;
    check_paths(&config.options, address.ip(), args.insecure)?;
    address::warn_if_unencrypted(options::REST_BIND_ADDRESS.name, address.ip(), &trust);
    let mut shutdown = Shutdown::listen()?;
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot bind the control port {address}"))?;
    let connectors = connectors::open(&config.options)?;
    let planner = Arc::new(ScriptPlanner::new(connectors.clone()));
    let committer = Arc::new(TableCommitter::new(connectors.clone()));
    let history = shared_files::history(&config.options, &connectors)?;
    let workers = ProcessConfig::this_binary(&config.options, args.insecure)?;
    let quorum = quorum(&config.options)?;
    let (graphs, artifacts) = match &quorum {
        Some(_) => shared_files::of_quorum(&config.options, &connectors)?.unzip(),
        None => (None, None),
    };
    let storage = Arc::new(CheckpointFiles::new(connectors));
    let login = match (args.insecure, config.options.get(&options::LOOPBACK_LOGIN)?) {
        (_, true) => Login::Everybody,
        (false, false) => Login::Others,
        (true, false) => Login::Nobody,
    };
    let (options, scheme) = (config.options, trust.scheme());
    let manager_config = JobManagerConfig {
        options,
        quorum,
        trust,
        login,
        log,
        history,
        graphs,
        artifacts,
        ..JobManagerConfig::default()
    };
    let job_manager = JobManager::start(manager_config, planner, committer, storage).await?;
    let bound = listener.local_addr()?;
    if args.workers > 0 {
        let workers = Arc::new(Process::new(workers));
        job_manager.deploy(workers, &local_address(bound).to_string(), args.workers).await?;
    }
    // Scripts and tests wait for this line.
    writeln!(io::stdout(), "JobManager ready at {scheme}://{bound}")?;
    tokio::select! {
        served = job_manager.serve(listener) => served.context("the control port failed")?,
        signal = shutdown.requested() => tracing::info!(signal, "stopping"),
    }
    job_manager.stop().await;
    Ok(())
}

/// Requires a path allowlist on a non-loopback address, so that remote users cannot access every file by
/// default.
fn check_paths(options: &Options, bind: IpAddr, insecure: bool) -> Result<()> {
    let allow = options::PATHS_ALLOW.name;
    if options.get(&options::PATHS_ALLOW)?.trim().is_empty() && !bind.is_loopback() && !insecure {
        bail!(
            "`{}` is `{bind}`, so remote users could access any path: set `{allow}` to the prefixes that jobs may read and \
             write, such as `hdfs://` for every HDFS",
            options::REST_BIND_ADDRESS.name
        );
    }
    Ok(())
}

/// Reads this member's Raft configuration. Returns `None` if high availability is off.
fn quorum(options: &Options) -> Result<Option<MemberConfig>> {
    match options.choice()? {
        HighAvailability::None => return Ok(None),
        HighAvailability::Raft => {}
        HighAvailability::External => bail!(
            "`{}` cannot be `{}`: JobManagers elect their own leader; set it to `raft`",
            options::HA_TYPE.name,
            options.get(&options::HA_TYPE)?
        ),
    }
    let member = u64::from(options.get(&options::HA_MEMBER)?);
    if member == 0 {
        bail!("`{}` cannot be 0: members are counted from 1", options::HA_MEMBER.name);
    }
    let folder = options.get(&options::HA_DIR)?;
    if folder.is_empty() {
        bail!("a quorum member needs its own directory on a local disk: set `{}`", options::HA_DIR.name);
    }
    let members = address::members(options)?;
    if !members.is_empty() && !members.iter().any(|known| known.member == member) {
        bail!(
            "`{}` has no member {member}, which is this JobManager's id in `{}`",
            options::HA_MEMBERS.name,
            options::HA_MEMBER.name
        );
    }
    let election_timeout = options.get(&options::HA_ELECTION_TIMEOUT)?;
    Ok(Some(MemberConfig {
        member,
        members,
        folder: folder.into(),
        election_timeout,
        log: LogLimits::default(),
    }))
}

/// Replaces a wildcard bind address with loopback, so that local workers can connect to it.
fn local_address(bound: SocketAddr) -> SocketAddr {
    let ip = match bound.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(ip) if ip.is_unspecified() => IpAddr::V6(Ipv6Addr::LOCALHOST),
        ip => ip,
    };
    SocketAddr::new(ip, bound.port())
}

fn bind_address(options: &Options) -> Result<SocketAddr> {
    let host = options.get(&options::REST_BIND_ADDRESS)?;
    let name = options::REST_BIND_ADDRESS.name;
    let ip: IpAddr = match host.as_str() {
        "localhost" => IpAddr::from([127, 0, 0, 1]),
        host => host
            .parse()
            .ok()
            .with_context(|| format!("option `{name}` cannot be `{host}`: expected an IP address"))?,
    };
    let port = options.get(&options::REST_PORT)?;
    let port = u16::try_from(port)
        .ok()
        .with_context(|| format!("`{}` cannot be `{port}`", options::REST_PORT.name))?;
    Ok(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_binds_without_a_secret_or_being_told() {
        let bind = |host: &str, insecure, secret: &str| {
            let options =
                [("rest.bind-address", host), ("rest.port", "0"), ("security.cluster.secret", secret)];
            let options = options.into_iter().collect();
            let address = bind_address(&options)?;
            address::check_bind("rest.bind-address", address.ip(), &Trust::from_options(&options)?, insecure)
        };
        assert!(bind("127.0.0.1", false, "").is_ok() && bind("::1", false, "").is_ok());
        assert!(bind("0.0.0.0", false, "").unwrap_err().to_string().contains("--insecure"));
        assert!(bind("0.0.0.0", true, "").is_ok());
        assert!(bind("0.0.0.0", false, "0123456789abcdef").is_ok());
        assert!(bind("nowhere", true, "").is_err());
    }
}
