//! Changelog modes of sources and sinks.

/// The kinds of changes that a source produces or a sink accepts, like Flink's `ChangelogMode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangelogMode {
    /// Rows are only inserted.
    Append,
    /// A row replaces the row with the same primary key. A row of weight -1 deletes its key and carries no
    /// other columns.
    Upsert,
    /// A full changelog, in which a retraction repeats every column of the row that it retracts.
    All,
}
