//! `DELETE`, `UPDATE` and `TRUNCATE TABLE` on PostgreSQL tables, atomically and exactly once.
//!
//! The engine evaluates the statement, and each `writer` fills a staging table with the ids and new values
//! of the rows. The `commit` applies the staging tables and drops them in one transaction, so a repeated
//! commit finds nothing to apply.

mod staged;
mod writer;
mod commit;

pub use self::{
    commit::{abort, commit},
    writer::open,
};
