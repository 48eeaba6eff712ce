//! Returns freed memory to the kernel when the process nears its limit.
//!
//! glibc keeps what is freed, which saves page faults. But a large buffer gets a mapping of its own and
//! cannot reuse that memory, so the process would hold both. The allocator therefore reports what it hands
//! out, and every few megabytes this module compares the resident size with the limit.

use std::{
    cell::Cell,
    fs::File,
    os::unix::fs::FileExt as _,
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

/// A thread looks at the resident size once it has allocated this much. A look takes two microseconds.
const LOOK_BYTES: usize = 4 << 20;
/// The last eighth of the limit is for what threads touch between two looks.
const MARGIN_DIVISOR: usize = 8;
/// After a trim, the process must grow by this part of the limit before the next. Otherwise a process that
/// needs all its memory would fault in every buffer anew.
const GROWTH_DIVISOR: usize = 32;

static LIMIT: OnceLock<Limit> = OnceLock::new();

thread_local! {
    /// Has no destructor, so the allocator may use it at any point of a thread's life.
    static ALLOCATED_SINCE_LOOK: Cell<usize> = const { Cell::new(0) };
}

struct Limit {
    bytes: usize,
    /// `/proc/self/statm`, kept open because the allocator must not allocate.
    sizes: File,
    page_bytes: usize,
    /// The lowest resident size seen since the last trim.
    lowest_bytes: AtomicUsize,
}

/// Sets the memory limit of this process. Only the first call counts. Has no effect without
/// [`LargeBuffers`](crate::large_buffers::LargeBuffers) as the global allocator, or without glibc.
pub fn limit_to(bytes: u64) {
    if let Some(limit) = Limit::of(bytes) {
        LIMIT.get_or_init(|| limit);
    }
}

/// Called by the allocator before it hands out `bytes`.
#[inline]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only the allocator of Linux calls it"))]
pub(crate) fn before_allocating(bytes: usize) {
    let allocated = ALLOCATED_SINCE_LOOK.get().saturating_add(bytes);
    if allocated < LOOK_BYTES {
        return ALLOCATED_SINCE_LOOK.set(allocated);
    }
    ALLOCATED_SINCE_LOOK.set(0);
    if let Some(limit) = LIMIT.get() {
        limit.make_room(bytes);
    }
}

impl Limit {
    fn of(bytes: u64) -> Option<Self> {
        // SAFETY: `sysconf` only reads its argument and has no other effect.
        let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        Some(Self {
            bytes: usize::try_from(bytes).ok()?,
            sizes: File::open("/proc/self/statm").ok()?,
            page_bytes: usize::try_from(page_bytes).ok()?,
            lowest_bytes: AtomicUsize::new(0),
        })
    }

    #[cold]
    fn make_room(&self, bytes: usize) {
        let Some(resident) = self.resident_bytes() else { return };
        let lowest = self.lowest_bytes.fetch_min(resident, Relaxed);
        let expected = resident.saturating_add(bytes);
        let is_near = expected > self.bytes - self.bytes / MARGIN_DIVISOR;
        #[cfg(target_os = "linux")]
        if is_near {
            crate::small_blocks::release();
        }
        if is_near && expected > lowest + self.bytes / GROWTH_DIVISOR {
            trim();
            self.lowest_bytes.store(self.resident_bytes().unwrap_or(resident), Relaxed);
        }
    }

    fn resident_bytes(&self) -> Option<usize> {
        let mut text = [0; 64];
        let length = self.sizes.read_at(&mut text, 0).ok()?;
        let pages = str::from_utf8(&text[..length]).ok()?.split(' ').nth(1)?;
        pages.parse::<usize>().ok()?.checked_mul(self.page_bytes)
    }
}

/// Releases every whole free page of every heap.
fn trim() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: `malloc_trim` takes the heaps' locks itself, and this thread is not inside `malloc`.
    unsafe {
        libc::malloc_trim(0);
    }
}
