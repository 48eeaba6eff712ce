//! A global allocator that aborts on any single large allocation.
//!
//! Inputs are a few kilobytes long, so a large allocation means that a decoder trusted a length field.
//! libFuzzer has a flag for this, but it works only with a sanitizer.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    process,
};

/// Above any decoder's initial capacity, and far below the maximum lengths that the decoders accept.
const ALLOCATION_BYTES_MAX: usize = 32 << 20;

struct Limited;

#[global_allocator]
static ALLOCATOR: Limited = Limited;

/// Aborts if `bytes` is over the limit, because an allocator must not panic. libFuzzer then saves the input.
fn check(bytes: usize) {
    if bytes > ALLOCATION_BYTES_MAX {
        eprintln!("one allocation of {bytes} bytes, at most {ALLOCATION_BYTES_MAX} are expected");
        process::abort();
    }
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for Limited {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        check(layout.size());
        // SAFETY: the caller upholds the `GlobalAlloc` contract, which is all that `System` requires.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        check(layout.size());
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        check(bytes);
        // SAFETY: as above.
        unsafe { System.realloc(pointer, layout, bytes) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}
