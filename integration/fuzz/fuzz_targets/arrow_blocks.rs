//! Fuzzes the decoder of Arrow IPC blocks, which come from another worker or from a shuffle file.

#![no_main]

use std::{panic, sync::Arc};

use arrow::buffer::Buffer;
use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::{
    exchange::block::{BlockDecoder, BlockEncoder},
    seeds::blocks::{SCHEMA, encode},
};

// libFuzzer's panic hook aborts even on a panic that the decoder catches, so it is replaced. An uncaught
// panic still counts as a crash.
fuzz_target!(init: panic::set_hook(Box::new(|_| {})), |input: &[u8]| {
    let decode = |block: &[u8]| BlockDecoder::new(Arc::clone(&SCHEMA)).decode(Buffer::from(block));
    for batch in decode(input).into_iter().flatten().filter(|batch| batch.num_rows() > 0) {
        let block = encode(BlockEncoder::plain(&SCHEMA), std::slice::from_ref(&batch));
        assert_eq!(decode(&block).expect("a block of ours is read"), [batch]);
    }
});
