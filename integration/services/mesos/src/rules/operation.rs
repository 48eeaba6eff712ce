//! What RESERVE, UNRESERVE, CREATE and DESTROY do to resources, and when the master drops them.

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use super::resource;
use crate::{resources::Resources, wire::Fields as _};

pub struct Conversion {
    pub consumed: Resources,
    pub converted: Resources,
}

/// Checks an operation of a framework with this `principal` on offers to `role` from an agent with `total`.
pub fn check(
    operation: &Value,
    role: &str,
    principal: Option<&str>,
    total: &Resources,
) -> Result<Conversion> {
    let kind = operation["type"].text();
    let body = &operation[kind.to_lowercase()];
    let sent = body[if kind.ends_with("RESERVE") { "resources" } else { "volumes" }].items();
    resource::check(sent).and_then(|()| resource::check_disks(sent)).context("Invalid resources")?;
    let named = Resources::read(sent, role);
    Ok(match kind {
        "RESERVE" => {
            ensure!(!body.has("source"), "'source' is not supported in the scheduler API");
            check_reserve(&named, role, principal)?;
            Conversion { consumed: named.unreserved(), converted: named }
        }
        "UNRESERVE" => {
            check_dynamic(&named)?;
            ensure!(
                named.kinds().all(|kind| kind.volume.is_none()),
                "A dynamically reserved persistent volume {named} cannot be unreserved directly. Please \
                 destroy the persistent volume first then unreserve the resource"
            );
            Conversion { converted: named.unreserved(), consumed: named }
        }
        "CREATE" => {
            check_volumes(&named)?;
            check_create(sent, principal, total)?;
            Conversion { consumed: named.without_volumes(), converted: named }
        }
        "DESTROY" => {
            check_volumes(&named)?;
            ensure!(total.contains(&named), "Persistent volumes not found");
            Conversion { converted: named.without_volumes(), consumed: named }
        }
        _ => bail!("The test master has no operation '{kind}'"),
    })
}

fn check_reserve(named: &Resources, role: &str, principal: Option<&str>) -> Result<()> {
    check_dynamic(named)?;
    for reservation in named.kinds().filter_map(|kind| kind.dynamic_reservation()) {
        match (principal, &reservation.principal) {
            (Some(principal), None) => bail!(
                "A reserve operation was attempted by principal '{principal}', but there is a reserved \
                 resource in the request with no principal set"
            ),
            (Some(principal), Some(owner)) if owner != principal => bail!(
                "A reserve operation was attempted by authenticated principal '{principal}', which does not \
                 match a reserved resource in the request with principal '{owner}'"
            ),
            _ => {}
        }
        ensure!(
            reservation.role == role,
            "A reserve operation was attempted for a resource with role '{}', but the resource was allocated \
             to role '{role}'",
            reservation.role
        );
    }
    Ok(())
}

fn check_dynamic(named: &Resources) -> Result<()> {
    let others = named.filter(|kind| kind.dynamic_reservation().is_none());
    ensure!(others.kinds().next().is_none(), "Resource {others} is not dynamically reserved");
    Ok(())
}

fn check_volumes(named: &Resources) -> Result<()> {
    let others = named.filter(|kind| kind.volume.is_none());
    ensure!(
        others.kinds().next().is_none(),
        "Not a persistent volume: Resource {others} does not have DiskInfo"
    );
    Ok(())
}

fn check_create(volumes: &[Value], principal: Option<&str>, total: &Resources) -> Result<()> {
    for persistence in volumes.iter().map(|volume| &volume["disk"]["persistence"]) {
        let id = persistence["id"].text();
        let is_new = total.kinds().all(|kind| kind.volume.as_deref() != Some(id));
        ensure!(is_new, "Persistence ID '{id}' is not unique");
        match (principal, persistence["principal"].as_str()) {
            (Some(principal), None) => bail!(
                "Create volume operation attempted by principal '{principal}', but there is a volume in the \
                 operation with no principal set in 'disk.persistence'"
            ),
            (Some(principal), Some(owner)) if owner != principal => bail!(
                "Create volume operation attempted by authenticated principal '{principal}', which does not \
                 match a volume in the operation with principal '{owner}' set in 'disk.persistence'"
            ),
            _ => {}
        }
    }
    Ok(())
}
