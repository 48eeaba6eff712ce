//! Fuzzes the reader of TFile, in which YARN aggregates logs. It must stay within the file.

#![no_main]

use std::ops::Range;

use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::tfile;

fuzz_target!(|file: &[u8]| {
    let open = |range: Range<u64>| &file[range.start as usize..range.end as usize];
    let _ = tfile::read(file.len() as u64, open, |_, _| Ok(()));
});
