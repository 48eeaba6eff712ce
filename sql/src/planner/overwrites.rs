//! Refuses a statement set whose overwrite would delete the rows of a later `INSERT`.

use thalweg_graph::{
    sql_error::SqlErrorCode,
    table::{SinkDescriptor, TableDescriptor},
};
use thalweg_plan::connect::Connectors;

use crate::error::PlanError;

/// `sinks` are in the order of their statements. An overwrite takes effect only with the job's commit.
pub(super) fn check(sinks: &[&SinkDescriptor], connectors: &dyn Connectors) -> Result<(), PlanError> {
    let is_staged = |sink: &SinkDescriptor| connectors.sink_guarantees(sink).is_some_and(|it| it.is_staged());
    for (position, sink) in sinks.iter().enumerate() {
        let mut overwrites =
            sinks[..position].iter().filter(|earlier| earlier.overwrite && is_staged(earlier));
        if overwrites.any(|earlier| is_same(&earlier.table, &sink.table)) && !is_staged(sink) {
            let message = format!(
                "the statement set overwrites {} and inserts into the same table, whose inserted rows would be \
                 lost; combine the queries with UNION ALL, or run the statements one after the other",
                sink.table.path
            );
            return Err(PlanError::new(SqlErrorCode::Invalid, message));
        }
    }
    Ok(())
}

/// Two declarations can name one table of a database, and a hint can point one declaration at two.
fn is_same(one: &TableDescriptor, other: &TableDescriptor) -> bool {
    ["url", "table-name"].iter().all(|name| one.options.get(*name) == other.options.get(*name))
        && (one.path == other.path || one.options.contains_key("table-name"))
}
