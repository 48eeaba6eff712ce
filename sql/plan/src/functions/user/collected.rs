//! A user's aggregate with `DISTINCT`, or without `retract` over a frame that rows leave. The arguments are
//! collected, and given to a new accumulator for each result.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, StructArray},
    datatypes::{DataType, FieldRef, Schema},
};
use datafusion::{
    common::{Result, ScalarValue, internal_err},
    functions_aggregate::array_agg::array_agg_udaf,
    logical_expr::Accumulator,
    physical_expr::{PhysicalExprRef, aggregate::AggregateExprBuilder, expressions::Column},
};

use crate::functions::aggregate::distinct_values;

/// Creates an accumulator of the user's function.
pub(super) type Factory = Box<dyn Fn() -> Result<Box<dyn Accumulator>> + Send + Sync>;

/// An accumulator whose state is a list of rows.
pub(super) struct Collected {
    row: FieldRef,
    rows: Box<dyn Accumulator>,
    factory: Factory,
}

impl Collected {
    /// Starts with no rows. `row` is a struct with a field for each argument.
    pub(super) fn new(row: FieldRef, is_distinct: bool, slides: bool, factory: Factory) -> Result<Self> {
        let function = if is_distinct { distinct_values() } else { array_agg_udaf() };
        let column: PhysicalExprRef = Arc::new(Column::new(row.name(), 0));
        let schema = Arc::new(Schema::new(vec![Arc::clone(&row)]));
        let call = AggregateExprBuilder::new(function, vec![column]).schema(schema).alias("rows").build()?;
        let rows = if slides { call.create_sliding_accumulator() } else { call.create_accumulator() }?;
        Ok(Self { row, rows, factory })
    }

    fn as_rows(&self, arguments: &[ArrayRef]) -> Result<ArrayRef> {
        let DataType::Struct(fields) = self.row.data_type() else {
            return internal_err!("a row is no struct");
        };
        Ok(Arc::new(StructArray::try_new(fields.clone(), arguments.to_vec(), None)?))
    }
}

impl Accumulator for Collected {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        let rows = self.as_rows(arguments)?;
        self.rows.update_batch(&[rows])
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        let rows = self.as_rows(arguments)?;
        self.rows.retract_batch(&[rows])
    }

    fn supports_retract_batch(&self) -> bool {
        self.rows.supports_retract_batch()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let mut accumulator = (self.factory)()?;
        let list = self.rows.evaluate()?.to_array()?;
        for rows in list.as_list::<i32>().iter().flatten() {
            accumulator.update_batch(rows.as_struct().columns())?;
        }
        accumulator.evaluate()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.rows.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.rows.merge_batch(states)
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.rows.size()
    }
}

impl std::fmt::Debug for Collected {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Collected").finish_non_exhaustive()
    }
}
