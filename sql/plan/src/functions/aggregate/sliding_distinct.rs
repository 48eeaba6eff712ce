//! `DISTINCT` over a sliding frame, which DataFusion has only for `COUNT` and for sums of `BIGINT`.

use std::collections::HashMap;

use arrow::array::{Array as _, ArrayRef};
use datafusion::{
    common::{Result, ScalarValue, internal_err},
    logical_expr::Accumulator,
};

/// Passes a value on when its first copy enters the frame, and when its last copy leaves.
#[derive(Debug)]
pub struct SlidingDistinct {
    aggregate: Box<dyn Accumulator>,
    copies: HashMap<ScalarValue, usize>,
}

impl SlidingDistinct {
    /// Wraps the sliding accumulator of an aggregate with one argument.
    pub fn new(aggregate: Box<dyn Accumulator>) -> Self {
        Self { aggregate, copies: HashMap::new() }
    }
}

impl Accumulator for SlidingDistinct {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for row in 0..values[0].len() {
            let copies = self.copies.entry(ScalarValue::try_from_array(&values[0], row)?).or_default();
            *copies += 1;
            if *copies == 1 {
                self.aggregate.update_batch(&[values[0].slice(row, 1)])?;
            }
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for row in 0..values[0].len() {
            let value = ScalarValue::try_from_array(&values[0], row)?;
            let Some(copies) = self.copies.get_mut(&value) else { continue };
            *copies -= 1;
            if *copies == 0 {
                self.copies.remove(&value);
                self.aggregate.retract_batch(&[values[0].slice(row, 1)])?;
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        self.aggregate.supports_retract_batch()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.aggregate.evaluate()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a sliding frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a sliding frame has no partial state")
    }

    fn size(&self) -> usize {
        self.aggregate.size() + self.copies.capacity() * size_of::<(ScalarValue, usize)>()
    }
}
