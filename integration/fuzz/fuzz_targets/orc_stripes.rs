//! Fuzzes the decoder of ORC stripes.

#![no_main]

use libfuzzer_sys::fuzz_target;
// Limits the size of allocations.
use thalweg_fuzz as _;

fuzz_target!(|input: &[u8]| thalweg_formats::fuzzing::orc_stripe(input));
