//! `start-cluster` and `stop-cluster`, on loopback addresses that stand for hosts behind a real sshd.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt as _, path::Path};

use crate::{
    job_states::submit_with,
    site::{Site, free_port, wait_until},
    sshd::Sshd,
    thalweg::Captured,
};

/// Dropping it stops the cluster.
struct Installation {
    site: Site,
    masters: Vec<String>,
    _sshd: Option<Sshd>,
}

impl Installation {
    /// Any use of ssh fails.
    fn local(masters: &[&str], workers: &str) -> Self {
        let site = Site::new();
        site.configure("env.ssh.opts: -F $SITE/missing");
        Self::of(site, None, masters, workers)
    }

    fn over_ssh(masters: &[&str], workers: &str) -> Self {
        let site = Site::new();
        let sshd = Sshd::start(&site);
        site.write("home/.bashrc", "printf 'Welcome'");
        Self::of(site, Some(sshd), masters, workers)
    }

    fn of(site: Site, sshd: Option<Sshd>, masters: &[&str], workers: &str) -> Self {
        site.configure("high-availability.raft.election-timeout: 1 s\ntaskmanager.host: 127.0.0.1");
        site.write("conf/workers", workers);
        site.write(
            "script.sql",
            "CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole'); INSERT INTO nowhere VALUES (1);",
        );
        let mut installation = Self { site, masters: Vec::new(), _sshd: sshd };
        installation.add_masters(masters);
        installation
    }

    fn add_masters(&mut self, hosts: &[&str]) {
        self.masters.extend(hosts.iter().map(|host| format!("{host}:{}", free_port())));
        self.site.write("conf/masters", &self.masters.join("\n"));
    }

    /// Runs a client command against the cluster.
    fn ask(&self, arguments: &[&str]) -> String {
        self.site.stdout(&[arguments, &["-m", &self.masters.join(",")]].concat())
    }

    /// Runs a command that must fail, and returns its lines on stderr.
    fn errors(&self, arguments: &[&str]) -> Vec<String> {
        let Captured { code, stdout, stderr } = self.site.run(arguments);
        assert_eq!(code, 1, "{stdout}{stderr}");
        stderr.lines().map(str::to_owned).collect()
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        self.site.run(&["stop-cluster"]);
    }
}

/// Returns the ids of the processes in the lines that start with `verb`.
fn pids(output: &str, verb: &str) -> Vec<u32> {
    let lines = output.lines().filter(|line| line.starts_with(verb));
    let pid = |line: &str| line.split("(process ").nth(1)?.split([',', ')']).next()?.parse().ok();
    let mut pids: Vec<_> = lines.map(|line| pid(line).unwrap()).collect();
    pids.sort_unstable();
    pids
}

/// Empty once the process has ended, even if nobody has reaped it.
fn arguments(pid: u32) -> String {
    fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default()
}

#[test]
fn a_quorum_is_started_over_ssh_completed_stopped_and_resumed() {
    let hosts = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
    let cluster = Installation::over_ssh(&hosts, "127.0.0.2\n127.0.0.3 # twice\n127.0.0.3");
    let site = &cluster.site;
    site.configure(
        "execution.checkpointing.dir: file://$SITE/checkpoints\nexecution.checkpointing.interval: 1 h",
    );
    site.configure("restart-strategy.type: fixed-delay\nrestart-strategy.fixed-delay.attempts: 0");
    let secret = "it's a $ecret `of` 16 letters";
    let flags = ["-Dtaskmanager.numberOfTaskSlots=2", &format!("-Dsecurity.cluster.secret={secret}")];
    let start = || site.stdout(&[&["start-cluster"], &flags[..]].concat());

    let first = start();
    assert!(first.ends_with(&format!("3 workers and 6 slots at {}\n", cluster.masters.join(","))), "{first}");
    let started = pids(&first, "Started");
    assert_eq!(started.len(), 6);
    assert!(
        started.iter().all(|pid| arguments(*pid).contains("--config") && !arguments(*pid).contains("ecret"))
    );
    cluster.ask(&["run", "script.sql"]);

    let worker = pids(&first, "Started worker-127.0.0.2-1 ")[0];
    // SAFETY: `kill` takes no pointers, and the worker was seen running just now.
    unsafe { libc::kill(worker as libc::pid_t, libc::SIGTERM) };
    wait_until("the worker to end", || Path::new(&format!("/proc/{worker}/fd/0")).exists(), |lives| !lives);
    let second = start();
    assert_eq!((pids(&second, "Started").len(), pids(&second, "Found").len()), (1, 5), "{second}");

    let stream = "SET 'parallelism.default' = '1'; INSERT INTO nowhere SELECT id FROM numbers;";
    let job = submit_with(site, stream, &["-m", &cluster.masters.join(",")]).remove(0);
    let wait_until_running = || {
        let runs = |list: &String| list.lines().any(|line| line.contains(&job) && line.contains("(RUNNING)"));
        wait_until("the stream to run", || cluster.ask(&["list", "-a"]), runs);
    };
    wait_until_running();
    let stopped = pids(&site.stdout(&["stop-cluster"]), "Stopped");
    assert_eq!(stopped.len(), 6);
    assert!(stopped.iter().all(|pid| arguments(*pid).is_empty()));
    assert!(site.stdout(&["stop-cluster"]).starts_with("Nothing"));
    start();
    wait_until_running();
    cluster.ask(&["cancel", &job]);
}

#[test]
fn each_host_that_fails_gets_one_error_and_the_others_start() {
    // Nothing listens on the first of these, and the second has an unknown key.
    let cluster = Installation::over_ssh(&["127.0.0.2"], "127.0.0.5\n127.0.0.5\n127.0.0.4\n127.0.0.3");
    let known = fs::read_to_string(cluster.site.path("ssh/known_hosts")).unwrap();
    let known: Vec<_> = known.lines().filter(|line| !line.contains("127.0.0.4")).collect();
    cluster.site.write("ssh/known_hosts", &known.join("\n"));

    let errors = cluster.errors(&["start-cluster"]);
    assert_eq!(errors.len(), 3, "{errors:#?}");
    assert!(
        errors[0].starts_with("error: 127.0.0.4: ssh failed: Host key verification failed"),
        "{errors:#?}"
    );
    assert!(errors[1].starts_with("error: 127.0.0.5: ") && errors[1].contains("refused"), "{errors:#?}");
    assert!(errors[2].contains("takes jobs, but lacks 2 hosts"), "{errors:#?}");
    cluster.ask(&["run", "script.sql"]);

    let Captured { code, stdout, stderr } = cluster.site.run(&["stop-cluster"]);
    assert!(code == 1 && stderr.contains("may be left on 2 hosts"), "{stderr}");
    assert_eq!(pids(&stdout, "Stopped").len(), 2);
}

#[test]
fn a_new_quorum_is_not_founded_while_a_master_is_missing() {
    let cluster = Installation::over_ssh(&["127.0.0.2", "127.0.0.3", "127.0.0.5"], "");
    let errors = cluster.errors(&["start-cluster"]);
    assert!(errors.len() == 2 && errors[1].contains("nothing was started"), "{errors:#?}");
}

#[test]
fn masters_that_could_not_start_at_first_complete_the_quorum() {
    let cluster = Installation::local(&["localhost"; 3], "");
    let occupy = |master: &String| TcpListener::bind(master.replace("localhost", "127.0.0.1")).unwrap();
    let occupied: Vec<_> = cluster.masters[1..].iter().map(occupy).collect();
    let errors = cluster.errors(&["start-cluster"]);
    assert!(errors[0].contains("did not start: cannot bind the control port"), "{errors:#?}");
    assert!(errors.len() == 2 && errors[1].contains("needs a majority"), "{errors:#?}");
    drop(occupied);
    assert_eq!(pids(&cluster.site.stdout(&["start-cluster"]), "Started").len(), 2);
}

#[test]
fn new_masters_join_the_quorum_and_old_ones_keep_their_ids() {
    let mut cluster = Installation::local(&["localhost"], "");
    cluster.site.stdout(&["start-cluster"]);
    cluster.ask(&["schedule", "add", "kept", "script.sql", "--cron", "@yearly"]);
    cluster.site.stdout(&["stop-cluster"]);

    cluster.add_masters(&["localhost"; 2]);
    cluster.site.stdout(&["start-cluster"]);
    assert!(cluster.ask(&["schedule", "list"]).contains("kept"));
    let status = cluster.ask(&["quorum", "status"]);
    assert!(cluster.masters.iter().all(|master| status.contains(master)), "{status}");

    cluster.site.write("conf/masters", &cluster.masters[1..].join("\n"));
    let errors = cluster.errors(&["start-cluster"]);
    assert!(errors[0].contains("was member 2, and would now be member 1"), "{errors:#?}");
    assert_eq!(pids(&cluster.site.stdout(&["stop-cluster"]), "Stopped").len(), 3);
}

#[test]
fn neither_a_stale_pid_file_nor_another_cluster_gets_a_process_stopped() {
    let cluster = Installation::local(&["localhost"], "localhost");
    let site = &cluster.site;
    site.configure("env.pid.dir: pids\nenv.log.dir: $SITE/logs");
    let stranger = site.start_server("stranger", &["jobmanager", "-Drest.port=0"]);
    let config = site.path("conf/config.yaml");
    site.write("conf/pids/worker-localhost-1.pid", &format!("{}\n{}\n", stranger.id(), config.display()));
    assert!(site.stdout(&["stop-cluster"]).starts_with("Nothing"));
    let started = pids(&site.stdout(&["start-cluster"]), "Started");
    assert_eq!(started.len(), 2);
    assert_eq!(fs::metadata(site.path("logs")).unwrap().permissions().mode() & 0o777, 0o700);
    assert!(fs::read_to_string(site.path("logs/worker-localhost-1.log")).unwrap().contains(" ready "));

    fs::copy(config, site.path("conf/other.yaml")).unwrap();
    let errors = cluster.errors(&["start-cluster", "--config", "conf/other.yaml"]);
    assert!(errors[0].contains("is already running for the cluster of"), "{errors:#?}");
    assert!(site.stdout(&["stop-cluster", "--config", "conf/other.yaml"]).starts_with("Nothing"));
    assert_eq!(pids(&site.stdout(&["stop-cluster"]), "Stopped"), started);
    assert!(!arguments(stranger.id()).is_empty());
}
