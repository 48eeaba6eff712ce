//! Applies one condition to the selected rows of a window, and learns how many it drops.

use std::{any::Any, ops::Range, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, RecordBatch, RecordBatchOptions, new_null_array},
    buffer::BooleanBuffer,
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::{
    common::{DataFusionError, Result},
    physical_expr::utils::{collect_columns, reassign_expr_columns},
};

use super::{Condition, selection::Selection};

/// After an optional condition has kept most rows of a window, it is not applied to the next. The pause doubles
/// each time, up to this many windows. It starts short because the cutoff of a Top-N soon gets strict.
const REST_WINDOWS_MAX: usize = 32;
/// The cost of a row whose values are looked up and evaluated, for each column. Looking up a code costs 1.
const NUMBER_COST: f64 = 2.0;
const STRING_COST: f64 = 8.0;

/// A column of a Parquet row group or an ORC stripe. It reads windows in ascending order, and need not be asked
/// for each.
pub trait CheckedColumn {
    type Error: From<DataFusionError>;

    /// Reads `window`, unless it is the current one.
    fn load(&mut self, window: &Range<usize>) -> Result<(), Self::Error>;
    /// Returns the values of the selected rows, of which there must be some.
    fn take(&self, selection: &Selection) -> Result<ArrayRef, Self::Error>;
    /// Returns the dictionary and its size, if all of the window's codes refer to it.
    fn dictionary(&self) -> Option<(Arc<dyn Any + Send + Sync>, usize)>;
    /// Returns the values in that dictionary, unless one is invalid.
    fn entries(&self) -> Option<ArrayRef>;
    /// Keeps the rows whose entry in that dictionary passes.
    fn retain(&self, selection: &mut Selection, passes: &[bool], null_passes: bool);
}

/// A condition on some of the columns that are read from a file.
#[derive(Clone)]
pub struct Check {
    /// Refers to the columns of `schema`.
    condition: Condition,
    schema: SchemaRef,
    /// The position of each among the columns that are read.
    columns: Vec<usize>,
    outcomes: Option<DictionaryOutcomes>,
    resting: usize,
    last_rest: usize,
    rows_checked: usize,
    rows_dropped: usize,
}

/// The outcomes for one dictionary.
#[derive(Clone)]
struct DictionaryOutcomes {
    dictionary: Arc<dyn Any + Send + Sync>,
    /// The outcome for each entry, then for NULL. Empty if one of them failed, which only a row may report.
    passes: Vec<bool>,
    rejects_all: bool,
}

impl Check {
    /// Prepares a condition on the columns of `read`.
    pub fn new(condition: Condition, read: &Schema) -> Result<Self> {
        let names = collect_columns(&condition.expression);
        let mut columns =
            names.iter().map(|column| read.index_of(column.name())).collect::<Result<Vec<_>, _>>()?;
        columns.sort_unstable();
        columns.dedup();
        let fields = columns.iter().map(|column| read.field(*column).clone().with_nullable(true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<Field>>()));
        let condition =
            Condition { expression: reassign_expr_columns(condition.expression, &schema)?, ..condition };
        Ok(Self {
            condition,
            schema,
            columns,
            outcomes: None,
            resting: 0,
            last_rest: 0,
            rows_checked: 0,
            rows_dropped: 0,
        })
    }

    /// Returns whether the condition reads the column at this position.
    pub fn reads(&self, column: usize) -> bool {
        self.columns.contains(&column)
    }

    /// Returns whether neither NULL nor any entry of the current dictionary passes.
    pub fn rejects_dictionary(&self) -> bool {
        self.outcomes.as_ref().is_some_and(|outcomes| outcomes.rejects_all)
    }

    /// Returns what it has cost to drop a row. Conditions are applied in this order.
    pub fn rank(&self) -> f64 {
        let cost = |field: &Arc<Field>| match field.data_type() {
            DataType::Utf8View | DataType::BinaryView => STRING_COST,
            _ => NUMBER_COST,
        };
        let by_code = self.outcomes.as_ref().is_some_and(|outcomes| !outcomes.passes.is_empty());
        let cost = if by_code { 1.0 } else { self.schema.fields().iter().map(cost).sum() };
        cost * (self.rows_checked + 2) as f64 / (self.rows_dropped + 1) as f64
    }

    /// Forgets the last row group's dictionary, and half of what was learned.
    pub fn start_row_group(&mut self) {
        (self.outcomes, self.rows_checked, self.rows_dropped) =
            (None, self.rows_checked / 2, self.rows_dropped / 2);
    }

    /// Removes the rows that fail from `selection`. The row group has `rows_left` from `window` on.
    pub fn apply<C: CheckedColumn>(
        &mut self,
        columns: &mut [C],
        window: &Range<usize>,
        rows_left: usize,
        selection: &mut Selection,
    ) -> Result<(), C::Error> {
        if self.resting > 0 {
            self.resting -= 1;
            return Ok(());
        }
        self.columns.iter().try_for_each(|column| columns[*column].load(window))?;
        let before = selection.len();
        let expected_rows = rows_left / window.len() * before;
        if !self.apply_by_code(columns, expected_rows, selection) {
            let arrays = self.columns.iter().map(|column| columns[*column].take(selection));
            let passes = self.evaluate(arrays.collect::<Result<_, _>>()?, before)?;
            selection.retain_set(&passes);
        }
        self.rows_checked += before;
        self.rows_dropped += before - selection.len();
        if self.condition.is_optional && selection.len() > before / 4 * 3 {
            self.last_rest = (2 * self.last_rest).clamp(1, REST_WINDOWS_MAX);
            self.resting = self.last_rest;
        }
        Ok(())
    }

    /// Evaluates the condition once for each entry of a dictionary, if there are far fewer than rows.
    fn apply_by_code(
        &mut self,
        columns: &[impl CheckedColumn],
        expected_rows: usize,
        selection: &mut Selection,
    ) -> bool {
        let [column] = self.columns[..] else { return false };
        let column = &columns[column];
        let Some((dictionary, size)) = column.dictionary() else { return false };
        if !self.outcomes.as_ref().is_some_and(|outcomes| Arc::ptr_eq(&outcomes.dictionary, &dictionary)) {
            if size > expected_rows / 2 {
                return false;
            }
            let passes = column.entries().and_then(|entries| self.judge(&entries).ok()).unwrap_or_default();
            let rejects_all = !passes.is_empty() && !passes.contains(&true);
            self.outcomes = Some(DictionaryOutcomes { dictionary, passes, rejects_all });
        }
        let outcomes = self.outcomes.as_ref().and_then(|outcomes| outcomes.passes.split_last());
        outcomes.inspect(|(null_passes, passes)| column.retain(selection, passes, **null_passes)).is_some()
    }

    fn judge(&self, dictionary: &ArrayRef) -> Result<Vec<bool>> {
        let entries = self.evaluate(vec![Arc::clone(dictionary)], dictionary.len())?;
        let null = self.evaluate(vec![new_null_array(self.schema.field(0).data_type(), 1)], 1)?;
        let mut passes = Vec::with_capacity(entries.len() + 1);
        passes.extend((0..entries.len()).map(|code| entries.value(code)));
        passes.push(null.value(0));
        Ok(passes)
    }

    fn evaluate(&self, arrays: Vec<ArrayRef>, rows: usize) -> Result<BooleanBuffer> {
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        self.condition.evaluate(&RecordBatch::try_new_with_options(
            Arc::clone(&self.schema),
            arrays,
            &options,
        )?)
    }
}
