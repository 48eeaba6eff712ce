//! Applies one condition to the selected rows of a window, and learns how many it drops.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions, new_null_array},
    buffer::BooleanBuffer,
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::{
    common::Result,
    physical_expr::{
        PhysicalExprRef,
        utils::{collect_columns, reassign_expr_columns},
    },
};

use super::{column::Column, selection::Selection, values::Values};

/// After an optional condition has kept most rows of a window, it is not applied to the next. The pause doubles
/// each time, up to this many windows. It starts short because the cutoff of a Top-N soon gets strict.
const REST_WINDOWS_MAX: usize = 32;
/// The cost of a row whose values are looked up and evaluated, for each column. Looking up a code costs 1.
const NUMBER_COST: f64 = 2.0;
const STRING_COST: f64 = 8.0;

/// A condition that a scan applies, in any order and also to values of rows that another one has dropped.
#[derive(Clone, Debug)]
pub struct Condition {
    pub expression: PhysicalExprRef,
    /// Whether the condition only saves later work, so that rows which fail it may be kept.
    pub is_optional: bool,
}

impl Condition {
    /// Returns for each row whether the condition is true.
    pub fn evaluate(&self, batch: &RecordBatch) -> Result<BooleanBuffer> {
        let outcome = self.expression.evaluate(batch)?.into_array(batch.num_rows())?;
        let Some(outcome) = outcome.as_boolean_opt() else {
            return Ok(BooleanBuffer::new_unset(batch.num_rows()));
        };
        Ok(outcome.nulls().map_or_else(|| outcome.values().clone(), |nulls| nulls.inner() & outcome.values()))
    }
}

/// A condition on some of the columns that are read from a file.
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
struct DictionaryOutcomes {
    dictionary: Arc<Values>,
    /// The outcome for each entry, then for NULL. Empty if one of them failed, which only a row may report.
    passes: Vec<bool>,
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
    pub fn apply(
        &mut self,
        columns: &mut [Column],
        window: &Range<usize>,
        rows_left: usize,
        selection: &mut Selection,
    ) -> Result<()> {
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
    fn apply_by_code(&mut self, columns: &[Column], expected_rows: usize, selection: &mut Selection) -> bool {
        let [column] = self.columns[..] else { return false };
        let column = &columns[column];
        let Some(dictionary) = column.dictionary() else { return false };
        if !self.outcomes.as_ref().is_some_and(|outcomes| Arc::ptr_eq(&outcomes.dictionary, dictionary)) {
            if dictionary.len() > expected_rows / 2 {
                return false;
            }
            let passes = self.judge(column, dictionary).unwrap_or_default();
            self.outcomes = Some(DictionaryOutcomes { dictionary: Arc::clone(dictionary), passes });
        }
        let outcomes = self.outcomes.as_ref().and_then(|outcomes| outcomes.passes.split_last());
        outcomes.inspect(|(null_passes, passes)| column.retain(selection, passes, **null_passes)).is_some()
    }

    fn judge(&self, column: &Column, dictionary: &Values) -> Result<Vec<bool>> {
        let entries = self.evaluate(vec![column.array_of(dictionary)?], dictionary.len())?;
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
