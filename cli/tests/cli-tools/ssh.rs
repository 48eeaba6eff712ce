//! `start-cluster` and `stop-cluster`, on loopback addresses that stand for hosts behind a real sshd.

use std::{fs, path::Path};

use crate::{
    installation::{Installation, arguments, pids},
    jobs::submit_with,
    site::{Site, wait_until},
    sshd::Sshd,
    thalweg::Captured,
};

/// The server comes first, so that its variable is dropped last: stopping the cluster needs it.
fn over_ssh(masters: &[&str], workers: &str) -> (Sshd, Installation) {
    let site = Site::new();
    let sshd = Sshd::start(&site);
    site.write("home/.bashrc", "printf 'Welcome'");
    (sshd, Installation::new(site, masters, workers))
}

#[test]
fn a_quorum_is_started_over_ssh_completed_stopped_and_resumed() {
    let hosts = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
    let (_sshd, cluster) = over_ssh(&hosts, "127.0.0.2\n127.0.0.3 # twice\n127.0.0.3");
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
    let (_sshd, cluster) = over_ssh(&["127.0.0.2"], "127.0.0.5\n127.0.0.5\n127.0.0.4\n127.0.0.3");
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
    let (_sshd, cluster) = over_ssh(&["127.0.0.2", "127.0.0.3", "127.0.0.5"], "");
    let errors = cluster.errors(&["start-cluster"]);
    assert!(errors.len() == 2 && errors[1].contains("nothing was started"), "{errors:#?}");
}
