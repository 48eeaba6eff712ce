//! `POST /api/v1`: the few calls of the operator API that a framework's command line needs.

use axum::{
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use serde_json::json;

use super::request::{Refusal, Request};
use crate::{cluster::Cluster, wire::Fields as _};

pub fn answer(request: &Request, cluster: &mut Cluster) -> Result<Response, Refusal> {
    request.authenticate(cluster, "mesos-master-readwrite")?;
    let call = request.read(cluster, "master.Call")?;
    let missing = |field| {
        Refusal::bad_request(format!("Failed to validate master::Call: Expecting '{field}' to be present"))
    };
    let kind = call["type"].as_str().ok_or(missing("type"))?;
    let encoding = request.negotiate()?;
    let body = match kind {
        "GET_FRAMEWORKS" => cluster.get_frameworks(),
        "GET_TASKS" => cluster.get_tasks(),
        "GET_AGENTS" => cluster.get_agents(),
        "TEARDOWN" => {
            let id = call.get("teardown").ok_or(missing("teardown"))?["framework_id"].id();
            let framework = cluster.find_framework(id);
            cluster.remove_framework(
                framework.ok_or(Refusal::bad_request("No framework found with specified ID"))?,
            );
            return Ok(StatusCode::OK.into_response());
        }
        _ => return Err(Refusal::new(StatusCode::NOT_IMPLEMENTED, format!("The test master has no {kind}"))),
    };
    let response = encoding.encode("master.Response", &json!({"type": kind, kind.to_lowercase(): body}));
    Ok(([("content-type", encoding.media_type())], response).into_response())
}
