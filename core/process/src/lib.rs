//! What a process asks of the operating system: memory, signals, threads and the host name.
//!
//! Modules are listed lowest first; a module uses only those above it.

#[cfg(target_os = "linux")]
mod small_blocks;
pub mod executable_pages;
pub mod resident;
pub mod large_buffers;
pub mod memory;
pub mod interrupt;
pub mod host;
pub mod threads;
pub mod test_ports;
