//! Users' functions in plans.
//!
//! A [`SqlFunction`] is replaced by its expression. An [`ExternalFunction`] stays in the plan, and on a
//! worker a [`Runner`] calls its code. Both get their arguments cast to the types of one of their
//! [`Overloads`].

mod overloads;
mod collected;
mod external;
mod lazy_columns;
mod sql;
mod calls;

pub use calls::UserCalls;
pub use external::{ExternalFunction, OF_ARRAYS, Runner, TaskRunner, calls_user, calls_user_function};
pub use lazy_columns::{LazyColumns, append_column};
pub use overloads::{Choice, Overloads};
pub use sql::SqlFunction;
