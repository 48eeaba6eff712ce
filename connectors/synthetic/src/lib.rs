//! The connectors without an external system: the sources `datagen` and `nexmark`, and the sinks `print` and
//! `blackhole`.
//!
//! Modules are listed in dependency order: each uses only those above it.

mod random;
mod numbered;
mod datagen;
mod nexmark;
mod print;
mod blackhole;

pub use blackhole::BlackholeConnector;
pub use datagen::DatagenConnector;
pub use nexmark::NexmarkConnector;
pub use print::PrintConnector;
