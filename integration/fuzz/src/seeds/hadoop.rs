//! Seeds for `hadoop_wire`, and both ends of a protected connection with a fixed key.

use prost::Message;

use super::Inputs;
use crate::{
    credentials::Credentials,
    proto::common::{
        CredentialsKvProto, CredentialsProto, RpcResponseHeaderProto, RpcStatusProto, SaslState,
    },
    rpc::{
        codec::{Codec, SASL_CALL_ID, frame, sasl_message},
        digest::wrapper::{Cipher, DigestWrapper, TO_CLIENT, TO_SERVER},
        protection::{BUFFER_BYTES, Wrapper},
    },
    token::Token,
};

pub const CIPHERS: [Option<Cipher>; 3] = [None, Some(Cipher::Rc4), Some(Cipher::TripleDes)];

const KEY: [u8; 16] = [7; 16];

pub fn seeds() -> Inputs {
    let token = Token {
        identifier: vec![1; 200],
        password: vec![2; 20],
        kind: "NMToken".into(),
        service: "nm".into(),
    };
    let credentials = Credentials {
        tokens: [("nm".into(), token.clone())].into(),
        secrets: [("key".into(), vec![3])].into(),
    };
    let entry = CredentialsKvProto { alias: "nm".into(), token: Some(token.clone()), secret: None };
    let protobuf = CredentialsProto { tokens: vec![entry], secrets: Vec::new() };
    let exception = RpcResponseHeaderProto {
        call_id: 1,
        status: RpcStatusProto::Error.into(),
        exception_class_name: Some("org.apache.hadoop.ipc.StandbyException".into()),
        error_msg: Some("standby\n\tat Server.run".into()),
    };
    let responses = [success(0, &token), frame(&exception, &[])].concat();

    let mut inputs = CIPHERS.map(|cipher| wrapped(cipher, &responses)).to_vec();
    inputs.extend([
        responses,
        token.to_url_string().into(),
        credentials.encode(),
        [b"HDTS\x01".into(), protobuf.encode_length_delimited_to_vec()].concat(),
        br#"realm="default",nonce="a\"b",qop="auth-conf",cipher="3des,rc4",maxbuf=4096,rspauth=0"#.into(),
    ]);
    inputs
}

/// Returns a client's codec after the handshake.
pub fn protected_codec(cipher: Option<Cipher>) -> Codec {
    let mut codec = Codec::default();
    codec.layer =
        crate::rpc::security_layer(DigestWrapper::new(&KEY, cipher, TO_SERVER, TO_CLIENT), BUFFER_BYTES);
    codec
}

/// Returns `bytes` as a server would send them to [`protected_codec`].
pub fn wrapped(cipher: Option<Cipher>, bytes: &[u8]) -> Vec<u8> {
    let mut server = DigestWrapper::new(&KEY, cipher, TO_CLIENT, TO_SERVER);
    let wrap = |piece| success(SASL_CALL_ID, &sasl_message(SaslState::Wrap, server.wrap(piece).ok()));
    bytes.chunks(100).flat_map(wrap).collect()
}

fn success(call_id: i32, message: &impl Message) -> Vec<u8> {
    let header = RpcResponseHeaderProto { call_id: call_id.cast_unsigned(), ..Default::default() };
    frame(&header, &message.encode_length_delimited_to_vec())
}

/// Returns responses of a region server to a scan and to a batch of gets, each with a cell.
pub fn hbase_seeds() -> Inputs {
    let header = b"\x02\x08\x01";
    let cell = b"\0\0\0\x18\0\0\0\x0f\0\0\0\x01\0\x01r\x01fq\0\0\0\0\0\0\0\x01\x04v";
    let messages: [&[u8]; 2] = [b"\x06\x10\x01\x38\0\x40\x01", b"\x06\x0a\x04\x0a\x02\x08\0"];
    messages.map(|message| [header, message, cell].concat()).into()
}
