//! The number through which user code shows where it is, at the cost of one store to memory.

use std::{
    fs::File,
    io,
    os::fd::AsRawFd as _,
    ptr::{self, NonNull},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

/// The environment variable that names a child's progress file, which holds one `u64` in the machine's byte
/// order.
pub const PROGRESS_VARIABLE: &str = "THALWEG_PROGRESS";

/// A number that the user code's side sets for each row. What it means is up to the two sides.
#[derive(Debug)]
pub struct Progress(NonNull<AtomicU64>);

// SAFETY: the pointer leads to an atomic, which stays mapped for as long as this value lives.
unsafe impl Send for Progress {}
// SAFETY: as above.
unsafe impl Sync for Progress {}

impl Progress {
    /// The value while no row is being processed.
    pub const NONE: u64 = u64::MAX;

    /// Creates a number that only this process sees.
    pub fn private() -> io::Result<Self> {
        let progress = Self::map(libc::MAP_PRIVATE | libc::MAP_ANONYMOUS, -1)?;
        progress.set(Self::NONE);
        Ok(progress)
    }

    /// Opens the number that this process's parent watches.
    pub fn of_parent() -> io::Result<Self> {
        let path = std::env::var_os(PROGRESS_VARIABLE);
        let path = path.ok_or_else(|| io::Error::other("only a worker runs this command"))?;
        Self::in_file(&File::options().read(true).write(true).open(path)?)
    }

    pub(crate) fn in_file(file: &File) -> io::Result<Self> {
        file.set_len(size_of::<u64>() as u64)?;
        Self::map(libc::MAP_SHARED, file.as_raw_fd())
    }

    fn map(flags: libc::c_int, file: libc::c_int) -> io::Result<Self> {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the kernel picks an unused address.
        let address = unsafe { libc::mmap(ptr::null_mut(), size_of::<u64>(), access, flags, file, 0) };
        let mapped = NonNull::new(address).filter(|_| address != libc::MAP_FAILED);
        mapped.map(|address| Self(address.cast())).ok_or_else(io::Error::last_os_error)
    }

    /// Sets the number.
    #[inline]
    pub fn set(&self, value: u64) {
        self.number().store(value, Relaxed);
    }

    /// Returns the number, unless it is [`Self::NONE`].
    pub fn get(&self) -> Option<u64> {
        Some(self.number().load(Relaxed)).filter(|value| *value != Self::NONE)
    }

    #[inline]
    fn number(&self) -> &AtomicU64 {
        // SAFETY: the mapping is aligned to a page, and lasts until `drop`.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        // SAFETY: this is the mapping of `map`, and nothing refers to it any more.
        unsafe { libc::munmap(self.0.as_ptr().cast(), size_of::<u64>()) };
    }
}
