//! Tests the client against servers that misbehave. `integration/lakes` has the tests with a real metastore.

use std::sync::Arc;

use parking_lot::Mutex;
use thalweg_hadoop::impersonation::ProxyUser;
use tokio::net::TcpListener;

use crate::{
    Error, Metastore, Settings, Struct, Table,
    protocol::{self, EXCEPTION, Message, REPLY},
    transport::Transport,
    value::{Value, kind},
};

/// The calls that a server has received.
type Calls = Arc<Mutex<Vec<Message>>>;

/// Starts a server that sends what `answer` returns for a call. With `None`, it closes the connection.
async fn serve(
    is_framed: bool,
    answer: impl Fn(&Message) -> Option<Vec<u8>> + Send + 'static,
) -> (String, Calls) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (uri, calls) = (format!("thrift://{}", listener.local_addr().unwrap()), Calls::default());
    let received = Arc::clone(&calls);
    tokio::spawn(async move {
        loop {
            let mut transport = Transport::new(listener.accept().await.unwrap().0);
            transport.is_framed = is_framed;
            while let Ok(call) = protocol::read(&mut transport).await {
                let bytes = answer(&call);
                received.lock().push(call);
                let Some(bytes) = bytes else { break };
                transport.send(&bytes).await.unwrap();
            }
        }
    });
    (uri, calls)
}

fn client(uris: &str, properties: &[(&str, &str)]) -> Metastore {
    let usual = [
        ("hive.metastore.uris", uris),
        ("hive.metastore.execute.setugi", "false"),
        ("hive.metastore.client.connect.retry.delay", "10ms"),
        ("hive.metastore.connect.retries", "3"),
    ];
    Metastore::new(Settings::from_conf(&usual.iter().chain(properties).copied().collect()).unwrap())
}

fn reply(call: &Message, body: &Struct) -> Option<Vec<u8>> {
    Some(protocol::encode(REPLY, &call.method, call.sequence, body))
}

fn names(call: &Message) -> Option<Vec<u8>> {
    reply(call, &Struct::new().with(0, ["default".to_owned()].as_slice()))
}

fn methods(calls: &Calls) -> Vec<String> {
    calls.lock().iter().map(|call| call.method.clone()).collect()
}

#[tokio::test]
async fn a_read_fails_over_and_stays_with_the_server_that_answers() {
    let (first, dropped) = serve(false, |_| None).await;
    let (second, _) = serve(false, names).await;
    let metastore = client(&format!("{first},{second}"), &[]);
    for _ in 0..3 {
        assert_eq!(metastore.databases().await.unwrap(), ["default"]);
    }
    assert_eq!(dropped.lock().len(), 1);
}

#[test]
fn a_connection_outlives_the_runtime_that_opened_it() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let server = tokio::runtime::Runtime::new().unwrap();
    let (uri, calls) = server.block_on(serve(false, names));
    let metastore = client(&uri, &[("metastore.execute.setugi", "true")]);
    for _ in 0..2 {
        assert_eq!(runtime().block_on(metastore.databases()).unwrap(), ["default"]);
    }
    assert_eq!(methods(&calls), ["set_ugi", "get_all_databases", "get_all_databases"]);
}

#[tokio::test]
async fn a_framed_connection_starts_with_the_user() {
    let (uri, calls) = serve(true, names).await;
    let properties =
        [("metastore.thrift.framed.transport.enabled", "true"), ("metastore.execute.setugi", "true")];
    assert_eq!(client(&uri, &properties).databases().await.unwrap(), ["default"]);
    assert_eq!(methods(&calls), ["set_ugi", "get_all_databases"]);
}

#[tokio::test]
async fn an_impersonated_user_is_refused_a_server_that_would_act_as_itself() {
    for sets_ugi in ["true", "false", "denied"] {
        let answer = move |call: &Message| match call.method.as_str() {
            "get_config_value" if sets_ugi == "denied" => reply(call, &Struct::new().with(1, &Struct::new())),
            "get_config_value" => reply(call, &Struct::new().with(0, sets_ugi)),
            _ => names(call),
        };
        let (uri, calls) = serve(false, answer).await;
        let site = [("hive.metastore.uris", uri.as_str()), ("hive.metastore.connect.retries", "1")];
        let mut settings = Settings::from_conf(&site.into_iter().collect()).unwrap();
        settings.user = Some(ProxyUser { name: "ada".to_owned(), tokens: None });
        assert_eq!(Metastore::new(settings).databases().await.is_ok(), sets_ugi == "true");
        assert_eq!(methods(&calls).contains(&"get_all_databases".to_owned()), sets_ugi == "true");
    }
}

#[tokio::test]
async fn a_change_whose_answer_is_lost_is_not_repeated() {
    let (uri, calls) = serve(false, |_| None).await;
    let error = client(&uri, &[]).alter_table(&Table::default(), None).await.unwrap_err();
    assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error}");
    assert_eq!(calls.lock().len(), 1);
}

#[tokio::test]
async fn a_silent_server_times_out() {
    let (uri, _) = serve(false, |_| Some(Vec::new())).await;
    let error = client(&uri, &[("metastore.client.socket.timeout", "20ms")]).databases().await.unwrap_err();
    assert!(error.is_transient() && error.to_string().contains("no answer within"), "{error}");
}

#[tokio::test]
async fn unknown_fields_are_written_back() {
    let future =
        Value::Map(kind::I16, kind::SET, vec![(Value::I16(1), Value::Set(kind::DOUBLE, Vec::new()))]);
    let serde = Struct([(98, Value::Byte(7))].into());
    let stored = Struct([(99, future.clone())].into()).with(1, "t").with(7, &Struct::new().with(7, &serde));
    let result = Struct::new().with(0, &Struct::new().with(1, &stored));
    let (uri, calls) = serve(false, move |call| reply(call, &result)).await;
    let metastore = client(&uri, &[]);
    metastore.alter_table(&metastore.table("d", "t").await.unwrap().unwrap(), None).await.unwrap();
    let mut written: Struct = calls.lock()[1].body.take(3);
    assert_eq!(written.0[&99], future);
    assert_eq!(written.take::<Struct>(7).take::<Struct>(7).0[&98], Value::Byte(7));
}

#[tokio::test]
async fn exceptions_are_told_apart() {
    let alter = |kind: u8, body: Struct| async move {
        let (uri, _) = serve(false, move |call| Some(protocol::encode(kind, &call.method, 1, &body))).await;
        client(&uri, &[]).alter_table(&Table::default(), Some(("k", "v"))).await.unwrap_err()
    };
    let thrown = |id, text: &str| Struct::new().with(id, &Struct::new().with(1, text));
    assert!(matches!(alter(REPLY, thrown(1, "no such table")).await, Error::Refused(_)));
    assert!(matches!(alter(REPLY, thrown(2, "The table has been modified. The")).await, Error::Modified(_)));
    assert!(matches!(alter(REPLY, thrown(2, "AccessControlException: no")).await, Error::Denied(_)));
    assert!(matches!(alter(REPLY, thrown(2, "JDOException")).await, Error::OutcomeUnknown { .. }));
    assert!(matches!(alter(EXCEPTION, Struct::new().with(1, "oops")).await, Error::OutcomeUnknown { .. }));
}

#[tokio::test]
async fn malformed_responses_are_refused() {
    let header = |body: &[u8]| {
        let empty = protocol::encode(REPLY, "get_all_databases", 1, &Struct::new());
        [&empty[..empty.len() - 1], body].concat()
    };
    for (bytes, reason) in [
        (b"HTTP/1.1 400".to_vec(), "binary protocol"),
        (header(&[kind::BINARY, 0, 0, 0x7f, 0xff, 0xff, 0xff]), "above the limit"),
        (header(&[kind::STRUCT, 0, 0].repeat(100)), "nested"),
        (header(&[kind::LIST, 0, 0, kind::STOP, 0xff, 0xff, 0xff, 0xff]), "unknown type"),
        (protocol::encode(REPLY, "get_all_databases", 7, &Struct::new()), "not the answer"),
    ] {
        let (uri, _) = serve(false, move |_| Some(bytes.clone())).await;
        let error = client(&uri, &[]).databases().await.unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[tokio::test]
async fn a_lock_whose_answer_is_lost_is_found_awaited_and_released() {
    let agent = Mutex::new(String::new());
    let (uri, calls) = serve(false, move |call| {
        let result = match call.method.as_str() {
            "lock" => {
                *agent.lock() = call.body.clone().take::<Struct>(1).take(5);
                return None;
            }
            "show_locks" => {
                let lock = |id: i64, agent: &str| Struct::new().with(1, &id).with(5, &2).with(13, agent);
                Struct::new().with(1, [lock(6, "spark"), lock(7, &agent.lock())].as_slice())
            }
            _ => Struct::new().with(2, &1),
        };
        reply(call, &Struct::new().with(0, &result))
    })
    .await;
    client(&uri, &[]).lock_table("d", "t").await.unwrap().release().await;
    assert_eq!(methods(&calls), ["lock", "show_locks", "check_lock", "unlock"]);
    assert_eq!(calls.lock()[3].body.take::<Struct>(1).take::<i64>(1), 7);
}
