//! What makes a `Resource` message invalid, whatever was offered.

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use crate::{names, reservation::Reservation, resources::ranges, wire::Fields as _};

pub fn check(resources: &[Value]) -> Result<()> {
    for resource in resources {
        let checked = check_amount(resource).and_then(|()| check_reservations(resource));
        checked.with_context(|| format!("Resource '{}' is invalid", resource["name"].text()))?;
    }
    Ok(())
}

pub fn check_disks(resources: &[Value]) -> Result<()> {
    resources
        .iter()
        .filter(|resource| resource.has("disk"))
        .try_for_each(check_disk)
        .context("Invalid DiskInfo")
}

fn check_amount(resource: &Value) -> Result<()> {
    let name = resource["name"].text();
    ensure!(!name.is_empty(), "Empty resource name");
    let field = resource["type"].text().to_lowercase();
    ensure!(field != "text", "Unsupported resource type");
    let has_only_its_own = ["scalar", "ranges", "set"].iter().all(|f| resource.has(f) == (*f == field));
    ensure!(has_only_its_own, "Invalid {field} resource");
    if field == "scalar" {
        let value = resource["scalar"]["value"].as_f64();
        ensure!(value == Some(0.0) || value >= Some(0.0005), "Invalid scalar resource: value <= 0");
    }
    let mut ranges = ranges(resource);
    ensure!(ranges.iter().all(|(begin, end)| begin <= end), "Invalid ranges resource: begin > end");
    ranges.sort_unstable();
    ensure!(ranges.windows(2).all(|two| two[0].1 < two[1].0), "Invalid ranges resource: overlapping ranges");
    ensure!(name == "disk" || !resource.has("disk"), "DiskInfo should not be set for {name} resource");
    Ok(())
}

fn check_reservations(resource: &Value) -> Result<()> {
    let (refined, old) = (resource["reservations"].items(), &resource["reservation"]);
    let role = resource["role"].as_str();
    if refined.is_empty() {
        names::check_role(role.unwrap_or("*"))?;
        for field in ["type", "role"] {
            ensure!(
                !old.has(field),
                "'Resource.ReservationInfo.{field}' must not be set for the 'Resource.reservation' field"
            );
        }
        let is_reserved = role.is_some_and(|role| role != "*");
        ensure!(
            old.is_null() || is_reserved,
            "Invalid reservation: role \"*\" cannot be dynamically reserved"
        );
        return Ok(());
    }
    for reservation in refined {
        if let Some(field) = ["type", "role"].iter().find(|field| !reservation.has(field)) {
            bail!("Invalid reservation: 'Resource.ReservationInfo.{field}' field must be set.");
        }
        names::check_role(reservation["role"].text())?;
        ensure!(reservation["role"] != "*", "Invalid reservation: role \"*\" cannot be reserved");
    }
    for two in refined.windows(2) {
        let (outer, inner) = (two[0]["role"].text(), two[1]["role"].text());
        ensure!(
            inner != outer && names::is_within(inner, outer),
            "Invalid refined reservation: role '{inner}' is not a refinement of '{outer}'"
        );
    }
    let reserved = refined[0]["role"].text();
    if let Some(role) = role.filter(|role| *role != reserved) {
        bail!(
            "Invalid resource format: 'Resource.role' field with '{role}' does not match the role \
             '{reserved}' in 'Resource.reservations'"
        );
    }
    ensure!(
        refined[0]["type"] != "DYNAMIC" || role.is_some() == resource.has("reservation"),
        "Invalid resource format: 'Resource.role' and 'Resource.reservation' must either be both set or both \
         not set if the single reservation in 'Resource.reservations' is DYNAMIC"
    );
    Ok(())
}

fn check_disk(resource: &Value) -> Result<()> {
    let disk = &resource["disk"];
    if !disk.has("persistence") {
        ensure!(!disk.has("volume"), "Non-persistent volume not supported");
        ensure!(disk.has("source"), "DiskInfo is set but empty");
        return Ok(());
    }
    let is_reserved = !Reservation::read(resource).is_empty();
    ensure!(is_reserved, "Persistent volumes cannot be created from unreserved resources");
    ensure!(disk.has("volume"), "Expecting 'volume' to be set for persistent volume");
    ensure!(!disk["volume"].has("host_path"), "Expecting 'host_path' to be unset for persistent volume");
    names::check_id(disk["persistence"]["id"].text()).context("Invalid persistence ID for persistent volume")
}
