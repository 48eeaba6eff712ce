//! A global allocator that gives each large buffer its own mapping, on huge pages if the system has them.
//!
//! Streaming state tables are accessed at random. With 4 kB pages, each row access costs a page table walk
//! and each new table costs one fault per page.

use std::alloc::{GlobalAlloc, Layout, System};

#[cfg(target_os = "linux")]
use crate::{resident::before_allocating, small_blocks::SizeClass};

/// Smaller buffers come from the heap. This is the highest mmap threshold that glibc accepts.
#[cfg(any(target_os = "linux", test))]
pub(crate) const MAPPED_BYTES_MIN: usize = 32 << 20;

/// Maps large buffers directly, reuses small blocks within a thread, and passes the rest to the system allocator.
pub struct LargeBuffers;

#[cfg(not(target_os = "linux"))]
// SAFETY: every call is forwarded to the system allocator.
unsafe impl GlobalAlloc for LargeBuffers {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, buffer: *mut u8, layout: Layout) {
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.dealloc(buffer, layout) }
    }
}

#[cfg(target_os = "linux")]
mod mapped {
    use std::ptr::null_mut;

    /// The usual huge page size. Mappings are rounded up to it, so that the kernel aligns them to huge pages.
    const HUGE_PAGE_BYTES: usize = 2 << 20;
    /// The alignment that every mapping is guaranteed to have.
    pub const PAGE_BYTES: usize = 4 << 10;

    fn rounded(bytes: usize) -> Option<usize> {
        bytes.checked_next_multiple_of(HUGE_PAGE_BYTES)
    }

    fn or_null(address: *mut libc::c_void) -> *mut u8 {
        if address == libc::MAP_FAILED { null_mut() } else { address.cast() }
    }

    /// Maps zeroed memory. Returns null on failure.
    pub fn map(bytes: usize) -> *mut u8 {
        let Some(bytes) = rounded(bytes) else { return null_mut() };
        let (access, kind) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: an anonymous mapping at an address that the kernel picks overlaps no existing memory.
        let buffer = or_null(unsafe { libc::mmap(null_mut(), bytes, access, kind, -1, 0) });
        if !buffer.is_null() {
            // SAFETY: the range was just mapped. If the kernel rejects the advice, it uses small pages.
            unsafe { libc::madvise(buffer.cast(), bytes, libc::MADV_HUGEPAGE) };
        }
        buffer
    }

    /// Resizes a mapping, which may move it. On failure, returns null and leaves the mapping unchanged.
    ///
    /// # Safety
    /// `buffer` must come from `map` or `remap` with size `before`, and must not be used after a successful
    /// call.
    pub unsafe fn remap(buffer: *mut u8, before: usize, after: usize) -> *mut u8 {
        let (Some(before), Some(after)) = (rounded(before), rounded(after)) else { return null_mut() };
        if before == after {
            return buffer;
        }
        // SAFETY: the caller guarantees that this is a live mapping. It keeps its huge page advice.
        or_null(unsafe { libc::mremap(buffer.cast(), before, after, libc::MREMAP_MAYMOVE) })
    }

    /// Releases a mapping.
    ///
    /// # Safety
    /// `buffer` must come from `map` or `remap` with size `bytes`, and must not be used afterwards.
    pub unsafe fn unmap(buffer: *mut u8, bytes: usize) {
        if let Some(bytes) = rounded(bytes) {
            // SAFETY: the caller guarantees that this is a live mapping.
            unsafe { libc::munmap(buffer.cast(), bytes) };
        }
    }
}

#[cfg(target_os = "linux")]
fn is_mapped(bytes: usize, align: usize) -> bool {
    bytes >= MAPPED_BYTES_MIN && align <= mapped::PAGE_BYTES
}

// The methods are not inlined, because link-time optimisation would copy them to every allocation.
// SAFETY: the layout alone picks the allocator, and a buffer is freed with the layout it was allocated with.
#[cfg(target_os = "linux")]
unsafe impl GlobalAlloc for LargeBuffers {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        before_allocating(layout.size());
        if let Some(class) = SizeClass::of(layout.size(), layout.align()) {
            return class.allocate();
        }
        if is_mapped(layout.size(), layout.align()) {
            return mapped::map(layout.size());
        }
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.alloc(layout) }
    }

    #[inline(never)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        before_allocating(layout.size());
        if let Some(class) = SizeClass::of(layout.size(), layout.align()) {
            let block = class.allocate();
            if !block.is_null() {
                // SAFETY: the block has at least this size.
                unsafe { block.write_bytes(0, layout.size()) };
            }
            return block;
        }
        if is_mapped(layout.size(), layout.align()) {
            return mapped::map(layout.size());
        }
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.alloc_zeroed(layout) }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, buffer: *mut u8, layout: Layout) {
        if let Some(class) = SizeClass::of(layout.size(), layout.align()) {
            // SAFETY: a buffer of this layout is a block of this class.
            return unsafe { class.free(buffer) };
        }
        if is_mapped(layout.size(), layout.align()) {
            // SAFETY: a buffer of this size is from `map` or `remap`.
            return unsafe { mapped::unmap(buffer, layout.size()) };
        }
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.dealloc(buffer, layout) }
    }

    #[inline(never)]
    unsafe fn realloc(&self, buffer: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        before_allocating(bytes.saturating_sub(layout.size()));
        let before = SizeClass::of(layout.size(), layout.align());
        let after = SizeClass::of(bytes, layout.align());
        if before.is_some() && before == after {
            return buffer;
        }
        match (is_mapped(layout.size(), layout.align()), is_mapped(bytes, layout.align())) {
            // SAFETY: a buffer of this size is from `map` or `remap`.
            (true, true) => unsafe { mapped::remap(buffer, layout.size(), bytes) },
            // SAFETY: the caller upholds the `GlobalAlloc` contract.
            (false, false) if before.is_none() && after.is_none() => unsafe {
                System.realloc(buffer, layout, bytes)
            },
            // SAFETY: the caller guarantees that `bytes` does not overflow when rounded up to the alignment.
            // The copy fits in both buffers.
            _ => unsafe {
                let moved = self.alloc(Layout::from_size_align_unchecked(bytes, layout.align()));
                if !moved.is_null() {
                    std::ptr::copy_nonoverlapping(buffer, moved, layout.size().min(bytes));
                    self.dealloc(buffer, layout);
                }
                moved
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_keeps_what_is_in_it_when_it_grows_and_shrinks() {
        let sizes =
            [1 << 20, MAPPED_BYTES_MIN - 1, MAPPED_BYTES_MIN, 100 << 20, (100 << 20) + 5, 40 << 20, 1 << 10];
        let layout = |bytes| Layout::from_size_align(bytes, 64).unwrap();
        // SAFETY: all accesses are in bounds, and the buffer is freed with its final layout.
        unsafe {
            let mut buffer = LargeBuffers.alloc(layout(sizes[0]));
            for at in 0..1 << 10 {
                buffer.add(at).write(at as u8);
            }
            for pair in sizes.windows(2) {
                buffer = LargeBuffers.realloc(buffer, layout(pair[0]), pair[1]);
                assert!(!buffer.is_null() && buffer.addr() % 64 == 0);
                buffer.add(pair[1] - 1).write(1);
                assert!((0..1000).all(|at| buffer.add(at).read() == at as u8), "{pair:?}");
            }
            LargeBuffers.dealloc(buffer, layout(sizes[sizes.len() - 1]));
        }
    }

    #[test]
    fn small_blocks_are_zeroed_and_keep_their_bytes_at_any_size() {
        for align in [1, 16, 64] {
            let layout = |bytes| Layout::from_size_align(bytes, align).unwrap();
            for before in 1..1100 {
                for after in [1, before + 1, 2 * before] {
                    // SAFETY: all accesses are in bounds, and the block is freed with its final layout.
                    unsafe {
                        let block = LargeBuffers.alloc_zeroed(layout(before));
                        assert_eq!(std::slice::from_raw_parts(block, before), &[0; 1100][..before]);
                        block.write_bytes(7, before);
                        let block = LargeBuffers.realloc(block, layout(before), after);
                        let kept = before.min(after);
                        assert_eq!(std::slice::from_raw_parts(block, kept), &[7; 1100][..kept]);
                        assert_eq!(block.addr() % align, 0);
                        block.write_bytes(9, after);
                        LargeBuffers.dealloc(block, layout(after));
                    }
                }
            }
        }
    }

    #[test]
    fn a_zeroed_allocation_is_all_zeros() {
        let layout = Layout::from_size_align(MAPPED_BYTES_MIN + 1, 8).unwrap();
        // SAFETY: all accesses are in bounds, and the buffer is freed with its layout.
        unsafe {
            let buffer = LargeBuffers.alloc_zeroed(layout);
            assert!((0..=MAPPED_BYTES_MIN).step_by(1 << 10).all(|at| buffer.add(at).read() == 0));
            LargeBuffers.dealloc(buffer, layout);
        }
    }
}
