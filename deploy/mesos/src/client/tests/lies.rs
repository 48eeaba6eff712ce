//! Masters that send too much, too little, or something else.

use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;

use super::server::*;
use crate::{
    client::Recovery,
    protocol::{Call, Event},
};

fn rescind() -> serde_json::Value {
    json!({"type": "RESCIND", "rescind": {"offer_id": {"value": "O"}, "new": [true]}})
}

#[tokio::test]
async fn unknown_events_and_fields_are_skipped() {
    let (unknown, heartbeat) = (json!({"type": "WEATHER"}), json!({"type": "HEARTBEAT"}));
    let events = [unknown.clone(), subscribed(60.0), heartbeat, unknown, subscribed(60.0), rescind()];
    let mut subscription = Server::always(Reply::Last(stream(&events))).await.subscribe().await.unwrap();
    assert_eq!(subscription.events.next().await, Ok(Event::Rescind("O".into())));
    assert_fails(subscription.events.next().await, Recovery::Resubscribe, &["it has ended the stream"]);
}

#[tokio::test]
async fn a_broken_record_ends_the_subscription() {
    for (bytes, reason) in [
        (&b"99999999999\n"[..], "a record of 99999999999 bytes exceeds the limit"),
        (&[b'1'; 100], "a record does not start with its length"),
        (b"<html>", "a record does not start with its length"),
        (b"3\n{{{", "invalid JSON"),
        (b"17\n{\"type\":\"UPDATE\"}", "an event UPDATE is incomplete"),
        (b"100\n{", "it has ended the stream"),
    ] {
        let master = Server::always(Reply::Last([&stream(&[subscribed(60.0)]), bytes].concat())).await;
        assert_fails(master.subscribe().await.unwrap().events.next().await, Recovery::Resubscribe, &[reason]);
    }
}

#[tokio::test]
async fn silence_and_an_endless_record_run_out_the_heartbeat_timer() {
    let start = stream(&[subscribed(0.2)]);
    let endless = Reply::Endless([&start, &b"60000000\n"[..]].concat(), b" ".into());
    let outcome = |reply| async {
        let mut subscription = Server::always(reply).await.subscribe().await.unwrap();
        // A caller's `select!` cancels the wait often, which must not reset the timer.
        loop {
            if let Ok(result) = timeout(Duration::from_millis(10), subscription.events.next()).await {
                assert_fails(result, Recovery::Resubscribe, &["it has sent no heartbeat for 1s"]);
                break;
            }
        }
    };
    tokio::join!(outcome(Reply::Bytes(start)), outcome(endless));
}

#[tokio::test]
async fn heartbeats_keep_a_subscription() {
    let beating = Reply::Endless(stream(&[subscribed(0.6)]), record(&json!({"type": "HEARTBEAT"})));
    let mut subscription = Server::always(beating).await.subscribe().await.unwrap();
    let beyond_the_timer = Duration::from_millis(3500);
    timeout(beyond_the_timer, subscription.events.next()).await.unwrap_err();
}

#[tokio::test]
async fn no_wait_for_an_answer_is_endless() {
    let list = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n";
    for reply in [
        Reply::Bytes(Vec::new()),
        Reply::Bytes(stream(&[])),
        Reply::Endless(b"HTTP/1.1 200 OK\r\nX: ".into(), b"x".into()),
        Reply::Endless(stream(&[]), record(&json!({"type": "HEARTBEAT"}))),
    ] {
        let master = Server::always(reply).await;
        assert_fails(subscribe(&impatient(&master.address)).await, Recovery::Retry, &["it does not answer"]);
    }
    let master = Server::always(Reply::Endless(list.into(), b" ".into())).await;
    assert_fails(impatient(&master.address).tasks().await, Recovery::Retry, &["it does not answer"]);
}

#[tokio::test]
async fn a_call_without_an_answer_ends_the_subscription() {
    let master = Server::answering_calls(Reply::Bytes(Vec::new())).await;
    let mut calls = master.subscribe().await.unwrap().calls;
    calls.transport.answer_timeout = Duration::from_millis(200);
    assert_fails(calls.send(&Call::Revive).await, Recovery::Resubscribe, &["it does not answer"]);
}

#[tokio::test]
async fn an_endless_refusal_is_cut_to_one_line() {
    let shouting = Reply::Endless(b"HTTP/1.1 400 Bad Request\r\n\r\n".into(), b"no\x1b[2J\n".repeat(500));
    assert_fails(Server::always(shouting).await.subscribe().await, Recovery::Fatal, &["no [2J no", "...;"]);
}

#[tokio::test]
async fn a_server_that_is_no_master_is_named() {
    for (reply, evidence) in [
        (answer("200 OK\r\nContent-Type: text/html", "<html>"), "the content type `text/html`"),
        (answer("200 OK\r\nContent-Type: application/json", "{}"), "no `Mesos-Stream-Id` header"),
        (answer("302 Found\r\nLocation: /login", ""), "it answers 302 Found"),
        (answer("307 Temporary Redirect\r\nLocation: /login", ""), "it redirects to `/login`"),
    ] {
        let parts = ["is not a Mesos master", evidence, "set `mesos.master`"];
        assert_fails(Server::always(reply).await.subscribe().await, Recovery::Fatal, &parts);
    }
}

#[tokio::test]
async fn a_subscription_must_begin_with_its_own_id() {
    let mut foreign = subscribed(60.0);
    foreign["subscribed"]["framework_id"]["value"] = "G".into();
    for (event, reason) in [(foreign, "the id of another framework"), (rescind(), "events before SUBSCRIBED")]
    {
        let master = Server::always(Reply::Bytes(stream(&[event]))).await;
        assert_fails(master.subscribe().await, Recovery::Retry, &[reason]);
    }
}

#[tokio::test]
async fn an_absent_list_is_not_an_empty_one() {
    let listing = |body| async move {
        let master =
            Server::always(answer("200 OK\r\nContent-Type: application/json; charset=utf-8", body)).await;
        client(&master.address).frameworks().await
    };
    assert_eq!(listing(r#"{"get_frameworks": {}}"#).await.unwrap().frameworks, []);
    assert_fails(listing("{}").await, Recovery::Fatal, &["its answer to GET_FRAMEWORKS has no such list"]);
    assert_fails(listing("{").await, Recovery::Retry, &["its answer cannot be read"]);
}
