//! Runs the client against scripted servers, for the faults that a real Hadoop does not show on demand.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    join,
    net::{TcpListener, TcpSocket, TcpStream},
};

use super::{
    codec::{CONTEXT_CALL_ID, Codec, SASL_CALL_ID, frame, sasl_message},
    digest::wrapper::{Cipher, DigestWrapper, TO_CLIENT, TO_SERVER},
    protection::{SecurityLayer, Wrapper},
    *,
};
use crate::{conf::Conf, proto::common::*};

struct Server(TcpListener);

impl Server {
    async fn start() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn address(&self) -> String {
        self.0.local_addr().unwrap().to_string()
    }

    async fn accept(&self) -> Peer {
        let (mut socket, _) = self.0.accept().await.unwrap();
        socket.read_exact(&mut [0; 7]).await.unwrap();
        Peer(socket)
    }

    /// Accepts a connection and answers each request with the next reply.
    async fn play(&self, replies: &[Vec<u8>]) -> Peer {
        let mut peer = self.accept().await;
        for reply in replies {
            peer.request().await;
            peer.send(reply).await;
        }
        peer
    }
}

struct Peer(TcpStream);

impl Peer {
    async fn request(&mut self) -> RpcRequestHeaderProto {
        loop {
            let mut frame = vec![0; self.0.read_u32().await.unwrap() as usize];
            self.0.read_exact(&mut frame).await.unwrap();
            let header = RpcRequestHeaderProto::decode_length_delimited(Bytes::from(frame)).unwrap();
            if header.call_id != CONTEXT_CALL_ID {
                return header;
            }
        }
    }

    async fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.unwrap();
    }
}

fn success(call_id: i32, message: impl Message) -> Vec<u8> {
    let header = RpcResponseHeaderProto { call_id: call_id.cast_unsigned(), ..Default::default() };
    frame(&header, &message.encode_length_delimited_to_vec())
}

fn exception(status: RpcStatusProto, class: &str) -> Vec<u8> {
    let header = RpcResponseHeaderProto {
        call_id: 0,
        status: status.into(),
        exception_class_name: Some(format!("org.apache.hadoop.{class}")),
        error_msg: Some("refused\n\tat Server.run(Server.java:1)\n".into()),
    };
    frame(&header, &[])
}

fn sasl(state: SaslState, token: &[u8]) -> Vec<u8> {
    success(SASL_CALL_ID, sasl_message(state, Some(token.into())))
}

fn offer(method: &str, mechanism: &str) -> Vec<u8> {
    let challenge = Some("nonce=n".into());
    let auth =
        SaslAuth { method: method.into(), mechanism: mechanism.into(), challenge, ..Default::default() };
    success(SASL_CALL_ID, RpcSaslProto { auths: vec![auth], ..sasl_message(SaslState::Negotiate, None) })
}

fn no_retries() -> Settings {
    Settings { retry_for: Duration::ZERO, ..Settings::default() }
}

fn client(addresses: &[String], settings: Settings) -> Client {
    Client::new("Protocol", addresses.into(), Auth::Simple { user: "alice".into() }, settings)
}

fn token_client(server: &Server, properties: &[(&str, &str)]) -> Client {
    let settings = Settings::from_conf(&properties.iter().copied().collect()).unwrap();
    let settings = Settings { retry_for: Duration::ZERO, ..settings };
    Client::new("Protocol", vec![server.address()], Auth::Token(Default::default()), settings)
}

async fn call(client: &Client) -> Result<i32, Error> {
    client.call("method", &()).await
}

#[tokio::test]
async fn concurrent_calls_may_be_answered_in_any_order() {
    let server = Server::start().await;
    let client = client(&[server.address()], no_retries());
    let replies = [vec![], [success(1, 11), success(0, 10)].concat()];
    let (first, second, _) = join!(call(&client), call(&client), server.play(&replies));
    assert_eq!((first.unwrap(), second.unwrap()), (10, 11));
}

#[tokio::test]
async fn a_call_dropped_while_it_is_written_leaves_the_connection_usable() {
    let server = Server::start().await;
    let client = client(&[server.address()], no_retries());
    let larger_than_socket_buffers = vec![0_u8; 16 << 20];
    let mut peer = tokio::select! {
        _ = client.call::<_, ()>("method", &larger_than_socket_buffers) => panic!("nothing was answered"),
        peer = server.accept() => peer,
    };
    let (result, ()) = join!(call(&client), async {
        while peer.request().await.call_id == 0 {
            peer.send(&success(0, 10)).await;
        }
        peer.send(&success(1, 11)).await;
    });
    assert_eq!(result.unwrap(), 11);
}

#[tokio::test]
async fn calls_fail_over_to_the_active_server_and_stay_there() {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let (standby, active) = join!(Server::start(), Server::start());
    let client = client(
        &[closed.local_addr().unwrap().to_string(), standby.address(), active.address()],
        no_retries(),
    );
    let refusal = [exception(RpcStatusProto::Error, "ipc.StandbyException")];
    let answers = [success(0, 10), success(1, 11)];
    let calls = async { [call(&client).await.unwrap(), call(&client).await.unwrap()] };
    assert_eq!(join!(calls, standby.play(&refusal), active.play(&answers)).0, [10, 11]);
}

#[tokio::test]
async fn retries_keep_the_identity_of_the_call() {
    let server = Server::start().await;
    let client = client(&[server.address()], Settings::default());
    let (result, ()) = join!(call(&client), async {
        let lost = server.accept().await.request().await;
        let mut peer = server.play(&[exception(RpcStatusProto::Error, "ipc.RetriableException")]).await;
        assert_eq!(peer.request().await, RpcRequestHeaderProto { retry_count: Some(2), ..lost });
        peer.send(&success(0, 10)).await;
    });
    assert_eq!(result.unwrap(), 10);
}

#[tokio::test]
async fn a_stale_connection_is_replaced_even_without_retries() {
    let server = Server::start().await;
    let client = client(&[server.address()], no_retries());
    let calls = async { [call(&client).await.unwrap(), call(&client).await.unwrap()] };
    let (results, _) = join!(calls, async {
        server.play(&[success(0, 10), vec![]]).await;
        server.play(&[success(1, 11)]).await
    });
    assert_eq!(results, [10, 11]);
}

#[tokio::test]
async fn a_silent_server_times_out() {
    let server = Server::start().await;
    let in_handshake = token_client(&server, &[("ipc.client.connect.timeout", "20")]);
    let in_call =
        client(&[server.address()], Settings { call_timeout: Duration::from_millis(20), ..no_retries() });
    for client in [in_handshake, in_call] {
        let Err(Error::Unreachable { source, .. }) = call(&client).await else {
            panic!("expected a timeout")
        };
        assert_eq!(source.to_string(), "no response within 20ms");
    }
}

#[tokio::test]
async fn refusals_and_invalid_responses_are_not_retried() {
    for (reply, expected) in [
        (exception(RpcStatusProto::Error, "yarn.YarnException"), "YarnException: refused"),
        (exception(RpcStatusProto::Fatal, "SecretManager$InvalidToken"), "InvalidToken: refused"),
        (b"HTTP/1.1 400 Bad Request".into(), "web server"),
        (vec![0x7f; 4], "exceeds the limit"),
        (vec![0xff; 8], "too old"),
        (exception(RpcStatusProto::Error, "ipc.RpcNoSuchMethodException"), "too old"),
        (vec![0, 0, 0, 1, 9], "failed to decode"),
        (success(7, ()), "call 7 was never made"),
    ] {
        let server = Server::start().await;
        let client = client(&[server.address()], Settings::default());
        let replies = [reply];
        let error = join!(call(&client), server.play(&replies)).0.unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("Server.java"), "{error}");
    }
}

#[tokio::test]
async fn a_secure_client_refuses_a_server_that_does_not_authenticate() {
    for (replies, expected) in [
        (vec![sasl(SaslState::Success, b"")], "asks for simple authentication"),
        (vec![offer("SIMPLE", "")], "asks for simple authentication"),
        (vec![offer("TOKEN", "SCRAM-SHA-256")], "offers TOKEN/SCRAM-SHA-256"),
        (vec![offer("TOKEN", "DIGEST-MD5"), sasl(SaslState::Success, b"")], "did not prove"),
        (vec![offer("TOKEN", "DIGEST-MD5"), sasl(SaslState::Success, b"rspauth=00")], "did not prove"),
    ] {
        let server = Server::start().await;
        let client = token_client(&server, &[("hadoop.security.authentication", "kerberos")]);
        let error = join!(call(&client), server.play(&replies)).0.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn falling_back_to_simple_authentication_can_be_allowed() {
    let server = Server::start().await;
    let client = token_client(
        &server,
        &[
            ("hadoop.security.authentication", "kerberos"),
            ("ipc.client.fallback-to-simple-auth-allowed", "true"),
        ],
    );
    let replies = [offer("SIMPLE", ""), vec![], success(0, 10)];
    assert_eq!(join!(call(&client), server.play(&replies)).0.unwrap(), 10);
}

#[test]
fn a_security_layer_reassembles_frames_and_refuses_plain_ones() {
    let wrapper = |sending, receiving| DigestWrapper::new(&[1; 16], Some(Cipher::Rc4), sending, receiving);
    let frames = [success(0, 10), success(1, 11)].concat();
    for piece_bytes in 1..=frames.len() {
        let mut server = wrapper(TO_CLIENT, TO_SERVER);
        let mut codec = Codec::default();
        codec.layer = SecurityLayer::new(wrapper(TO_SERVER, TO_CLIENT), 1024).ok();
        let mut answered = Vec::new();
        for byte in
            frames.chunks(piece_bytes).flat_map(|piece| sasl(SaslState::Wrap, &server.wrap(piece).unwrap()))
        {
            codec.incoming.extend([byte]);
            while let Some(response) = codec.decode().unwrap() {
                answered.push(response.call_id);
            }
        }
        assert_eq!(answered, [0, 1]);
        codec.incoming.extend(success(2, 12));
        assert!(codec.decode().is_err());
    }
}

#[test]
fn misspelled_settings_are_refused() {
    for (name, value) in [("hadoop.rpc.protection", "private"), ("ipc.client.rpc-timeout.ms", "1m")] {
        let error = Settings::from_conf(&Conf::from_iter([(name, value)])).unwrap_err();
        assert!(error.to_string().starts_with(&format!("`{name}` is `{value}`")), "{error}");
    }
}

#[tokio::test]
async fn a_proxy_user_is_stated_beside_the_real_one() {
    let server = Server::start().await;
    let conf = Conf::from_iter([("fs.defaultFS", format!("hdfs://{}", server.address()))]);
    let (checked, (stated, _peer)) = join!(crate::proxy_user::check(&conf, "bob"), async {
        let mut peer = server.accept().await;
        let mut bytes = vec![0; peer.0.read_u32().await.unwrap() as usize];
        peer.0.read_exact(&mut bytes).await.unwrap();
        let mut rest = Bytes::from(bytes);
        RpcRequestHeaderProto::decode_length_delimited(&mut rest).unwrap();
        let context = IpcConnectionContextProto::decode_length_delimited(rest).unwrap();
        peer.request().await;
        peer.send(&success(0, ())).await;
        (context.user_info.unwrap(), peer)
    });
    assert_eq!(checked, Ok(()));
    assert_eq!(stated.effective_user(), "bob");
    assert_eq!(stated.real_user(), crate::user::login_name());
}
