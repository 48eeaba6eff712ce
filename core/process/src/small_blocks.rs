//! Keeps the small blocks that a thread has freed, for its next allocations.
//!
//! Planning copies and drops whole trees of expressions. glibc caches only seven blocks of a size for each
//! thread, and takes a lock for the others. Every block comes from the system allocator, so any thread may
//! keep or free it.

use std::{
    alloc::{GlobalAlloc as _, Layout, System},
    cell::Cell,
    ptr::null_mut,
};

/// glibc's blocks are multiples of this size, and aligned to it.
const STEP_BYTES: usize = 16;
/// glibc's own part of each block.
const HEADER_BYTES: usize = 8;
const SIZE_CLASSES: usize = 64;
/// A thread keeps this much of each size class, and so at most 4 MiB.
const LIST_BYTES_MAX: usize = 64 << 10;

thread_local! {
    static FREE_LISTS: FreeLists = const {
        FreeLists([const { FreeList { first: Cell::new(null_mut()), bytes: Cell::new(0) } }; SIZE_CLASSES])
    };
}

/// The layouts that glibc serves with blocks of one size.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SizeClass(usize);

struct FreeLists([FreeList; SIZE_CLASSES]);

/// Each block begins with the address of the next.
struct FreeList {
    first: Cell<*mut u8>,
    bytes: Cell<usize>,
}

impl SizeClass {
    /// Returns `None` if the block is not small, or needs more than the usual alignment.
    #[inline]
    pub fn of(bytes: usize, align: usize) -> Option<Self> {
        let class = (bytes + HEADER_BYTES).div_ceil(STEP_BYTES).saturating_sub(2);
        (class < SIZE_CLASSES && align <= STEP_BYTES).then_some(Self(class))
    }

    /// Returns a block that this thread has freed, or else a new one. Returns null on failure.
    #[inline]
    pub fn allocate(self) -> *mut u8 {
        let kept = FREE_LISTS.try_with(|lists| lists.pop(self)).ok().flatten();
        // SAFETY: the size is not zero.
        kept.unwrap_or_else(|| unsafe { System.alloc(self.layout()) })
    }

    /// Keeps a block, unless its list is full or the thread is ending.
    ///
    /// # Safety
    /// `block` must come from [`Self::allocate`] of this class, and must not be used afterwards.
    #[inline]
    pub unsafe fn free(self, block: *mut u8) {
        let is_kept = FREE_LISTS.try_with(|lists| {
            let list = &lists.0[self.0];
            let bytes = list.bytes.get() + self.layout().size();
            if bytes > LIST_BYTES_MAX {
                return false;
            }
            // SAFETY: the block is unused, and has the size and the alignment for an address.
            unsafe { block.cast::<*mut u8>().write(list.first.replace(block)) };
            list.bytes.set(bytes);
            true
        });
        if is_kept != Ok(true) {
            // SAFETY: the block was allocated with this layout.
            unsafe { System.dealloc(block, self.layout()) };
        }
    }

    #[inline]
    fn layout(self) -> Layout {
        // SAFETY: the size is small, and the alignment is a power of two.
        unsafe { Layout::from_size_align_unchecked((self.0 + 2) * STEP_BYTES - HEADER_BYTES, STEP_BYTES) }
    }
}

/// Frees the blocks that this thread keeps. Each could keep a whole page from being returned to the kernel.
pub fn release() {
    _ = FREE_LISTS.try_with(FreeLists::clear);
}

impl FreeLists {
    #[inline]
    fn pop(&self, class: SizeClass) -> Option<*mut u8> {
        let list = &self.0[class.0];
        let block = list.first.get();
        if block.is_null() {
            return None;
        }
        // SAFETY: `free` has written the address, and only the list refers to the block.
        list.first.set(unsafe { block.cast::<*mut u8>().read() });
        list.bytes.set(list.bytes.get() - class.layout().size());
        Some(block)
    }

    fn clear(&self) {
        for class in (0..SIZE_CLASSES).map(SizeClass) {
            while let Some(block) = self.pop(class) {
                // SAFETY: the block was allocated with this layout.
                unsafe { System.dealloc(block, class.layout()) };
            }
        }
    }
}

impl Drop for FreeLists {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_reuses_a_bounded_number_of_blocks() {
        for bytes in [1, 24, 25, 40, 1032] {
            let class = SizeClass::of(bytes, 8).unwrap();
            let size = class.layout().size();
            assert!((bytes..bytes + 24).contains(&size));
            let blocks: Vec<_> = (0..3000).map(|_| class.allocate()).collect();
            for block in &blocks {
                // SAFETY: each block is of this class, and is freed once.
                unsafe { class.free(*block) };
            }
            assert_eq!(class.allocate(), blocks[LIST_BYTES_MAX / size - 1]);
            release();
            assert_eq!(FREE_LISTS.with(|lists| lists.pop(class)), None);
        }
        assert!(SizeClass::of(1033, 8).is_none() && SizeClass::of(64, 32).is_none());
    }
}
