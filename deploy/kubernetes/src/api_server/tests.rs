//! Tests of logins and deadlines, with a scripted API server.

use std::{fs, pin::pin};

use kube::api::Preconditions;
use serde_json::json;

use super::*;
use crate::scripted_server::{Answer, Call, ScriptedServer};

async fn connect(scripted: &ScriptedServer) -> ApiServer {
    ApiServer::from_options(&scripted.options()).await.unwrap()
}

fn plugin(script: &str) -> Value {
    let version = "client.authentication.k8s.io/v1";
    let args = ["-c", script];
    json!({ "exec": { "apiVersion": version, "command": "sh", "args": args, "interactiveMode": "Never" } })
}

#[tokio::test]
async fn rejected_credentials_are_read_again_from_the_same_context() {
    let script = |call: &Call| match call.token.as_str() {
        "first" => Answer::Refusal(401, "Unauthorized"),
        _ => Answer::Usual,
    };
    let scripted = ScriptedServer::start(script).await;
    let (server, watching) = (connect(&scripted).await, connect(&scripted).await);
    scripted.write_kubeconfig(json!({ "token": "second" }), "elsewhere");

    server.labelled::<Pod>("a=b").await.unwrap();
    pin!(watching.watch::<Pod>("a=b")).next().await.unwrap().unwrap();
    let tokens: Vec<_> = scripted.calls("GET pods").into_iter().map(|call| call.token).collect();
    assert_eq!(tokens, ["first", "second", "first", "second"]);
}

#[tokio::test]
async fn a_plugins_certificate_is_renewed_before_it_expires() {
    let scripted = ScriptedServer::start(|_| Answer::Usual).await;
    let (output, issued) = (scripted.file("output"), rcgen::generate_simple_self_signed(Vec::new()).unwrap());
    let issue = |seconds: i64| {
        let end = chrono::Utc::now() + chrono::Duration::seconds(seconds);
        let status = json!({
            "clientCertificateData": issued.cert.pem(),
            "clientKeyData": issued.signing_key.serialize_pem(),
            "expirationTimestamp": end.to_rfc3339(),
        });
        fs::write(&output, json!({ "status": status }).to_string()).unwrap();
        Some(end.timestamp())
    };
    scripted.write_kubeconfig(plugin(&format!("cat '{}'", output.display())), "here");
    let end_in_use = async |server: &ApiServer| {
        let end = |client: Client| async move { Ok(client.valid_until().map(|end| end.as_second())) };
        server.call("look", end).await.unwrap()
    };

    issue(5);
    let expiring = connect(&scripted).await;
    let second = issue(3600);
    assert_eq!(end_in_use(&expiring).await, second);
    let valid = connect(&scripted).await;
    issue(7200);
    assert_eq!(end_in_use(&valid).await, second);
}

#[tokio::test]
async fn a_failed_plugin_is_quoted_without_its_output() {
    let scripted = ScriptedServer::start(|_| Answer::Usual).await;
    for (script, expected) in [
        (
            "echo hunter2; echo log in first >&2; exit 3",
            "plugin `sh` failed (exit status: 3): log in first. Log",
        ),
        ("echo '{\"status\": [hunter2'", "the credential plugin's output is malformed"),
    ] {
        scripted.write_kubeconfig(plugin(script), "here");
        let error = ApiServer::from_options(&scripted.options()).await.unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[tokio::test]
async fn a_watch_whose_list_is_never_answered_fails() {
    let scripted = ScriptedServer::start(|_| Answer::Never).await;
    let server = ApiServer { call_timeout: Duration::from_millis(50), ..connect(&scripted).await };
    let watch = server.watch::<Pod>("a=b").try_collect::<Vec<_>>();
    let error = tokio::time::timeout(Duration::from_secs(180), watch).await.unwrap().unwrap_err();
    assert!(error.is_transient() && error.to_string().contains("no answer within 50ms"), "{error}");
}

#[tokio::test]
async fn an_object_that_was_replaced_counts_as_deleted() {
    let replaced = "Precondition failed: UID in precondition: old, UID in object meta: new";
    let scripted = ScriptedServer::start(move |_| Answer::Refusal(409, replaced)).await;
    let old = Preconditions { uid: Some("old".into()), resource_version: None };
    connect(&scripted).await.delete::<Pod>("p", DeleteParams::default().preconditions(old)).await.unwrap();
}
