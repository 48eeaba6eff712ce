//! The logical representation of lookup and temporal joins (`FOR SYSTEM_TIME AS OF`), and its lowering for
//! batch jobs.
//!
//! Both are ordinary joins with an [`AsOf`] node on the right side, so DataFusion's join rules apply. A
//! temporal join also has a marker condition ([`at`]) that names its time columns.

mod async_lookup;
mod condition;
mod lower;
mod node;

pub use async_lookup::{AsyncLookup, AsyncLookupHint, LookupRetry};
pub use condition::{at, times_of};
pub use lower::lower;
pub use node::{AsOf, AsOfTime, Dimension};
