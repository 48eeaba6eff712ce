//! What connectors report about the data that a scheduled run waits for.

use thalweg_graph::table::TableDescriptor;

use crate::error::Error;

/// A path or partition that exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// Begins as the pattern or the table spells it, so it is the same whichever NameNode is active.
    pub path: String,
    /// A partition's keys and values, in the order in which they were asked for.
    pub partition: Vec<(String, String)>,
    /// In milliseconds since the Unix epoch. Zero if the caller has said that it knows the match.
    pub modified_ms: i64,
}

/// Says of a path and a partition whether the caller has seen it before. That saves the call to confirm it.
pub type IsKnown<'a> = &'a (dyn Fn(&str, &[(String, String)]) -> bool + Sync);

/// The partitions of a table's topics, compared with a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicProgress {
    /// The number of partitions. It is zero if `topic-pattern` matches nothing.
    pub partitions: usize,
    /// The topic and number of each partition that has no record at or after the time, in order.
    pub behind: Vec<(String, i32)>,
}

/// Returns the error for a partition condition on a table without partitions.
pub fn no_partitions(table: &TableDescriptor) -> Error {
    Error::Invalid(format!(
        "table `{}` has no partitions to wait for: that takes the connector `filesystem` and `PARTITIONED BY`",
        table.path
    ))
}

/// Returns the error for a topic condition on a table without topics.
pub(crate) fn no_topic(table: &TableDescriptor) -> Error {
    let (name, connector) = (&table.path, table.connector());
    Error::Invalid(format!(
        "table `{name}` has no topic to wait for: its connector is `{connector}`, not `kafka` or `upsert-kafka`"
    ))
}
