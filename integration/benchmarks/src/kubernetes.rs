//! Compares the time to an application's first row with that of a pod that prints one line.

use std::{
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use thalweg_integration::{
    kubernetes::{BUSYBOX, Kubernetes, Namespace},
    statistics::{median, quantile},
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::Command,
};

use crate::report::Report;

/// What the pod and the script print.
const LINE: &str = "first-row";
const IDS: &str = "CREATE TABLE ids (id INT) WITH ('connector' = 'datagen', 'number-of-rows' = '1000');";
/// The kubelet looks at its containers once a second. A random pause keeps the runs out of step with that.
const PAUSE_MS_MAX: u64 = 1000;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const POD_TIMEOUT: Duration = Duration::from_secs(120);

/// The options of each application. `None` is the pod.
const CONTENDERS: [(&str, Option<&[&str]>); 4] = [
    ("a pod that prints one line", None),
    ("application, defaults", Some(&[])),
    ("application, worker in its own pod", Some(&["-Dkubernetes.jobmanager.with-worker=false"])),
    ("application, three JobManagers with volumes", Some(&["-Dkubernetes.jobmanager.replicas=3", "-p1"])),
];

/// Runs each contender `repetitions` times on a real cluster.
pub async fn run(binary: &Path, repetitions: usize) -> Result<Report> {
    let namespace = Namespace::new(Kubernetes::shared(), "bench", binary).await?;
    namespace
        .write("first.sql", format!("{IDS} SELECT '{LINE}' AS word, COUNT(DISTINCT id) AS ids FROM ids;"))?;
    let mut runs = CONTENDERS.map(|_| Vec::new());
    for _ in 0..=repetitions {
        for ((name, options), runs) in CONTENDERS.into_iter().zip(&mut runs) {
            tokio::time::sleep(Duration::from_millis(rand::random_range(0..PAUSE_MS_MAX))).await;
            let time = match options {
                None => pod_ms(&namespace).await,
                Some(options) => application_ms(&namespace, options).await,
            };
            runs.push(time.context(name)?);
        }
    }

    let method = format!(
        "From the start of `kubectl run` until its busybox has written a line to a file of this machine, and \
         from the start of `thalweg run -t kubernetes-application` until it prints the aggregate of 1,000 \
         rows. {repetitions} alternating runs, after a first that warms the caches. The node has the images."
    );
    let columns = ["command", "median ms", "beyond the pod ms", "min ms", "max ms"];
    let mut report = Report::new("The first row on Kubernetes", &method, &columns);
    let base_ms = median(&runs[0][1..]);
    for ((name, _), runs) in CONTENDERS.into_iter().zip(&runs) {
        let warm = &runs[1..];
        let figures = [median(warm), median(warm) - base_ms, quantile(warm, 0.0), quantile(warm, 1.0)];
        report.row([name.to_owned()].into_iter().chain(figures.map(|ms| format!("{ms:.0}"))));
        report.figures[name] = json!(runs);
    }
    Ok(report)
}

/// The line goes to a file, because `kubectl` sees a log only seconds later.
async fn pod_ms(namespace: &Namespace<'_>) -> Result<f64> {
    let file = namespace.shared().join(LINE);
    let script = format!("echo {LINE} > {}", file.display());
    let started = Instant::now();
    namespace
        .kubectl(&["run", "line", "--image", BUSYBOX, "--restart=Never", "--", "sh", "-c", &script])
        .await?;
    while !file.exists() {
        ensure!(started.elapsed() < POD_TIMEOUT, "it did not print its line");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let printed = started.elapsed();
    namespace.kubectl(&["delete", "pod", "line"]).await?;
    std::fs::remove_file(file)?;
    Ok(printed.as_secs_f64() * 1000.0)
}

/// Runs an application to its end, and returns when it printed [`LINE`].
async fn application_ms(namespace: &Namespace<'_>, options: &[&str]) -> Result<f64> {
    let arguments = [&["run", "-t", "kubernetes-application", "first.sql"], options].concat();
    let mut command = Command::from(namespace.command(&arguments));
    let (started, mut printed) = (Instant::now(), None);
    let errors = tempfile::NamedTempFile::new()?;
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors.reopen()?).kill_on_drop(true);
    let mut child = command.spawn()?;
    let mut lines = BufReader::new(child.stdout.take().expect("standard output is piped")).lines();
    while let Some(line) = lines.next_line().await? {
        printed = printed.or(line.contains(LINE).then(|| started.elapsed()));
    }
    ensure!(child.wait().await?.success(), "{}", std::fs::read_to_string(errors)?);
    Ok(printed.context("it did not print its line")?.as_secs_f64() * 1000.0)
}
