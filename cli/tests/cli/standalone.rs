//! `start-cluster` and `stop-cluster` on this host. The tests with a real sshd are in `cli-tools`.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt as _};

use crate::{
    installation::{Installation, arguments, pids},
    site::Site,
};

/// Any use of ssh fails.
fn local(masters: &[&str], workers: &str) -> Installation {
    let site = Site::new();
    site.configure("env.ssh.opts: -F $SITE/missing");
    Installation::new(site, masters, workers)
}

#[test]
fn masters_that_could_not_start_at_first_complete_the_quorum() {
    let cluster = local(&["localhost"; 3], "");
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
    let mut cluster = local(&["localhost"], "");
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
    let cluster = local(&["localhost"], "localhost");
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
