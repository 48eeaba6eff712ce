//! Fuzzes the decoders of what Hadoop sends: RPC responses, DIGEST-MD5 messages, tokens and token files.

#![no_main]

use libfuzzer_sys::fuzz_target;
use prost::Message;
use thalweg_fuzz::{
    credentials::Credentials,
    decoding,
    proto::hdfs::GetBlockLocationsResponseProto,
    rpc::{codec::Codec, digest::Exchange},
    seeds::hadoop::{CIPHERS, protected_codec, wrapped},
    token::Token,
};

fuzz_target!(|input: &[u8]| {
    decoding::check(input, Credentials::decode, |credentials| Ok(credentials.encode()));
    decoding::check(
        input,
        |text| Token::from_url_string(&String::from_utf8_lossy(text)),
        |token| Ok(token.to_url_string().into()),
    );

    let exchange = Exchange { user: "user", password: "password", uri: "/default", client_nonce: "nonce" };
    if let Ok((_, unverified)) = exchange.respond(input, &[]) {
        let _ = unverified.verify(input);
    }

    let plain = answered_calls(Codec::default(), input);
    for cipher in CIPHERS {
        answered_calls(protected_codec(cipher), input);
        assert_eq!(answered_calls(protected_codec(cipher), &wrapped(cipher, input)), plain);
    }
});

fn answered_calls(mut codec: Codec, input: &[u8]) -> Vec<i32> {
    codec.incoming.extend_from_slice(input);
    let mut calls = Vec::new();
    while let Ok(Some(response)) = codec.decode() {
        calls.push(response.call_id);
        let _ = response.body.map(GetBlockLocationsResponseProto::decode_length_delimited);
    }
    calls
}
