//! Finding the leader, logging in, TLS, and the connection for calls.

use std::sync::{Arc, OnceLock};

use rustls::pki_types::PrivatePkcs8KeyDer;

use super::server::*;
use crate::{
    client::{Client, Credential, Recovery, Settings},
    protocol::Call,
};

async fn leader() -> Server {
    Server::answering_calls(answer("202 Accepted", "")).await
}

#[tokio::test]
async fn the_leader_is_found_past_dead_and_wrong_entries_and_then_remembered() {
    let (leader, (_socket, dead)) = (leader().await, closed_port());
    let other = Server::always(answer("200 OK\r\nContent-Type: text/html", "")).await;
    let follower = Server::always(redirect(&leader.address)).await;
    let client = client(&format!("{dead},{},{}", other.address, follower.address));
    for _ in 0..2 {
        assert_eq!(subscribe(&client).await.unwrap().master, leader.address);
    }
    assert_eq!([&other, &follower, &leader].map(|server| server.requests().len()), [1, 1, 2]);
    assert_eq!(follower.requests()[0].body, leader.requests()[0].body);
}

#[tokio::test]
async fn each_master_that_does_not_lead_is_named_with_its_reason() {
    let (_socket, dead) = closed_port();
    let electing = Server::always(answer("503 Service Unavailable", "No leader elected")).await;
    let stale = Server::always(redirect(&dead)).await;
    let other = Server::always(answer("200 OK\r\nContent-Type: text/html", "")).await;
    let client = client(&format!("{dead},{},{},{}", electing.address, stale.address, other.address));
    let reasons = [
        format!("`{dead}`: Connection refused"),
        format!("`{}`: it says \"No leader elected\"", electing.address),
        format!("`{}`: it redirects to `{dead}`", stale.address),
        format!("`{}` is not a Mesos master", other.address),
    ];
    assert_fails(subscribe(&client).await, Recovery::Retry, &reasons.each_ref().map(String::as_str));
}

#[tokio::test]
async fn redirects_end() {
    let back = Arc::new(OnceLock::<String>::new());
    let target = back.clone();
    let first = Server::start(move |_| redirect(target.get().unwrap())).await;
    let second = Server::always(redirect(&first.address)).await;
    back.set(second.address.clone()).unwrap();
    assert_fails(first.subscribe().await, Recovery::Retry, &["redirect to each other without end"]);
    assert_eq!([first.requests().len(), second.requests().len()], [1, 1]);

    let mut chain = leader().await;
    for _ in 0..10 {
        chain = Server::always(redirect(&chain.address)).await;
    }
    assert_fails(chain.subscribe().await, Recovery::Retry, &["without end"]);
}

#[tokio::test]
async fn calls_share_one_connection_and_carry_the_stream_id_and_the_login() {
    let leader = leader().await;
    let credential = Some(Credential { principal: "ann".into(), secret: "hunter2".into() });
    let settings = Settings { credential, ..settings(&leader.address) };
    assert!(!format!("{settings:?} {:?}", settings.credential).contains("hunter2"));
    let mut subscription = subscribe(&Client::new(settings).unwrap()).await.unwrap();
    for call in [Call::Revive, Call::Suppress, Call::Teardown] {
        subscription.calls.send(&call).await.unwrap();
    }
    let requests = leader.requests();
    assert_eq!(requests.iter().map(|request| request.connection).collect::<Vec<_>>(), [0, 1, 1, 1]);
    for Request { connection, head, .. } in requests {
        assert!(head.contains("Authorization: Basic YW5uOmh1bnRlcjI=\r\n"), "{head}");
        assert!(head.contains("Content-Type: application/json\r\n"), "{head}");
        assert_eq!(head.contains("Mesos-Stream-Id: S\r\n"), connection == 1, "{head}");
    }
}

#[tokio::test]
async fn a_closed_connection_is_replaced_but_a_call_is_never_repeated() {
    let closing = Server::answering_calls(answer("202 Accepted\r\nConnection: close", "")).await;
    let mut subscription = closing.subscribe().await.unwrap();
    for _ in 0..2 {
        subscription.calls.send(&Call::Revive).await.unwrap();
    }
    assert_eq!(closing.requests().iter().map(|request| request.connection).collect::<Vec<_>>(), [0, 1, 2]);

    let dying = Server::answering_calls(Reply::Last(Vec::new())).await;
    let mut subscription = dying.subscribe().await.unwrap();
    assert_fails(
        subscription.calls.send(&Call::Revive).await,
        Recovery::Resubscribe,
        &["lost the subscription"],
    );
    assert_eq!(dying.requests().len(), 2);
}

#[test]
fn settings_that_cannot_work_are_refused_at_once() {
    let credential = Some(Credential { principal: "ann".into(), secret: "a:b".into() });
    let colon = Client::new(Settings { credential, ..settings("unused") });
    assert_fails(colon, Recovery::Fatal, &["`mesos.resourcemanager.framework.secret` contains a colon"]);
    let no_ca = Client::new(Settings { ca_pem: Some("hello".into()), ..settings("unused") });
    assert_fails(no_ca, Recovery::Fatal, &["`mesos.ssl.ca-file` has no CA certificate"]);
}

/// Returns a server with a new certificate for `name`, and that certificate.
async fn secure(name: &str, reply: Reply) -> (Server, String) {
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let config = rustls::ServerConfig::builder_with_provider(thalweg_net::tls::provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key.into())
        .unwrap();
    let server = Server::start_with(Some(Arc::new(config).into()), Arc::new(move |_| reply.clone())).await;
    (server, made.cert.pem())
}

fn trusting(ca_pem: &str, server: &Server) -> Client {
    Client::new(Settings { ca_pem: Some(ca_pem.into()), ..settings(&server.address) }).unwrap()
}

#[tokio::test]
async fn tls_needs_the_operators_ca_and_the_right_name() {
    let accepting = Reply::Bytes(stream(&[subscribed(60.0)]));
    let (master, ca) = secure("127.0.0.1", accepting.clone()).await;
    let (stranger, other_ca) = secure("elsewhere.invalid", accepting).await;
    subscribe(&trusting(&ca, &master)).await.unwrap();
    for client in [trusting(&other_ca, &master), trusting(&other_ca, &stranger)] {
        assert_fails(subscribe(&client).await, Recovery::Fatal, &["certificate", "set `mesos.ssl.ca-file`"]);
    }
    assert_fails(master.subscribe().await, Recovery::Fatal, &["`mesos.ssl.enabled`"]);
    assert_eq!([master.requests().len(), stranger.requests().len()], [1, 0]);
}

#[tokio::test]
async fn a_redirect_does_not_turn_tls_off() {
    let plain = leader().await;
    let downgrade = answer(&format!("307 Temporary Redirect\r\nLocation: http://{}/", plain.address), "");
    let (master, ca) = secure("127.0.0.1", downgrade).await;
    assert_fails(subscribe(&trusting(&ca, &master)).await, Recovery::Retry, &["it may not speak TLS"]);
    assert!(plain.requests().is_empty());
}
