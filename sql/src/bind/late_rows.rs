//! Binds the table that receives a streaming job's late rows. A session option names it.

use std::sync::Arc;

use datafusion::logical_expr::{Extension, LogicalPlan};
use thalweg_graph::{SqlError, options::LATE_ROWS_TABLE};
use thalweg_plan::stream::LateRowsNode;

use super::{Binder, InsertInto, output_columns};
use crate::{error::PlanError, parser};

impl Binder<'_> {
    /// Binds an insert of all rows that the job drops as late into the table `name`.
    pub(crate) fn bind_late_rows(&self, name: &str) -> Result<InsertInto, PlanError> {
        let option = LATE_ROWS_TABLE.name;
        // Discard the error's position: it refers to the option value, not to the script.
        let option_error = |error: SqlError| {
            PlanError::new(error.code, format!("option `{option}` cannot be `{name}`: {}", error.message))
                .about(option)
        };
        let name = parser::parse_name(name).map_err(option_error)?;
        let (path, table) = self.catalogs.get_table(&name).map_err(option_error)?;
        let node = LateRowsNode::try_new()?;
        let plan = LogicalPlan::Extension(Extension { node: Arc::new(node) });
        let columns: Vec<String> = output_columns(&plan)?
            .into_iter()
            .map(|column| format!("{} {}", column.name, column.data_type))
            .collect();
        self.bind_fill(&path, &table, plan, false).map_err(|PlanError { sql: error, .. }| {
            let message = format!(
                "{}; the late rows table needs columns for ({}), in this order",
                error.message,
                columns.join(", ")
            );
            option_error(SqlError::new(error.code, message))
        })
    }
}
