//! `POST /api/v1/scheduler`.

use std::{io, time::Duration};

use axum::{
    body::{Body, Bytes},
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use futures::{StreamExt as _, stream};
use serde_json::{Value, json};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::request::{Refusal, Request};
use crate::{
    cluster::{Cluster, Frame, Subscription},
    rules,
    wire::Fields as _,
};

const STREAM_ID: &str = "mesos-stream-id";
const FRAMES_AT_ONCE: usize = 256;
/// Lets the server write what came before a break. It discards what it has buffered when the body fails.
const FLUSH_TIME: Duration = Duration::from_millis(1);

pub fn answer(request: &Request, cluster: &mut Cluster) -> Result<Response, Refusal> {
    let principal = request.authenticate(cluster, "mesos-master-scheduler")?;
    let call = request.read(cluster, "scheduler.Call")?;
    rules::call::check(&call, principal.as_deref())
        .map_err(|error| Refusal::bad_request(format!("Failed to validate scheduler::Call: {error}")))?;
    match call["type"].text() {
        "SUBSCRIBE" => return subscribe(request, cluster, call["subscribe"].clone(), principal),
        "RECONCILE_OPERATIONS" => drop(request.negotiate()?),
        _ => {}
    }
    let framework = identify(request, cluster, call["framework_id"].id(), principal.as_deref())?;
    let status = match call["type"].text() {
        "UNKNOWN" => StatusCode::NOT_IMPLEMENTED,
        "UPDATE_FRAMEWORK" => {
            let updated = cluster.update_framework(framework, &call["update_framework"]);
            updated.map_err(|error| Refusal::bad_request(format!("{error:#}")))?;
            StatusCode::OK
        }
        _ => {
            cluster.call(framework, &call);
            StatusCode::ACCEPTED
        }
    };
    Ok(status.into_response())
}

fn subscribe(
    request: &Request,
    cluster: &mut Cluster,
    mut body: Value,
    principal: Option<String>,
) -> Result<Response, Refusal> {
    let encoding = request.negotiate()?;
    if request.header(STREAM_ID).is_some() {
        return Err(Refusal::bad_request("Subscribe calls should not include the 'Mesos-Stream-Id' header"));
    }
    if let Some(principal) = principal {
        body["framework_info"]["principal"] = json!(principal);
    }
    let (subscription, frames) = Subscription::new(encoding);
    let headers =
        [("content-type", encoding.media_type().to_owned()), (STREAM_ID, subscription.stream_id.clone())];
    cluster.subscribe(&body, subscription);
    Ok((headers, events(frames)).into_response())
}

/// Returns the framework if the request comes from its current subscriber.
fn identify(
    request: &Request,
    cluster: &Cluster,
    id: &str,
    principal: Option<&str>,
) -> Result<usize, Refusal> {
    let framework = cluster.find_framework(id).ok_or(Refusal::bad_request("Framework cannot be found"))?;
    let (info, current) = cluster.credentials(framework);
    rules::call::check_principal(info, principal).map_err(|error| Refusal::bad_request(error.to_string()))?;
    let current = current.ok_or(Refusal::new(StatusCode::FORBIDDEN, "Framework is not subscribed"))?;
    match request.header(STREAM_ID) {
        Some(sent) if sent == current => Ok(framework),
        Some(sent) => Err(Refusal::bad_request(format!(
            "The stream ID '{sent}' included in this request didn't match the stream ID currently associated \
             with framework ID {id}"
        ))),
        None => {
            Err(Refusal::bad_request("All non-subscribe calls should include the 'Mesos-Stream-Id' header"))
        }
    }
}

fn events(frames: UnboundedReceiver<Frame>) -> Body {
    let batches = UnboundedReceiverStream::new(frames).ready_chunks(FRAMES_AT_ONCE);
    Body::from_stream(batches.flat_map(|batch| stream::iter(merge(batch))).then(async |frame| match frame {
        Frame::Chunk(bytes) | Frame::Mergeable(bytes) => Ok(bytes),
        Frame::Break => {
            tokio::time::sleep(FLUSH_TIME).await;
            Err(io::Error::from(io::ErrorKind::ConnectionAborted))
        }
    }))
}

fn merge(mut frames: Vec<Frame>) -> Vec<Frame> {
    frames.dedup_by(|next, last| {
        let (Frame::Mergeable(next), Frame::Mergeable(last)) = (next, last) else { return false };
        *last = Bytes::from([&last[..], next].concat());
        true
    });
    frames
}
