//! Fuzzes what a Flume agent sends to a source or a sink: zlib, frames, handshakes, calls and responses.

#![no_main]

use std::io::Cursor;

use bytes::Bytes;
use futures::executor::block_on;
use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::{
    avro::binary::put_bytes,
    flume::{binary::entries, deflate::Deflated, frame, message},
};
use tokio::io::{AsyncRead, BufReader};

const FRAME_BYTES_MAX: usize = 1 << 16;

async fn read(mut connection: impl AsyncRead + Unpin) {
    while let Ok((_, request)) = frame::read(&mut connection, FRAME_BYTES_MAX, "too large").await {
        assert!(request.len() <= FRAME_BYTES_MAX);
        let _ = message::check_handshake(&request);
        let _ = message::check_response(&request);
        let mut call = &request[..];
        if let Ok(answer) = message::answer_handshake(&mut call) {
            message::check_handshake(&answer).expect("a handshake of ours is accepted");
            check_call(&request.slice_ref(call));
        }
        check_call(&request);
    }
}

fn check_call(call: &Bytes) {
    for event in message::parse_call(call).ok().flatten().unwrap_or_default() {
        entries(&event.headers).for_each(drop);
        let mut encoded = event.headers.to_vec();
        put_bytes(&mut encoded, &event.body);
        let again = message::parse_call(&message::append_batch(&[encoded.into()]).into());
        assert_eq!(again.expect("a call of ours is read"), Some(vec![event]));
    }
}

fuzz_target!(|input: &[u8]| {
    block_on(read(input));
    // A small buffer makes the decompressor wait for input.
    block_on(read(Deflated::new(BufReader::with_capacity(50, Cursor::new(input.to_vec())), 0)));
});
