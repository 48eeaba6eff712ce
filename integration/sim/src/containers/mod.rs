//! A simulated container system with faults, in which the real fleet and scaler obtain their workers.

mod pool;
mod driver;

pub use pool::{Pool, Style};
