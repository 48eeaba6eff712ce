//! Checks a REST operation that a page names against the OpenAPI document of a running JobManager.

use anyhow::{Result, ensure};
use serde_json::Value;

/// Checks a text such as `GET /v1/jobs/:id/wait`. Any other text passes.
pub fn check(text: &str, openapi: &Value) -> Result<()> {
    let Some((method @ ("GET" | "POST" | "PUT" | "PATCH" | "DELETE"), target)) = text.split_once(' ') else {
        return Ok(());
    };
    let Some(path) = target.split(['?', ' ']).next().filter(|path| path.starts_with('/')) else {
        return Ok(());
    };
    let mut paths = openapi["paths"].as_object().into_iter().flatten();
    let is_served = paths.any(|(served, operations)| {
        segments(served) == segments(path) && operations.get(method.to_lowercase()).is_some()
    });
    ensure!(is_served, "the OpenAPI document has no such operation");
    Ok(())
}

/// Returns the segments after the version, with `None` for a parameter.
fn segments(path: &str) -> Vec<Option<&str>> {
    let segments = path.trim_start_matches("/v1").split('/');
    segments.map(|segment| (!segment.starts_with([':', '{', '<', '$'])).then_some(segment)).collect()
}
