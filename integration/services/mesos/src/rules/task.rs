//! What makes a launch end in TASK_ERROR.

use anyhow::{Context as _, Result, bail, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::Value;

use super::resource;
use crate::{resources::Resources, wire::Fields as _};

/// Checks a `TaskInfo` whose id is new against what is left of the offers, and returns its resources.
pub fn check(task: &Value, agent: &str, role: &str, left: &Resources) -> Result<Resources> {
    let named = task["agent_id"].id();
    ensure!(named == agent, "Task uses invalid agent {named} while agent {agent} is expected");
    ensure!(
        task.has("command") != task.has("executor"),
        "Task should have at least one (but not both) of CommandInfo or ExecutorInfo present"
    );
    let is_negative = |duration: &Value| duration["nanoseconds"].as_i64().is_some_and(|nanos| nanos < 0);
    ensure!(
        !is_negative(&task["kill_policy"]["grace_period"]),
        "Task's 'kill_policy.grace_period' must be non-negative"
    );
    ensure!(!is_negative(&task["max_completion_time"]), "Task's `max_completion_time` must be non-negative");
    if task.has("health_check") {
        check_health_check(&task["health_check"]).context("Task uses invalid health check")?;
    }
    let wanted = check_resources(task["resources"].items(), role)?;
    check_limits(&task["limits"], &wanted)?;
    let mut variables = task["command"]["environment"]["variables"].items().iter();
    variables.try_for_each(check_variable).context("Task's `CommandInfo` is invalid")?;
    ensure!(task.has("command"), "The test master runs only command tasks");
    ensure!(
        left.contains(&wanted),
        "Total resources {wanted} required by task and its executor is more than available {left}"
    );
    Ok(wanted)
}

fn check_health_check(check: &Value) -> Result<()> {
    let kind = check["type"].as_str().context("HealthCheck must specify 'type'")?;
    ensure!(kind != "UNKNOWN", "'UNKNOWN' is not a valid health check type");
    let field = kind.to_lowercase();
    ensure!(check.has(&field), "Expecting '{field}' to be set for {kind} health check");
    if let Some(scheme) = check["http"]["scheme"].as_str() {
        ensure!(matches!(scheme, "http" | "https"), "Unsupported HTTP health check scheme: '{scheme}'");
    }
    if let Some(path) = check["http"]["path"].as_str() {
        ensure!(path.starts_with('/'), "The path '{path}' of HTTP health check must start with '/'");
    }
    for field in ["delay_seconds", "grace_period_seconds", "interval_seconds", "timeout_seconds"] {
        ensure!(check[field].as_f64().is_none_or(|s| s >= 0.0), "Expecting '{field}' to be non-negative");
    }
    Ok(())
}

fn check_resources(resources: &[Value], role: &str) -> Result<Resources> {
    ensure!(!resources.is_empty(), "Task uses no resources");
    resource::check_disks(resources).context("Task uses invalid resources")?;
    let mut roles = resources.iter().map(|one| one["allocation_info"]["role"].as_str().unwrap_or(role));
    let first = roles.next().unwrap_or(role);
    if let Some(other) = roles.find(|other| *other != first) {
        bail!(
            "Invalid task resources: The resources have multiple allocation roles ('{other}' and '{first}') \
             but only one allocation role is allowed"
        );
    }
    for revocable in resources.iter().filter(|one| one.has("revocable")) {
        ensure!(
            resources.iter().all(|other| other["name"] != revocable["name"] || other.has("revocable")),
            "Task mixes revocable and non-revocable resources: Cannot use both revocable and non-revocable \
             '{}' at the same time",
            revocable["name"].text()
        );
    }
    Ok(Resources::read(resources, role))
}

fn check_limits(limits: &Value, wanted: &Resources) -> Result<()> {
    for (name, limit) in limits.as_object().into_iter().flatten() {
        let word = match name.as_str() {
            "cpus" => "CPU",
            "mem" => "memory",
            _ => bail!("Only cpus and mem may be included in a task's resource limits"),
        };
        let request = wanted.scalar(name);
        ensure!(request > 0.0, "When a {word} limit is specified, a {word} request must also be specified");
        ensure!(
            limit["value"].as_f64().is_none_or(|limit| limit >= request),
            "The {0} limit must be greater than or equal to the {0} request",
            word.to_lowercase()
        );
    }
    Ok(())
}

fn check_variable(variable: &Value) -> Result<()> {
    let (name, kind) = (variable["name"].text(), variable["type"].as_str().unwrap_or("VALUE"));
    let (needed, other) = match kind {
        "VALUE" => ("value", "secret"),
        "SECRET" => ("secret", "value"),
        _ => bail!("Environment variable of type 'UNKNOWN' is not allowed"),
    };
    ensure!(variable.has(needed), "Environment variable '{name}' of type '{kind}' must have a {needed} set");
    ensure!(
        !variable.has(other),
        "Environment variable '{name}' of type '{kind}' must not have a {other} set"
    );
    let secret = &variable["secret"];
    if let Some(kind) = secret["type"].as_str().filter(|kind| *kind != "UNKNOWN") {
        let field = kind.to_lowercase();
        ensure!(
            secret.has(&field),
            "Environment variable '{name}' specifies an invalid secret: Secret of type {kind} must have the \
             '{field}' field set"
        );
    }
    ensure!(
        !BASE64_STANDARD.decode(secret["value"]["data"].text())?.contains(&0),
        "Environment variable '{name}' specifies a secret containing null bytes, which is not allowed in the \
         environment"
    );
    Ok(())
}
