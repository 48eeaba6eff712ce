//! Describes a `thalweg` process as a Mesos task: what the agent fetches and runs, and how it checks it.

use std::{net::IpAddr, sync::Arc};

use thalweg_deploy::{launch, system::Grant};
use thalweg_graph::{Options, options};

use crate::{
    allocation::TaskResources,
    protocol::{
        CommandInfo, Environment, HealthCheck, HealthCheckType, KillPolicy, Offer, TaskId, TaskInfo,
        TcpCheck, Uri, Variable,
    },
    settings::Settings,
};

/// The binary's name in a sandbox.
const BINARY: &str = "thalweg";

/// Makes tasks that get the binary from one place.
#[derive(Debug, Clone)]
pub struct Launcher {
    pub settings: Arc<Settings>,
    program: String,
    uris: Vec<Uri>,
}

/// What one task runs.
pub struct Process {
    pub id: TaskId,
    /// Shown in Mesos's user interface.
    pub name: &'static str,
    /// Starts with the program. Every user of the agent can see it.
    pub arguments: Vec<String>,
    pub variables: Vec<Variable>,
    /// The address on which it serves its port, if it does.
    pub bind_host: Option<String>,
}

impl Launcher {
    /// Fetches the binary from `served`, unless the settings say where it is. Agents cache that URL, so it
    /// must change with the file.
    pub fn new(settings: Arc<Settings>, served: &str) -> Self {
        let fetched = |value: &str, cache| {
            let output_file = Some(BINARY.to_owned());
            let uri = Uri { value: value.to_owned(), executable: true, extract: false, cache, output_file };
            (format!("./{BINARY}"), vec![uri])
        };
        let (program, mut uris) = match &settings.binary {
            Some(path) if path.starts_with('/') => (path.clone(), Vec::new()),
            Some(uri) => fetched(uri, false),
            None => fetched(served, true),
        };
        uris.extend(settings.uris.iter().map(|uri| Uri {
            value: uri.clone(),
            extract: true,
            ..Uri::default()
        }));
        Self { settings, program, uris }
    }

    /// Returns the command line that runs the binary with `words` and `options`.
    pub fn arguments(&self, words: &[&str], options: &Options) -> Vec<String> {
        let words = words.iter().map(|word| (*word).to_owned());
        let options = options.0.iter().map(|(name, value)| format!("-D{name}={value}"));
        [self.program.clone()].into_iter().chain(words).chain(options).collect()
    }

    pub fn task(&self, process: Process, offer: &Offer, share: TaskResources) -> TaskInfo {
        let Process { id, name, arguments, variables, bind_host } = process;
        TaskInfo {
            name: format!("{}-{name}", self.settings.name),
            task_id: id,
            agent_id: offer.agent_id.clone(),
            resources: share.resources,
            command: CommandInfo {
                uris: self.uris.clone(),
                environment: Some(Environment { variables }),
                value: arguments.first().cloned(),
                arguments,
                ..CommandInfo::default()
            },
            health_check: bind_host.and_then(|host| health_check(&host, share.port)),
            kill_policy: Some(KillPolicy { grace_period: Some(self.settings.grace_period.into()) }),
            ..TaskInfo::default()
        }
    }
}

/// What all workers of a leader are started with.
#[derive(Clone)]
pub struct Workers {
    pub launcher: Launcher,
    /// They hold the cluster secret.
    pub options: Options,
    pub insecure: bool,
    /// The control ports, the leader's first.
    pub job_managers: Vec<String>,
}

impl Workers {
    pub fn task(&self, grant: &Grant, offer: &Offer, share: TaskResources) -> TaskInfo {
        let configured = |key: options::Key<String>| self.options.0.get(key.name).cloned();
        let bind_host = configured(options::WORKER_BIND_HOST).unwrap_or_else(|| bind_host(&offer.hostname));
        let own = launch::own_options(grant).overridden_by(&Options::from_iter([
            (options::WORKER_HOST.name, offer.hostname.clone()),
            (options::WORKER_BIND_HOST.name, bind_host.clone()),
            (options::WORKER_DATA_PORT.name, share.port.to_string()),
            // Mesos counts and cleans up the sandbox.
            (options::TMP_DIRS.name, configured(options::TMP_DIRS).unwrap_or_else(|| ".".to_owned())),
        ]));
        let job_managers = self.job_managers.join(",");
        let mut words = vec!["worker", "--jobmanager", &job_managers];
        words.extend(self.insecure.then_some("--insecure"));
        let mut variables = self.launcher.settings.worker_variables.clone();
        variables.push(options_variable(&self.options));
        let (id, arguments) = (grant.container.0.as_str().into(), self.launcher.arguments(&words, &own));
        let process = Process { id, name: "worker", arguments, variables, bind_host: Some(bind_host) };
        self.launcher.task(process, offer, share)
    }
}

/// Returns the variable that gives a process options which may be secret.
pub fn options_variable(options: &Options) -> Variable {
    Variable::secret(options::ENVIRONMENT, &launch::to_environment(options))
}

/// Returns the address to listen on in order to be reached as `host`. The name may be that of a NAT, so this
/// is every address, unless the name is a loopback address.
pub fn bind_host(host: &str) -> String {
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => host,
        Ok(IpAddr::V6(_)) => "::",
        _ if host == "localhost" => "127.0.0.1",
        _ => "0.0.0.0",
    }
    .to_owned()
}

/// Returns `host:port`, with an IPv6 address in brackets.
pub fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Mesos connects to 127.0.0.1, so it would kill a process that listens elsewhere.
fn health_check(bind_host: &str, port: u16) -> Option<HealthCheck> {
    matches!(bind_host, "0.0.0.0" | "127.0.0.1").then(|| HealthCheck {
        kind: HealthCheckType::Tcp,
        tcp: Some(TcpCheck { port: port.into() }),
        delay_seconds: Some(5.0),
        interval_seconds: Some(10.0),
        timeout_seconds: Some(10.0),
        consecutive_failures: Some(3),
        grace_period_seconds: Some(120.0),
        http: None,
    })
}
