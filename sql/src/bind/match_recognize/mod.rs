//! Binds `MATCH_RECOGNIZE`.
//!
//! The clause's expressions must pass all the rewrites that other expressions pass. So `syntax` first turns the
//! clause into ordinary queries around an internal table function, whose output columns are the `references`:
//!
//! ```sql
//! WITH input AS (SELECT keys, order, price AS `$column0` FROM t)
//! SELECT keys, `$output0` + 1 AS measure, `$operand0` > `$operand1` AS `$condition0`
//! FROM __match(TABLE input, 'the rest of the clause')
//! ```
//!
//! `relation` plans that function. After the analyzer, `lift` moves the columns and conditions into the node.

mod identifiers;
mod placeholders;
mod subqueries;
mod references;
mod aggregates;
mod quantifiers;
mod warnings;
mod syntax;
mod relation;
mod lift;

pub use self::{lift::lift, relation::MatchPlanner, syntax::rewrite};
