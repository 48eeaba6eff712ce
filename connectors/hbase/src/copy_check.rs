//! Finds the cells that a copy would lose, because their columns were not in the sample of the inference.

use arrow::datatypes::Schema;
use thalweg_connector_core::{error::Result, guarantees::LossPolicy, options::TableOptions};
use thalweg_graph::table::TableDescriptor;
use thalweg_hbase_client::cell::Cell;
use thalweg_plan::{connect::INFERRED_COLUMNS, inferred_columns::IS_COPIED};

use crate::{shape::Shape, table::shown};

/// Checks the cells of one split.
#[derive(Clone)]
pub struct CopyCheck {
    policy: LossPolicy,
    /// The family and qualifier of each column, sorted.
    columns: Vec<(String, String)>,
    has_all_rows: bool,
    has_all_families: bool,
    has_lost_cell: bool,
    has_added_cell: bool,
}

impl CopyCheck {
    /// Returns `None` unless the statement copies the table.
    pub fn of(table: &TableDescriptor, shape: &Shape) -> Option<Self> {
        let given = TableOptions(&table.options);
        given.text(IS_COPIED)?;
        let mut columns = Vec::new();
        for (family, fields) in &shape.families {
            columns.extend(fields.iter().map(|field| (family.clone(), field.name().clone())));
        }
        columns.sort();
        Some(Self {
            policy: LossPolicy::of(table),
            columns,
            has_all_rows: given.is_set(IS_COPIED),
            has_all_families: given.is_set(INFERRED_COLUMNS),
            has_lost_cell: false,
            has_added_cell: false,
        })
    }

    /// Returns whether the table has the cell's column. Reports the first other cell of a `copied` family.
    pub fn has_column(&mut self, cell: &Cell<'_>, copied: &Schema) -> Result<bool> {
        let name = (cell.family, cell.qualifier);
        if self
            .columns
            .binary_search_by(|column| (column.0.as_bytes(), column.1.as_bytes()).cmp(&name))
            .is_ok()
        {
            return Ok(true);
        }
        let is_copied = self.has_all_families
            || copied.fields().iter().any(|family| family.name().as_bytes() == cell.family);
        if is_copied && !self.has_lost_cell {
            self.has_lost_cell = true;
            let what = format!(
                "the cell `{}:{}` of row `{}` is not in the inferred columns, and is left out; declare the columns",
                shown(cell.family),
                shown(cell.qualifier),
                shown(cell.row)
            );
            match self.has_all_rows {
                true => self.policy.found(what)?,
                false => self.policy.possible(what),
            }
        }
        Ok(false)
    }

    /// Warns once that the sink may write a cell where the source has none.
    pub fn warn_of_nulls(&mut self) {
        if !std::mem::replace(&mut self.has_added_cell, true) {
            self.policy.possible(
                "missing cells are copied as `null-string-literal` or as empty bytes, unless the target has \
                 `sink.ignore-null-value`",
            );
        }
    }
}
