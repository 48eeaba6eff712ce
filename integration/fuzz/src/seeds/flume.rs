//! Seed inputs for `flume_rpc`: what an agent sends as a client and as a server, plain and compressed.

use std::io::Read as _;

use flate2::{Compression, read::ZlibEncoder};
use futures::executor::block_on;

use super::Inputs;
use crate::flume::{frame, message};

/// Returns connections that each begin with a handshake.
pub fn seeds() -> Inputs {
    let mut event = Vec::new();
    message::put_event(&mut event, [("host", "a"), ("timestamp", "1")].into_iter(), b"body");
    let append = [&b"\0\x0cappend"[..], &event].concat();
    let batch = message::append_batch(&[event.clone().into(), event.into()]);
    let ping = message::handshake_ping();
    let answer = message::answer_handshake(&mut &ping[..]).expect("the handshake is ours");
    let failure = b"\0\x01\0\x06why".to_vec();
    let mut seeds = Vec::new();
    for messages in [[ping, batch, append], [answer, message::OK.to_vec(), failure]] {
        let mut plain = Vec::new();
        for message in messages {
            block_on(frame::write(&mut plain, 1, &message)).expect("memory holds the frame");
        }
        let mut compressed = Vec::new();
        ZlibEncoder::new(&plain[..], Compression::fast()).read_to_end(&mut compressed).expect("zlib works");
        seeds.extend([plain, compressed]);
    }
    seeds
}
