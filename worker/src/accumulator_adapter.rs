//! Runs an aggregate that has no accumulator for all groups, with one accumulator for each group.
//!
//! DataFusion's adapter asks for an accumulator's size before and after each update. One that collects values
//! adds up all of them for that, which would take time quadratic in the rows.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _},
    datatypes::DataType,
};
use datafusion::{
    common::{Result, ScalarValue},
    logical_expr::{Accumulator, GroupsAccumulator},
    physical_expr::{GroupsAccumulatorAdapter, aggregate::AggregateFunctionExpr},
};

/// Creates the accumulator for all groups.
pub fn create(call: &Arc<AggregateFunctionExpr>) -> Result<Box<dyn GroupsAccumulator>> {
    let collects = call.state_fields()?.first().is_some_and(|it| matches!(it.data_type(), DataType::List(_)));
    let call = Arc::clone(call);
    Ok(Box::new(GroupsAccumulatorAdapter::new(move || {
        let accumulator = call.create_accumulator()?;
        Ok(if collects { Box::new(CachedSize::new(accumulator)) } else { accumulator })
    })))
}

/// An accumulator whose state starts with a list. It is measured when its values have grown by an eighth.
#[derive(Debug)]
struct CachedSize {
    accumulator: Box<dyn Accumulator>,
    size: usize,
    values: usize,
    measured_values: usize,
}

impl CachedSize {
    fn new(accumulator: Box<dyn Accumulator>) -> Self {
        Self { size: accumulator.size(), accumulator, values: 0, measured_values: 0 }
    }

    fn count(&mut self, added_values: usize) {
        self.values += added_values;
        if self.values > self.measured_values + self.measured_values / 8 {
            self.size = self.accumulator.size();
            self.measured_values = self.values;
        }
    }
}

impl Accumulator for CachedSize {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.accumulator.update_batch(arguments)?;
        self.count(arguments[0].len());
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.accumulator.merge_batch(states)?;
        self.count(states[0].as_list::<i32>().offsets().lengths().sum());
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.accumulator.evaluate()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.accumulator.state()
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.size
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;
    use datafusion::functions_aggregate::array_agg::ArrayAggAccumulator;

    use super::*;

    #[test]
    fn collected_values_are_measured_rarely_and_nearly_all_counted() {
        let create =
            || CachedSize::new(Box::new(ArrayAggAccumulator::try_new(&DataType::Int64, true).unwrap()));
        let mut cached = create();
        let mut sizes = Vec::new();
        for _ in 0..2000 {
            cached.update_batch(&[Arc::new(Int64Array::from_iter_values(0..100))]).unwrap();
            sizes.push(cached.size());
        }
        sizes.dedup();
        assert!(sizes.len() < 70, "measured {} times", sizes.len());
        assert!(cached.size() > cached.accumulator.size() * 8 / 10);

        let mut merged = create();
        merged.merge_batch(&[cached.state().unwrap()[0].to_array().unwrap()]).unwrap();
        assert!(merged.size() > 2000 * 100 * size_of::<i64>());
    }
}
