//! Every refusal of the scheduler API, in the master's own words.

use serde_json::json;

use super::server::*;
use crate::{
    client::{
        Error,
        Recovery::{Fatal, Resubscribe, Retry},
    },
    protocol::Call,
};

const BUG: &str = "report this as a bug";
const PRINCIPAL: &str = "set `mesos.resourcemanager.framework.principal`";
const ROLE: &str = "set `mesos.resourcemanager.framework.role`";

#[tokio::test]
async fn a_refused_request_says_why_and_what_to_do() {
    for (status, body, advice) in [
        ("401 Unauthorized", "", "it requires a login; set `mesos.resourcemanager.framework.principal` and"),
        ("403 Forbidden", "", "403 Forbidden; ask the operator"),
        ("405 Method Not Allowed", "Expecting one of { 'POST' }, but received 'GET'", BUG),
        ("400 Bad Request", "Expecting 'Content-Type' to be present", BUG),
        ("400 Bad Request", "Failed to parse body into Call protobuf", BUG),
        ("400 Bad Request", "Failed to parse body into JSON: syntax error", BUG),
        ("400 Bad Request", "Failed to convert JSON into Call protobuf: Missing required fields: x", BUG),
        ("400 Bad Request", "Failed to validate scheduler::Call: Not a valid UUID", BUG),
        ("400 Bad Request", "Subscribe calls should not include the 'Mesos-Stream-Id' header", BUG),
        ("400 Bad Request", "All non-subscribe calls should include the 'Mesos-Stream-Id' header", BUG),
        ("400 Bad Request", "Authenticated principal 'p' does not match principal 'q' set in", PRINCIPAL),
        (
            "415 Unsupported Media Type",
            "Expecting 'Content-Type' of application/json",
            "`mesos.content-type`",
        ),
        ("406 Not Acceptable", "Expecting 'Accept' to allow 'application/json'", "`mesos.content-type`"),
        ("501 Not Implemented", "", BUG),
    ] {
        let master = Server::always(answer(status, body)).await;
        assert_fails(master.subscribe().await, Fatal, &["refused the subscription", body, advice]);
        assert_fails(client(&master.address).tasks().await, Fatal, &["refused to list tasks", body, advice]);
        let master = Server::answering_calls(answer(status, body)).await;
        let sent = master.subscribe().await.unwrap().calls.send(&Call::Revive).await;
        assert_fails(sent, Fatal, &["refused a call", body, advice]);
    }
}

#[tokio::test]
async fn a_master_that_is_not_ready_is_tried_again() {
    for (status, body) in [
        ("503 Service Unavailable", "No leader elected"),
        ("503 Service Unavailable", "Master has not finished recovery"),
        ("502 Bad Gateway", ""),
        ("404 Not Found", ""),
    ] {
        let master = Server::always(answer(status, body)).await;
        assert_fails(master.subscribe().await, Retry, &["found no leading Mesos master", body]);
    }
}

#[tokio::test]
async fn a_call_tells_a_lost_subscription_from_a_replaced_one() {
    let stale = "The stream ID 'S' included in this request didn't match the stream ID currently associated";
    for (reply, recovery, reason) in [
        (redirect("127.0.0.1:1"), Resubscribe, "it no longer leads"),
        (answer("503 Service Unavailable", "No leader elected"), Resubscribe, "No leader elected"),
        (answer("400 Bad Request", "Framework cannot be found"), Resubscribe, "cannot be found"),
        (answer("403 Forbidden", "Framework is not subscribed"), Resubscribe, "is not subscribed"),
        (answer("200 OK", "<html>"), Resubscribe, "is not a Mesos master"),
        (answer("403 Forbidden", "Framework is not connected via HTTP"), Fatal, "another scheduler"),
        (
            answer("400 Bad Request", stale),
            Fatal,
            "another scheduler has subscribed as the Mesos framework `F`",
        ),
    ] {
        let mut subscription = Server::answering_calls(reply).await.subscribe().await.unwrap();
        assert_fails(subscription.calls.send(&Call::Revive).await, recovery, &[reason]);
    }
}

fn error(message: &str) -> serde_json::Value {
    json!({"type": "ERROR", "error": {"message": message}})
}

#[tokio::test]
async fn a_refused_subscription_names_the_option_to_change() {
    for (message, recovery, advice) in [
        (
            "'FrameworkInfo.roles' contains invalid role: Role 'principal/' cannot end with a slash",
            Fatal,
            ROLE,
        ),
        ("Roles { a } are not present in the master's --roles", Fatal, ROLE),
        ("User 'root' is not allowed to run frameworks without --root_submissions set", Fatal, ".user`"),
        ("The framework failover_timeout (1e+300) is invalid", Fatal, "`mesos.failover-timeout`"),
        ("Changing framework's principal is not allowed", Fatal, PRINCIPAL),
        ("Not authorized to perform action REGISTER_FRAMEWORK", Fatal, "ask the operator"),
        ("'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable", Fatal, BUG),
        ("Suppressed roles { a } are not contained in the set of roles", Fatal, BUG),
        ("Authorization failure: timeout", Retry, "found no leading Mesos master"),
    ] {
        let master = Server::always(Reply::Last(stream(&[error(message)]))).await;
        assert_fails(master.subscribe().await, recovery, &[message, advice]);
    }
}

#[tokio::test]
async fn a_removed_or_replaced_framework_can_be_matched() {
    let master = Server::always(Reply::Last(stream(&[error("Framework has been removed")]))).await;
    assert_eq!(master.subscribe().await.unwrap_err(), Error::Removed { id: "F".into() });
    let master =
        Server::always(Reply::Last(stream(&[subscribed(60.0), error("Framework failed over")]))).await;
    assert_eq!(
        master.subscribe().await.unwrap().events.next().await,
        Err(Error::FailedOver { id: "F".into() })
    );
}
