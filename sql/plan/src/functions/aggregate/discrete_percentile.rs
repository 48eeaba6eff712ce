//! `PERCENTILE_DISC`: collects values of any type, and selects the one at a rank.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, ListArray, UInt32Array},
    compute::take,
    datatypes::{DataType, Field, FieldRef},
};
use datafusion::{
    common::{Result, ScalarValue, plan_err},
    functions_aggregate::array_agg::{ArrayAggAccumulator, array_agg_udaf},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
        utils::format_state_name,
    },
    physical_expr::{PhysicalExprRef, expressions::Literal},
};

use super::{Declared, array_of};
use crate::functions::collection::keys::{Comparable, Keys};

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
        let rank = PercentileRank::of(args.exprs)?;
        let values = ArrayAggAccumulator::try_new(args.return_type(), true)?;
        Ok(Box::new(Values { values, rank }))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        let rank = PercentileRank::of(args.exprs)?;
        let expr_fields = &[Arc::new(Field::new_list_field(args.return_type().clone(), true))];
        let of_lists = AccumulatorArgs { ignore_nulls: true, expr_fields, ..args };
        Ok(rank.in_lists(array_agg_udaf().create_groups_accumulator(of_lists)?))
    }
}

/// Which of a group's sorted values a call returns.
#[derive(Debug)]
pub struct PercentileRank {
    fraction: Option<f64>,
    descends: bool,
}

impl PercentileRank {
    /// Returns whether `function` is the built-in `PERCENTILE_DISC`. A user's aggregate may have the same name.
    pub fn is_for(function: &AggregateUDF) -> bool {
        function.name() == "percentile_disc" && function.inner().is::<Declared>()
    }

    /// Reads the arguments of a call.
    pub fn of(arguments: &[PhysicalExprRef]) -> Result<Self> {
        let constant = |at: usize| arguments[at].downcast_ref::<Literal>().map(|it| it.value().clone());
        let Some(ScalarValue::Float64(fraction @ (None | Some(0.0..=1.0)))) = constant(1) else {
            return plan_err!("the fraction of PERCENTILE_DISC must be a constant from 0 to 1");
        };
        Ok(Self { fraction, descends: constant(2) == Some(ScalarValue::from(true)) })
    }

    /// Returns an accumulator that selects from the results of `lists`, which must skip NULLs.
    pub fn in_lists(self, lists: Box<dyn GroupsAccumulator>) -> Box<dyn GroupsAccumulator> {
        Box::new(Groups { lists, rank: self })
    }

    /// Returns the index of the result among `count` ascending values, or `None` if the result is NULL.
    pub fn index(&self, count: usize) -> Option<usize> {
        let fraction = self.fraction?;
        // Multiplying only gets near: `0.28 * 25.0` is more than 7.
        let lowest = ((fraction * count as f64) as usize).saturating_sub(2);
        let rank = (lowest..count).find(|rank| (rank + 1) as f64 / count as f64 >= fraction)?;
        Some(if self.descends { count - 1 - rank } else { rank })
    }

    /// Returns bytes that sort in the order in which [`Self::index`] counts the values.
    pub fn sort_keys(values: &ArrayRef) -> Result<ArrayRef> {
        Ok(Arc::new(Comparable::of(values.data_type())?.rows(values)?.try_into_binary()?))
    }

    /// Returns the value at this rank of each list, or NULL for a list without values.
    fn select(&self, lists: &ListArray) -> Result<ArrayRef> {
        let keys = Keys::of(lists.values())?;
        let mut positions: Vec<u32> = Vec::new();
        let selected = lists.offsets().windows(2).enumerate().map(|(row, ends)| {
            positions.clear();
            positions.extend(ends[0] as u32..ends[1] as u32);
            let index = self.index(positions.len()).filter(|_| lists.is_valid(row))?;
            Some(*positions.select_nth_unstable_by_key(index, |position| keys.get(*position as usize)).1)
        });
        Ok(take(lists.values(), &UInt32Array::from_iter(selected), None)?)
    }
}

#[derive(Debug)]
struct Values {
    values: ArrayAggAccumulator,
    rank: PercentileRank,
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
        let list = self.values.evaluate()?.to_array()?;
        ScalarValue::try_from_array(&self.rank.select(list.as_list())?, 0)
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

struct Groups {
    lists: Box<dyn GroupsAccumulator>,
    rank: PercentileRank,
}

impl GroupsAccumulator for Groups {
    fn update_batch(
        &mut self,
        arguments: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        count: usize,
    ) -> Result<()> {
        self.lists.update_batch(&arguments[..1], groups, condition, count)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], count: usize) -> Result<()> {
        self.lists.merge_batch(states, groups, count)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        self.rank.select(self.lists.evaluate(emit_to)?.as_list())
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.lists.state(emit_to)
    }

    fn convert_to_state(
        &self,
        arguments: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        self.lists.convert_to_state(&arguments[..1], condition)
    }

    fn size(&self) -> usize {
        self.lists.size()
    }
}
