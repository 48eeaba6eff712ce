//! What makes the master refuse a subscription or an update of a framework.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::{names, wire::Fields as _};

/// What fits into 64 bits of nanoseconds.
const DURATION_SECONDS_MAX: f64 = i64::MAX as f64 / 1e9;

pub fn is_capable(info: &Value, capability: &str) -> bool {
    info["capabilities"].items().iter().any(|found| found["type"] == capability)
}

pub fn roles(info: &Value) -> Vec<&str> {
    if is_capable(info, "MULTI_ROLE") {
        info["roles"].items().iter().map(|role| role.text()).collect()
    } else {
        vec![info["role"].as_str().unwrap_or("*")]
    }
}

/// An empty `whitelist` allows every role.
pub fn check(info: &Value, whitelist: &[String], may_be_root: bool) -> Result<()> {
    check_roles(info)?;
    if !info["id"].id().is_empty() {
        names::check_id(info["id"].id())?;
    }
    check_offer_filters(&info["offer_filters"])?;
    let timeout = &info["failover_timeout"];
    ensure!(
        timeout.is_null() || timeout.as_f64().is_some_and(|seconds| seconds.abs() <= DURATION_SECONDS_MAX),
        "The framework failover_timeout ({}) is invalid",
        timeout.to_string().trim_matches('"').replace("Infinity", "inf").to_lowercase()
    );
    let mut unknown = roles(info);
    unknown
        .retain(|role| *role != "*" && !whitelist.is_empty() && !whitelist.iter().any(|known| known == role));
    ensure!(unknown.is_empty(), "Roles {} are not present in the master's --roles", set(&unknown));
    ensure!(
        may_be_root || info["user"] != "root",
        "User 'root' is not allowed to run frameworks without --root_submissions set"
    );
    Ok(())
}

/// Checks the fields beside `framework_info` in SUBSCRIBE and UPDATE_FRAMEWORK.
pub fn check_allocation(body: &Value) -> Result<()> {
    let own = roles(&body["framework_info"]);
    let suppressed = body["suppressed_roles"].items().iter().map(|role| role.text());
    let unknown: Vec<_> = suppressed.filter(|role| !own.contains(role)).collect();
    ensure!(unknown.is_empty(), "Suppressed roles {} are not contained in the set of roles", set(&unknown));
    for (role, _) in body["offer_constraints"]["role_constraints"].as_object().into_iter().flatten() {
        ensure!(
            own.contains(&role.as_str()),
            "Offer constraints specify `role_constraints` for a role '{role}'not contained in the set of \
             roles"
        );
    }
    Ok(())
}

pub fn check_same_principal(old: &Value, new: &Value) -> Result<()> {
    ensure!(old["principal"] == new["principal"], "Changing framework's principal is not allowed.");
    Ok(())
}

/// UPDATE_FRAMEWORK refuses these changes, and SUBSCRIBE ignores them.
pub fn check_same_user_and_checkpoint(old: &Value, new: &Value) -> Result<()> {
    let constants = |info: &Value| [info["user"].text().to_owned(), (info["checkpoint"] == true).to_string()];
    for ((field, old), new) in ["user", "checkpoint"].iter().zip(constants(old)).zip(constants(new)) {
        ensure!(
            old == new,
            "Updating 'FrameworkInfo.{field}' is unsupported; attempted to update from '{old}' to '{new}'"
        );
    }
    Ok(())
}

fn check_roles(info: &Value) -> Result<()> {
    let roles = roles(info);
    if !is_capable(info, "MULTI_ROLE") {
        ensure!(
            !info.has("roles"),
            "'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable"
        );
        return names::check_role(roles[0]).context("'FrameworkInfo.role' is not a valid role");
    }
    ensure!(
        !info.has("role"),
        "'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable"
    );
    let mut seen = BTreeSet::new();
    let twice: Vec<_> = roles.iter().copied().filter(|role| !seen.insert(*role)).collect();
    ensure!(twice.is_empty(), "'FrameworkInfo.roles' contains duplicate items: {}", set(&twice));
    roles.into_iter().try_for_each(names::check_role).context("'FrameworkInfo.roles' contains invalid role")
}

fn check_offer_filters(by_role: &Value) -> Result<()> {
    for (_, filters) in by_role.as_object().into_iter().flatten() {
        for quantities in filters["min_allocatable_resources"]["quantities"].items() {
            let quantities = quantities["quantities"].as_object().filter(|all| !all.is_empty());
            for (name, scalar) in
                quantities.context("Resource quantities must contain at least one quantity")?
            {
                ensure!(
                    scalar["value"].as_f64().is_some_and(|value| value >= 0.0),
                    "Invalid resource quantity for '{name}': Negative values not supported"
                );
            }
        }
    }
    Ok(())
}

fn set(items: &[&str]) -> String {
    format!("{{ {} }}", Vec::from_iter(BTreeSet::from_iter(items.iter().copied())).join(", "))
}
