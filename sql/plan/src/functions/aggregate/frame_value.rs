//! `LAG`, `FIRST_VALUE`, `LAST_VALUE` and `NTH_VALUE` as aggregates over a frame that ends at the current row.
//! In this form a stream computes them row by row, without keeping whole partitions.

use std::{collections::VecDeque, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _},
    datatypes::{DataType, Field, FieldRef, Int64Type},
};
use datafusion::{
    common::{Result, ScalarValue},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
    },
};

use super::array_of;
use crate::functions::window::integer_argument;

/// Which value of its frame an aggregate returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FrameValue {
    First,
    Last,
    /// Takes a value and a constant position from 1.
    Nth,
    /// Takes a value, a `BIGINT` offset and a default. The frame must reach back as far as the offset.
    Lag,
}

impl FrameValue {
    /// Returns the aggregate function.
    pub fn into_udaf(self) -> Arc<AggregateUDF> {
        let signature = Signature::variadic_any(Volatility::Immutable);
        Arc::new(AggregateUDF::new_from_impl(Function { wanted: self, signature }))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    wanted: FrameValue,
    signature: Signature,
}

impl Function {
    fn frame(&self, args: &AccumulatorArgs, slides: bool) -> Result<Box<dyn Accumulator>> {
        let position = integer_argument(args.exprs, 1).filter(|_| self.wanted == FrameValue::Nth);
        Ok(Box::new(Frame {
            wanted: self.wanted,
            skips_nulls: args.ignore_nulls,
            slides,
            values: VecDeque::new(),
            offset: position.map_or(0, |position| position.max(1) as usize - 1),
            default: ScalarValue::try_from(args.return_type())?,
        }))
    }
}

impl AggregateUDFImpl for Function {
    fn name(&self) -> &str {
        match self.wanted {
            FrameValue::First => "first_in_frame",
            FrameValue::Last => "last_in_frame",
            FrameValue::Nth => "nth_in_frame",
            FrameValue::Lag => "lag_in_frame",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[0].clone())
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let values = array_of(args.return_type().clone());
        Ok(vec![Arc::new(Field::new(format!("{}[values]", args.name), values, true))])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.frame(&args, false)
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.frame(&args, true)
    }
}

#[derive(Debug)]
struct Frame {
    wanted: FrameValue,
    skips_nulls: bool,
    slides: bool,
    /// The frame's values, oldest first. If the frame never drops one, only those that a result needs.
    values: VecDeque<ScalarValue>,
    offset: usize,
    default: ScalarValue,
}

impl Accumulator for Frame {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        let values = &arguments[0];
        for row in (0..values.len()).filter(|row| !self.skips_nulls || values.is_valid(*row)) {
            match self.wanted {
                FrameValue::First | FrameValue::Nth if !self.slides && self.values.len() > self.offset => {
                    break;
                }
                FrameValue::Last if !self.slides => self.values.clear(),
                _ => {}
            }
            self.values.push_back(ScalarValue::try_from_array(values, row)?.compacted());
            if let [_, offsets, defaults] = arguments {
                self.offset = offsets.as_primitive::<Int64Type>().value(row) as usize;
                self.default = ScalarValue::try_from_array(defaults, row)?.compacted();
            }
        }
        Ok(())
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        let skipped = if self.skips_nulls { arguments[0].null_count() } else { 0 };
        self.values.drain(..arguments[0].len() - skipped);
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        self.slides
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let value = match self.wanted {
            FrameValue::First | FrameValue::Nth => self.values.get(self.offset),
            FrameValue::Last | FrameValue::Lag => self.values.iter().nth_back(self.offset),
        };
        Ok(value.unwrap_or(&self.default).clone())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = ScalarValue::new_list_nullable(self.values.make_contiguous(), &self.default.data_type());
        Ok(vec![ScalarValue::List(values)])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        states[0].as_list::<i32>().iter().flatten().try_for_each(|values| self.update_batch(&[values]))
    }

    fn size(&self) -> usize {
        size_of_val(self) + ScalarValue::size_of_vec_deque(&self.values)
    }
}
