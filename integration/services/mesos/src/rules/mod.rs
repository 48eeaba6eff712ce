//! The master's checks (`master/validation.cpp`), in its order.
//!
//! An error's chain, printed with `{:#}`, is its text.

pub mod call;
pub mod framework;
pub mod resource;
pub mod task;
pub mod operation;
