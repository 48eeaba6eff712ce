//! Runs code on a large stack. Parsing, planning and dropping a statement recurse as deeply as it nests.
//!
//! The parser and DataFusion grow the stack in only some of their functions, and never while a tree is
//! dropped. So whole calls run on a separate stack, whose pages cost no memory until they are touched.

use std::{future::Future, pin::pin, task::Poll};

/// Enough for the deepest statement that the parser accepts, in a debug build.
const STACK_BYTES: usize = 256 << 20;

/// Runs a function on a deep stack.
pub fn call<T>(function: impl FnOnce() -> T) -> T {
    stacker::grow(STACK_BYTES, function)
}

/// Polls a future on a deep stack.
pub async fn run<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    std::future::poll_fn(|context| -> Poll<T> { call(|| future.as_mut().poll(context)) }).await
}
