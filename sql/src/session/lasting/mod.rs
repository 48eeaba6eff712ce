//! A session's lasting catalogs (decision 0039).
//!
//! The session holds a copy of each among its other catalogs, and refreshes it before a statement looks up a
//! name. DDL that addresses one runs on a draft of the session. The difference is committed to the store, and
//! the statement runs again if another change came first. Such DDL changes nothing else in the session, so a
//! replay can skip it.

mod ddl_target;
mod codec;
mod attach;
mod change;
mod restate;
mod script;

pub(super) use self::{attach::Lasting, ddl_target::looks_up, restate::Restatement};
pub use self::{
    codec::{ParsedTables, check_edit},
    script::{LastingStatement, lasting_statements},
};
