//! `thalweg jobmanager`: starts the process that plans, schedules and commits jobs, and serves its control
//! port.

mod state_dir;
mod containers;

use std::{
    io::{self, Write as _},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::PathBuf,
};

use anyhow::{Context as _, Result, bail};
use thalweg_deploy::{ProcessConfig, launch, local::Workers, scaler::Policy, system};
use thalweg_graph::{
    Options,
    options::{self, HighAvailability},
};
use thalweg_process::{host, interrupt::Shutdown};
use thalweg_rpc::Security;
use thalweg_scheduler::{
    JobManager, JobManagerConfig, LogLimits, LogRing, Login, MemberAddress, MemberConfig,
};
use thalweg_server::assembly;
use thalweg_yarn::master::{Setup, YarnDriver};
use tokio::net::TcpListener;

use self::containers::ContainerArgs;
use super::{address, warn};
use crate::{
    config::{self, Config, ConfigArgs},
    hosted::Member,
};

/// Starts a JobManager, which accepts scripts over REST, plans them and runs them on workers
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    config: ConfigArgs,

    /// Allow a non-loopback address without a secret or tokens; anyone who can connect has full access
    #[arg(long)]
    insecure: bool,

    /// Also start workers on this host: N of them, or from MIN to MAX as jobs need them
    #[arg(long, value_name = "N|MIN..MAX", default_value = "0")]
    workers: Workers,

    #[command(flatten)]
    containers: ContainerArgs,
}

/// Serves until a signal or a REST request shuts the JobManager down.
pub async fn run(args: Args, log: LogRing) -> Result<()> {
    let Config { options, warnings } = config::load(&args.config)?;
    warn(&warnings);
    let options = args.containers.adapt(options, args.workers)?;
    let security = Security::from_options(&options)?;
    let listener = bind(&options, &security, args.insecure).await?;
    let (bound, scheme) = (listener.local_addr()?, security.scheme());
    // The workers must not share an id from the configuration.
    let no_id = Options::from_iter([(options::WORKER_ID.name, "")]);
    let of_workers =
        args.containers.system().map_or_else(|| options.clone(), |_| launch::shared_options(&options));
    let workers = ProcessConfig::this_binary(&of_workers.overridden_by(&no_id), args.insecure)?;
    let quorum = quorum(&options)?;
    // Other users' containers may run on the same node.
    let has_admin = args.containers.system().is_some() && !options.get(&options::ADMIN_TOKEN)?.is_empty();
    let login = match (args.insecure, has_admin || options.get(&options::LOOPBACK_LOGIN)?) {
        (_, true) => Login::Everybody,
        (false, false) => Login::Others,
        (true, false) => Login::Nobody,
    };
    let config = JobManagerConfig { options, quorum, security, login, log, ..JobManagerConfig::default() };
    let mut shutdown = Shutdown::listen()?;
    let member = match args.containers.system() {
        Some(system) => {
            let (options, address) = (config.options.clone(), container_address(&config, bound)?);
            let setup = system::Setup { options, address, insecure: args.insecure, binary: this_binary()? };
            Some(Member::new(system, setup, args.containers.script()?).await?)
        }
        None => None,
    };
    let job_manager = match (args.containers.yarn, &config.quorum) {
        (true, _) => start_with_yarn(config, bound).await?,
        (false, Some(_)) => assembly::start_job_manager(config).await?,
        (false, None) => start_alone(config, bound).await?,
    };
    if let Some(member) = &member {
        member.attach(&job_manager).await?;
    }
    job_manager.lead_if_sole_voter().await?;
    job_manager.start_local_workers(workers, &local_address(bound).to_string(), args.workers).await?;
    tracing::info!("the web page is at {scheme}://{}/", local_address(bound));
    // Scripts and tests wait for this line.
    let print_ready = || writeln!(io::stdout(), "JobManager ready at {scheme}://{bound}");
    let serving = async {
        match &member {
            Some(member) => member.serve(&job_manager, listener, args.workers.min, print_ready).await,
            None => {
                print_ready()?;
                job_manager.serve(listener).await.context("the JobManager has stopped")
            }
        }
    };
    let result = tokio::select! {
        served = serving => served,
        signal = shutdown.requested() => {
            tracing::info!(signal, "stopping");
            Ok(())
        }
    };
    job_manager.stop().await;
    result
}

/// Binds the control port, unless that would open it to callers who are not authenticated.
async fn bind(options: &Options, security: &Security, insecure: bool) -> Result<TcpListener> {
    security.check_serves()?;
    let address = bind_address(options)?;
    address::check_bind(options::REST_BIND_ADDRESS.name, address.ip(), security, insecure)?;
    check_paths(options, address.ip(), insecure)?;
    address::warn_if_unencrypted(options::REST_BIND_ADDRESS.name, address.ip(), security);
    TcpListener::bind(address).await.with_context(|| format!("cannot bind the control port {address}"))
}

/// Starts a JobManager without high availability, as a quorum of one if it has a directory for its state.
async fn start_alone(mut config: JobManagerConfig, bound: SocketAddr) -> Result<JobManager> {
    let Some(folder) = state_dir::create(&config.options)? else {
        return assembly::start_lone_job_manager(config).await;
    };
    let itself =
        MemberAddress { member: member_id(&config.options)?, address: advertised_address(&config, bound)? };
    tracing::info!(directory = %folder.display(), "keeping jobs, schedules and tokens across restarts");
    let failed = format!("cannot start with the state in `{}`", folder.display());
    config.quorum = Some(MemberConfig {
        member: itself.member,
        members: vec![itself],
        folder,
        election_timeout: config.options.get(&options::HA_ELECTION_TIMEOUT)?,
        log: LogLimits::default(),
    });
    assembly::start_lone_job_manager(config).await.map_err(|error| match error.downcast_ref() {
        Some(thalweg_scheduler::job_manager::Error::Quorum(_)) => error.context(failed),
        _ => error,
    })
}

/// Starts a JobManager that gets its workers from YARN whenever it leads.
async fn start_with_yarn(config: JobManagerConfig, bound: SocketAddr) -> Result<JobManager> {
    let policy = Policy::from_options(&config.options)?;
    let address = container_address(&config, bound)?;
    // YARN does not put its web proxy in front of an unmanaged application.
    let tracking_url = format!("{}://{address}/", config.security.scheme());
    let setup =
        Setup { options: config.options.clone(), security: config.security.clone(), address, tracking_url };
    let driver = YarnDriver::unmanaged(setup, this_binary()?).await?;
    let job_manager = assembly::start_job_manager(config).await?;
    job_manager.manage_containers(driver, policy).await;
    Ok(job_manager)
}

fn this_binary() -> Result<PathBuf> {
    thalweg_deploy::own_binary().context("cannot find this program's file")
}

/// Returns the address at which containers reach the control port.
fn container_address(config: &JobManagerConfig, bound: SocketAddr) -> Result<String> {
    if bound.ip().is_loopback() {
        let name = options::REST_BIND_ADDRESS.name;
        tracing::warn!("`{name}` is a loopback address, which containers on other hosts cannot reach");
    }
    advertised_address(config, bound)
}

/// Returns the address at which other hosts reach the control port.
fn advertised_address(config: &JobManagerConfig, bound: SocketAddr) -> Result<String> {
    if let Some(itself) = config.quorum.as_ref().and_then(MemberConfig::itself) {
        return Ok(itself.address.clone());
    }
    let host = config.options.get(&options::REST_ADDRESS)?;
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    Ok(match (is_local, bound.ip().is_unspecified()) {
        (false, _) => format!("{host}:{}", bound.port()),
        (true, true) => format!("{}:{}", host::name(), bound.port()),
        (true, false) => bound.to_string(),
    })
}

/// Requires a path allowlist on a non-loopback address, so that remote users cannot access every file by
/// default.
fn check_paths(options: &Options, bind: IpAddr, insecure: bool) -> Result<()> {
    let allow = options::PATHS_ALLOW.name;
    if options.get(&options::PATHS_ALLOW)?.trim().is_empty() && !bind.is_loopback() && !insecure {
        bail!(
            "`{}` is `{bind}`, so remote users could access any path: set `{allow}` to the prefixes that jobs may read and \
             write, such as `hdfs://` for every HDFS or `s3://bucket/data`",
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
    let member = member_id(options)?;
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

fn member_id(options: &Options) -> Result<u64> {
    let member = u64::from(options.get(&options::HA_MEMBER)?);
    if member == 0 {
        bail!("`{}` cannot be 0: members are counted from 1", options::HA_MEMBER.name);
    }
    Ok(member)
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
            address::check_bind(
                "rest.bind-address",
                address.ip(),
                &Security::from_options(&options)?,
                insecure,
            )
        };
        assert!(bind("127.0.0.1", false, "").is_ok() && bind("::1", false, "").is_ok());
        assert!(bind("0.0.0.0", false, "").unwrap_err().to_string().contains("--insecure"));
        assert!(bind("0.0.0.0", true, "").is_ok());
        assert!(bind("0.0.0.0", false, "0123456789abcdef").is_ok());
        assert!(bind("nowhere", true, "").is_err());
    }
}
