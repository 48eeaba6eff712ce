//! Fuzzes the messages between the JobManager and a worker.
//!
//! The first input byte selects the direction, and whether the rest is one message or a whole connection.

#![no_main]

use futures::future::join;
use libfuzzer_sys::fuzz_target;
use serde::{Serialize, de::DeserializeOwned};
use thalweg_fuzz::{
    decoding,
    message::{ToLeader, ToWorker},
    session::Session,
};
use tokio::{
    io::{AsyncWriteExt as _, duplex},
    runtime::Builder,
};

fn check<M: Serialize + DeserializeOwned>(message: &[u8]) {
    decoding::check::<M, _>(
        message,
        |bytes| postcard::from_bytes(bytes).map_err(std::io::Error::other),
        |message| postcard::to_vec(message).map_err(std::io::Error::other),
    );
}

/// Feeds `bytes` to a session and closes the stream. The session must end too, with at most one message per
/// five bytes (a length prefix and a tag).
fn drain<In: DeserializeOwned + Send + 'static>(bytes: &[u8]) {
    let runtime = Builder::new_current_thread().build().expect("a runtime of one thread");
    let messages = runtime.block_on(async {
        let (mut other, here) = duplex(256);
        let mut session = Session::<(), In>::over(here);
        let writing = async move {
            // The session may close before it has read everything.
            let _ = other.write_all(bytes).await;
        };
        let reading = async {
            let mut messages = 0;
            while session.receiver.recv().await.is_some() {
                messages += 1;
            }
            messages
        };
        join(writing, reading).await.1
    });
    assert!(messages <= bytes.len() / 5, "{messages} messages in {} bytes", bytes.len());
}

fuzz_target!(|input: &[u8]| {
    match input {
        [0, message @ ..] => check::<ToLeader>(message),
        [1, message @ ..] => check::<ToWorker>(message),
        [2, connection @ ..] => drain::<ToLeader>(connection),
        [3, connection @ ..] => drain::<ToWorker>(connection),
        _ => {}
    }
});
