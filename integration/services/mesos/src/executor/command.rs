//! The life of a command task (`launcher/executor.cpp`).

use std::{
    ffi::{CStr, OsString},
    fs::{self, File},
    io::{self, Write as _},
    os::unix::{ffi::OsStringExt as _, process::ExitStatusExt as _},
    pin::pin,
    process::ExitStatus,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::{Value, json};
use tokio::{
    process::Command,
    sync::mpsc::UnboundedReceiver,
    time::{Instant, sleep},
};

use super::{Launch, Order, Progress, duration, fetcher::within, health, reaper::Group, signal_group};
use crate::wire::Fields as _;

const GRACE_PERIOD: Duration = Duration::from_secs(3);

/// Runs a task to its end. The last status that it reports is terminal, and then no process is left.
pub async fn run(launch: Launch, mut orders: UnboundedReceiver<Order>, report: impl Fn(Progress)) {
    let end = tokio::select! {
        prepared = prepare(&launch) => match prepared {
            Ok(()) => execute(&launch, &mut orders, &report).await,
            Err(error) => {
                let message = format!("Failed to launch container: {error:#}");
                by_agent("TASK_FAILED", "REASON_CONTAINER_LAUNCH_FAILED", &message)
            }
        },
        Some(order) = orders.recv() => match order {
            Order::Kill(_) => {
                let message = "Killed before delivery to the executor";
                by_agent("TASK_KILLED", "REASON_TASK_KILLED_DURING_LAUNCH", message)
            }
            Order::Crash { .. } => {
                by_agent("TASK_FAILED", "REASON_EXECUTOR_TERMINATED", "Executor terminated")
            }
        },
    };
    report(Progress::Status(end));
}

fn by_agent(state: &str, reason: &str, message: &str) -> Value {
    json!({"state": state, "source": "SOURCE_AGENT", "reason": reason, "message": message})
}

async fn prepare(launch: &Launch) -> Result<()> {
    let Launch { host, info, sandbox, .. } = launch;
    fs::create_dir_all(sandbox)?;
    let container = &info["container"];
    ensure!(
        container["type"] != "DOCKER" && !container["mesos"].has("image"),
        "The agent provides no images"
    );
    for variable in info["command"]["environment"]["variables"].items() {
        let is_resolved = variable["type"] != "SECRET" || variable["secret"].has("value");
        ensure!(is_resolved, "Default secret resolver cannot resolve references");
    }
    for (path, folder) in &launch.volumes {
        std::os::unix::fs::symlink(folder, within(sandbox, path).await?)?;
    }
    for uri in info["command"]["uris"].items() {
        if let Err(error) = host.fetcher.fetch(host, uri, sandbox).await {
            // The scheduler learns only that it failed. Why is in the sandbox.
            writeln!(log(launch, "stderr")?, "Failed to fetch '{}': {error:#}", uri["value"].text())?;
            let container = sandbox.file_name().context("a sandbox has a name")?.display();
            anyhow::bail!("Failed to fetch all URIs for container '{container}': exited with status 1");
        }
    }
    Ok(())
}

async fn execute(
    launch: &Launch,
    orders: &mut UnboundedReceiver<Order>,
    report: &impl Fn(Progress),
) -> Value {
    let info = &launch.info;
    let update = |state| report(Progress::Status(json!({"state": state})));
    update("TASK_STARTING");
    let mut group = match spawn(launch, &info["command"]).await {
        Ok(group) => group,
        Err(error) => {
            return json!({"state": "TASK_FAILED", "message": format!("Failed to execute command: {error}")});
        }
    };
    report(Progress::Spawned { pid: group.pid });
    update("TASK_RUNNING");

    let mut unhealthy = pin!(health::watch(launch, |healthy| {
        let reason = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED";
        report(Progress::Status(json!({"state": "TASK_RUNNING", "reason": reason, "healthy": healthy})));
    }));
    let mut overdue = pin!(sleep(duration(&info["max_completion_time"]).unwrap_or(Duration::MAX)));
    let mut escalation = pin!(sleep(Duration::MAX));
    // What the terminal status says if the command did not end by itself.
    let (mut end, mut is_killing) = (json!({}), false);
    let status = loop {
        let grace = tokio::select! {
            status = group.child.wait() => break status,
            () = &mut escalation, if is_killing => {
                signal_group(group.pid, libc::SIGKILL);
                break group.child.wait().await;
            }
            () = &mut unhealthy, if !is_killing => {
                end["healthy"] = json!(false);
                None
            }
            () = &mut overdue, if !is_killing => {
                end = json!({"state": "TASK_FAILED", "reason": "REASON_MAX_COMPLETION_TIME_REACHED"});
                Some(Duration::ZERO)
            }
            Some(order) = orders.recv() => match order {
                Order::Kill(grace) => grace,
                Order::Crash { out_of_memory } => {
                    if out_of_memory {
                        let reason = "REASON_CONTAINER_LIMITATION_MEMORY";
                        end = by_agent("TASK_FAILED", reason, "Memory limit exceeded");
                    }
                    signal_group(group.pid, libc::SIGKILL);
                    break group.child.wait().await;
                }
            },
        };
        // A later KILL can shorten the grace period, but not prolong it.
        let grace = grace.or(duration(&info["kill_policy"]["grace_period"])).unwrap_or(GRACE_PERIOD);
        let deadline = escalation.deadline().min(Instant::now() + grace);
        escalation.as_mut().reset(deadline);
        if !std::mem::replace(&mut is_killing, true) {
            update("TASK_KILLING");
            signal_group(group.pid, libc::SIGTERM);
        }
    };
    let state = match &status {
        _ if is_killing => "TASK_KILLED",
        Ok(status) if status.success() => "TASK_FINISHED",
        _ => "TASK_FAILED",
    };
    for (field, value) in [("state", state), ("message", &describe(status))] {
        if !end.has(field) {
            end[field] = json!(value);
        }
    }
    end
}

/// Starts a `CommandInfo` in the sandbox, with nothing of this process's environment but `PATH`.
pub async fn spawn<'a>(launch: &'a Launch, info: &Value) -> io::Result<Group<'a>> {
    let mut command = Command::new(if info["shell"] == false { info["value"].text() } else { "/bin/sh" });
    if info["shell"] != false {
        command.args(["-c", info["value"].text()]);
    } else if let [name, arguments @ ..] = info["arguments"].items() {
        command.arg0(name.text()).args(arguments.iter().map(|argument| argument.text()));
    }
    let task = launch.info["task_id"].id();
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.envs(["MESOS_SANDBOX", "MESOS_DIRECTORY"].map(|name| (name, &launch.sandbox)));
    command.envs([
        ("MESOS_EXECUTOR_ID", task),
        ("MESOS_TASK_ID", task),
        ("MESOS_FRAMEWORK_ID", &launch.framework),
    ]);
    command.env("MESOS_AGENT_ENDPOINT", format!("{}:5051", launch.host.address));
    for variable in
        [&launch.info["command"], info].iter().flat_map(|of| of["environment"]["variables"].items())
    {
        let secret =
            || BASE64_STANDARD.decode(variable["secret"]["value"]["data"].text()).unwrap_or_default();
        let value = variable["value"].as_str().map_or_else(secret, |text| text.as_bytes().to_vec());
        command.env(variable["name"].text(), OsString::from_vec(value));
    }
    command.current_dir(&launch.sandbox).stdout(log(launch, "stdout")?).stderr(log(launch, "stderr")?);
    loop {
        match launch.host.reaper.spawn(&mut command) {
            // Another task, between its fork and its exec, still holds the file that the fetcher wrote.
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                sleep(Duration::from_millis(10)).await;
            }
            spawned => return spawned,
        }
    }
}

fn log(launch: &Launch, name: &str) -> io::Result<File> {
    File::options().create(true).append(true).open(launch.sandbox.join(name))
}

fn describe(status: io::Result<ExitStatus>) -> String {
    match status.map(|status| (status.code(), status.signal())) {
        Ok((Some(code), _)) => format!("Command exited with status {code}"),
        Ok((_, Some(signal))) => {
            // SAFETY: `strsignal` returns a C string that lives until this thread calls it again.
            let name = unsafe { CStr::from_ptr(libc::strsignal(signal)) };
            format!("Command terminated with signal {}", name.to_string_lossy())
        }
        _ => "Failed to get exit status for Command".to_owned(),
    }
}
