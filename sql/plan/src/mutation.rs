//! Mutations: changes to what a table already holds, such as `DELETE` or `DROP PARTITION`.
//!
//! A mutation is a batch job. Its query finds what to change, its sink stages that, and the job's commit
//! applies it. So planning a mutation has no effect, and neither has a task that runs twice.

use thalweg_graph::table::{SinkDescriptor, TableDescriptor};

/// The hidden string column that identifies what a mutation changes: a row or a partition.
pub const ID_COLUMN: &str = "$thalweg_id";

/// The option that marks the sink of a mutation in a job graph. No connector accepts it from a user.
const OPTION: &str = "$mutation";

/// What a sink does with the rows that it receives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutation {
    /// Empties the table. There are no rows.
    Truncate,
    /// Deletes what [`ID_COLUMN`] identifies.
    Delete,
    /// Assigns the other columns to the row that [`ID_COLUMN`] identifies.
    Update,
    /// Creates an empty partition for each row of partition values.
    AddPartitions,
}

impl Mutation {
    /// Returns the sink that applies this mutation to a table.
    pub fn sink(self, mut table: TableDescriptor) -> SinkDescriptor {
        table.options.insert(OPTION.to_owned(), self.word().to_owned());
        SinkDescriptor { table, overwrite: false, static_partition: Default::default() }
    }

    /// Reverses [`Mutation::sink`]. Returns `None` for the sink of an `INSERT`.
    pub fn of(sink: &SinkDescriptor) -> Option<(Self, TableDescriptor)> {
        let word = sink.table.options.get(OPTION)?;
        let all = [Self::Truncate, Self::Delete, Self::Update, Self::AddPartitions];
        let mutation = all.into_iter().find(|mutation| mutation.word() == word)?;
        let mut table = sink.table.clone();
        table.options.remove(OPTION);
        Some((mutation, table))
    }

    /// Returns the mutation's name in job graphs and in `EXPLAIN`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Truncate => "truncate",
            Self::Delete => "delete",
            Self::Update => "update",
            Self::AddPartitions => "add-partitions",
        }
    }
}

/// The smallest part of a table that a mutation can change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Granularity {
    /// The connector's scan offers [`ID_COLUMN`] if the table descriptor has it.
    Row,
    /// Rows are deleted by file and position, and written anew. See `row_changes`.
    Position,
    Partition,
}
