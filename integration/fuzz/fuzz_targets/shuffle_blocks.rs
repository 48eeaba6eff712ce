//! Fuzzes the blocks of shuffle files. The first byte chooses the type of their column.

#![no_main]

use std::panic;

use arrow::buffer::Buffer;
use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::{exchange::packed::PackedFormat, seeds::shuffle::COLUMNS};

// As in `arrow_blocks`, the decoder catches Arrow's panics.
fuzz_target!(init: panic::set_hook(Box::new(|_| {})), |input: &[u8]| {
    let [column, bytes @ ..] = input else { return };
    let format = PackedFormat::new(COLUMNS[usize::from(*column) % COLUMNS.len()].schema());
    // A reader also decodes only so many rows at once.
    for blocks in format.split(&Buffer::from(bytes)).unwrap_or_default().chunks(3) {
        let Ok(rows) = format.decode(blocks) else { return };
        rows.column(0).to_data().validate_full().expect("a decoded array is valid");
        let rows = rows.slice(0, rows.num_rows().min(100));
        let block = format.encode(&rows, 0).expect("what was decoded can be encoded");
        let again = format.split(&block.into()).and_then(|blocks| format.decode(&blocks));
        assert_eq!(again.expect("a block of ours is read"), rows);
    }
});
