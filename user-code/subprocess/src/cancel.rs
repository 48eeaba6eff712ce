//! Lets the cancellation of a task end the call in which its thread waits for a child.

use std::{cell::RefCell, sync::Arc};

/// Returns whether a task has been cancelled.
pub type IsCancelled = Arc<dyn Fn() -> bool + Send + Sync>;

thread_local! {
    static CURRENT: RefCell<Option<IsCancelled>> = const { RefCell::new(None) };
}

/// Runs `work`, whose calls of a [`Child`](crate::Child) fail and end the child once `is_cancelled` holds.
pub fn unless_cancelled<T>(is_cancelled: &IsCancelled, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<IsCancelled>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }
    let _restore = Restore(CURRENT.replace(Some(Arc::clone(is_cancelled))));
    work()
}

/// Returns whether the task of the enclosing [`unless_cancelled`] has been cancelled.
pub fn is_cancelled() -> bool {
    CURRENT.with_borrow(|current| current.as_ref().is_some_and(|is_cancelled| is_cancelled()))
}
