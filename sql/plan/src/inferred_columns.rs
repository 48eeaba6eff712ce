//! The internal options by which the planner tells the `jdbc` connector how a statement uses a table whose
//! columns were inferred.

/// Set to `true` on a source whose values an `INSERT` copies, so that reading must not round them.
pub const IS_COPIED: &str = "$is-copied";

/// Set on a sink to the positions of the columns that the `INSERT` does not list, with commas between them.
/// They are NULL in the rows, and the writer leaves them to the database.
pub const UNLISTED: &str = "$unlisted-columns";
