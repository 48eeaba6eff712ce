//! Fuzzes the frame decoder of data connections, on both the consumer's and the producer's side.

#![no_main]

use futures::executor::block_on;
use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::exchange::frame::{Role, read};

fuzz_target!(|input: &[u8]| {
    for role in [Role::Consumer, Role::Producer] {
        let mut rest = input;
        while let Ok(Some(frame)) = block_on(read(&mut rest, role)) {
            let again = block_on(read(&mut frame.encode().as_slice(), role));
            assert_eq!(again.expect("a frame of ours is read"), Some(frame));
        }
    }
});
