//! `ARRAY_AGG(DISTINCT ..)` and `LISTAGG(DISTINCT ..)`, which list values in order of first arrival.
//! DataFusion's list them in the order of a hash table.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _},
    datatypes::{DataType, Field, FieldRef},
    row::{RowConverter, SortField},
};
use datafusion::{
    common::{Result, ScalarValue, utils::SingleRowListArrayBuilder},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
    },
};

use super::array_of;
use crate::canonical_floats::canonical_keys;

/// Returns the aggregate that collects the distinct values of its first argument. It ignores any others.
pub fn distinct_values() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(DistinctValues(Signature::variadic_any(Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DistinctValues(Signature);

impl AggregateUDFImpl for DistinctValues {
    fn name(&self) -> &str {
        "distinct_values"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(array_of(arguments[0].clone()))
    }

    /// The state is that of DataFusion's aggregates, which savepoints contain.
    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        Ok(vec![Arc::new(Field::new(format!("{}[values]", args.name), args.return_type().clone(), true))])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Arrivals::new(&args, false)?))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Arrivals::new(&args, true)?))
    }
}

#[derive(Debug)]
struct Arrivals {
    data_type: DataType,
    converter: RowConverter,
    skips_nulls: bool,
    slides: bool,
    /// When each value arrived. Only a sliding frame needs more than the first time.
    positions: HashMap<Box<[u8]>, VecDeque<u64>>,
    next_position: u64,
    bytes: usize,
}

impl Arrivals {
    fn new(args: &AccumulatorArgs, slides: bool) -> Result<Self> {
        let data_type = args.expr_fields[0].data_type().clone();
        Ok(Self {
            converter: RowConverter::new(vec![SortField::new(data_type.clone())])?,
            data_type,
            skips_nulls: args.ignore_nulls,
            slides,
            positions: HashMap::new(),
            next_position: 0,
            bytes: 0,
        })
    }
}

impl Accumulator for Arrivals {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for (row, value) in self.converter.convert_columns(&canonical_keys(&values[..1])?)?.iter().enumerate()
        {
            match self.positions.get_mut(value.data()) {
                Some(positions) if self.slides => positions.push_back(self.next_position),
                Some(_) => continue,
                None if self.skips_nulls && values[0].is_null(row) => continue,
                None => {
                    self.positions.insert(value.data().into(), [self.next_position].into());
                    self.bytes += value.data().len();
                }
            }
            self.next_position += 1;
            self.bytes += size_of::<u64>();
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for value in &self.converter.convert_columns(&canonical_keys(&values[..1])?)? {
            let Some(positions) = self.positions.get_mut(value.data()) else { continue };
            positions.pop_front();
            self.bytes -= size_of::<u64>();
            if positions.is_empty() {
                self.positions.remove(value.data());
                self.bytes -= value.data().len();
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        self.slides
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if self.positions.is_empty() {
            return Ok(ScalarValue::new_null_list(self.data_type.clone(), true, 1));
        }
        let mut values: Vec<_> = self.positions.iter().collect();
        values.sort_unstable_by_key(|(_, positions)| positions.front().copied());
        let parser = self.converter.parser();
        let mut columns = self.converter.convert_rows(values.iter().map(|(value, _)| parser.parse(value)))?;
        Ok(SingleRowListArrayBuilder::new(columns.swap_remove(0)).build_list_scalar())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        states[0].as_list::<i32>().iter().flatten().try_for_each(|values| self.update_batch(&[values]))
    }

    fn size(&self) -> usize {
        let table = self.positions.capacity() * size_of::<(Box<[u8]>, VecDeque<u64>)>();
        size_of_val(self) + self.converter.size() + table + self.bytes
    }
}
