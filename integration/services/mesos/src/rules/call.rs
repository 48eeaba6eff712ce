//! What makes a call a bad request.

use anyhow::{Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::Value;

use crate::wire::Fields as _;

/// `principal` is who has authenticated, if the master asks for that.
pub fn check(call: &Value, principal: Option<&str>) -> Result<()> {
    let expect = |message: &Value, field: &str| {
        ensure!(message.has(field), "Expecting '{field}' to be present");
        Ok(())
    };
    expect(call, "type")?;
    let name = call["type"].text().to_lowercase();
    let body = &call[&name];
    if name != "subscribe" {
        expect(call, "framework_id")?;
    }
    if !matches!(&*name, "teardown" | "revive" | "suppress" | "unknown") {
        expect(call, &name)?;
    }
    if matches!(&*name, "subscribe" | "update_framework") {
        let is_same = call["framework_id"].id() == body["framework_info"]["id"].id();
        ensure!(is_same, "'framework_id' differs from '{name}.framework_info.id'");
    }
    if name == "subscribe" && body["framework_info"].has("principal") {
        check_principal(&body["framework_info"], principal)?;
    }
    if name.starts_with("acknowledge") {
        let uuid = BASE64_STANDARD.decode(body["uuid"].text())?;
        ensure!(uuid.len() == 16 && (1..=5).contains(&(uuid[6] >> 4)), "Not a valid UUID");
        expect(body, "agent_id")?;
    }
    Ok(())
}

pub fn check_principal(info: &Value, principal: Option<&str>) -> Result<()> {
    let (Some(principal), claimed) = (principal, info["principal"].text()) else { return Ok(()) };
    ensure!(
        principal == claimed,
        "Authenticated principal '{principal}' does not match principal '{claimed}' set in `FrameworkInfo`"
    );
    Ok(())
}
