//! `PERCENTILE_DISC`: collects values of any type, and selects the one at a rank.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _},
    datatypes::{DataType, Field, FieldRef},
};
use datafusion::{
    common::{Result, ScalarValue, plan_err},
    functions_aggregate::array_agg::ArrayAggAccumulator,
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
        utils::format_state_name,
    },
    physical_expr::expressions::Literal,
};

use super::array_of;
use crate::functions::collection::Comparable;

/// Returns the aggregate. Its arguments are the value, the fraction, and whether the order descends.
pub fn function() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(DiscretePercentile(Signature::any(3, Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DiscretePercentile(Signature);

impl AggregateUDFImpl for DiscretePercentile {
    fn name(&self) -> &str {
        "percentile_disc"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[0].clone())
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let values = array_of(args.return_type().clone());
        Ok(vec![Arc::new(Field::new(format_state_name(args.name, "values"), values, true))])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let constant = |at: usize| args.exprs[at].downcast_ref::<Literal>().map(|it| it.value().clone());
        let Some(ScalarValue::Float64(fraction @ (None | Some(0.0..=1.0)))) = constant(1) else {
            return plan_err!("the fraction of PERCENTILE_DISC must be a constant from 0 to 1");
        };
        let descends = constant(2) == Some(ScalarValue::from(true));
        let values = ArrayAggAccumulator::try_new(args.return_type(), true)?;
        Ok(Box::new(Values { values, fraction, descends }))
    }
}

#[derive(Debug)]
struct Values {
    values: ArrayAggAccumulator,
    fraction: Option<f64>,
    descends: bool,
}

impl Accumulator for Values {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.values.update_batch(&arguments[..1])
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.values.retract_batch(&arguments[..1])
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let values = self.values.evaluate()?.to_array()?.as_list::<i32>().value(0);
        let count = values.len();
        let Some(fraction) = self.fraction.filter(|_| count > 0) else {
            return ScalarValue::try_from(values.data_type());
        };
        let mut positions = Vec::from_iter(0..count);
        // Multiplying would miss ranks: `0.28 * 25.0` is more than 7.
        let rank = positions.partition_point(|rank| ((rank + 1) as f64 / count as f64) < fraction);
        let rank = if self.descends { count - 1 - rank } else { rank };
        let keys = Comparable::of(values.data_type())?.rows(&values)?;
        positions.select_nth_unstable_by_key(rank, |position| keys.row(*position));
        ScalarValue::try_from_array(&values, positions[rank])
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.values.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.values.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.values.size()
    }
}
