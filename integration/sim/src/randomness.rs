//! Makes randomness deterministic. A seeded thread gets all its random bytes from the seed, and other threads
//! use the operating system.

use std::{cell::RefCell, fs::File, io::Read as _};

use rand::{Rng as _, SeedableRng as _, rngs::StdRng};

thread_local! {
    static THREAD_RNG: RefCell<Option<StdRng>> = const { RefCell::new(None) };
}

/// Derives all of this thread's randomness from `seed`, including hash map keys and generators created later.
/// Those are initialised once per thread, so every run needs a new thread.
pub fn seed_thread(seed: u64) {
    THREAD_RNG.set(Some(StdRng::seed_from_u64(seed)));
}

/// Returns an independent generator for a named component, so that one component's draws do not affect
/// another's.
pub fn generator(seed: u64, name: &str) -> StdRng {
    // FNV-1a, because it is the same on every machine.
    let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    StdRng::seed_from_u64(seed ^ hash)
}

fn fill(bytes: &mut [u8]) -> bool {
    let seeded = THREAD_RNG.try_with(|generator| {
        let mut generator = generator.try_borrow_mut().ok()?;
        generator.as_mut()?.fill_bytes(bytes);
        Some(())
    });
    matches!(seeded, Ok(Some(())))
        || File::open("/dev/urandom").and_then(|mut system| system.read_exact(bytes)).is_ok()
}

/// Overrides libc's `getrandom`, which the standard library and the `getrandom` crate call.
///
/// # Safety
/// As for `getrandom(2)`, `buffer` must be valid for writing `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    if length == 0 {
        return 0;
    }
    if buffer.is_null() {
        return -1;
    }
    // SAFETY: the caller guarantees that `buffer` is valid for `length` bytes.
    let bytes = unsafe { std::slice::from_raw_parts_mut(buffer, length) };
    if fill(bytes) { length as isize } else { -1 }
}
