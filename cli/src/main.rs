//! The entry point of the `thalweg` binary: sets up the allocator and runs the command.

use std::process::ExitCode;

use thalweg::large_buffers::LargeBuffers;

#[global_allocator]
static ALLOCATOR: LargeBuffers = LargeBuffers;

fn main() -> ExitCode {
    thalweg::memory::keep_freed_buffers();
    // SAFETY: no other thread has been started.
    unsafe { thalweg::command::main() }
}
