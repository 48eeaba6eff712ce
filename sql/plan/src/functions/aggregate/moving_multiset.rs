//! `COLLECT` over the frames of a batch job. It keeps a count for each value of the frame, where collecting the
//! values again for each row would take quadratic time.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, Int32Array, MapArray, StructArray, new_empty_array},
    buffer::OffsetBuffer,
    datatypes::DataType,
};
use datafusion::{
    common::{Result, ScalarValue, internal_err},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility, function::AccumulatorArgs,
    },
};

use super::multiset::multiset_type;
use crate::functions::collection::Comparable;

/// Returns the aggregate of one value.
pub fn moving_multiset() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(MovingMultiset(Signature::any(1, Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct MovingMultiset(Signature);

impl AggregateUDFImpl for MovingMultiset {
    fn name(&self) -> &str {
        "moving_multiset"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(multiset_type(&arguments[0]))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Frame { counts: BTreeMap::new(), result: args.return_type().clone() }))
    }

    fn default_value(&self, result: &DataType) -> Result<ScalarValue> {
        Frame { counts: BTreeMap::new(), result: result.clone() }.evaluate()
    }
}

#[derive(Debug)]
struct Frame {
    /// Each value and its count, by the value's [`Comparable`] bytes.
    counts: BTreeMap<Vec<u8>, (ScalarValue, i32)>,
    result: DataType,
}

impl Frame {
    fn change(&mut self, values: &ArrayRef, change: i32) -> Result<()> {
        let (keys, nulls) = (Comparable::of(values.data_type())?.rows(values)?, values.logical_nulls());
        for row in (0..values.len()).filter(|row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row))) {
            let key = keys.row(row).data();
            match self.counts.get_mut(key) {
                Some((_, count)) if *count + change != 0 => *count += change,
                Some(_) => drop(self.counts.remove(key)),
                None => {
                    let value = ScalarValue::try_from_array(values, row)?.compacted();
                    self.counts.insert(key.to_vec(), (value, change));
                }
            }
        }
        Ok(())
    }
}

impl Accumulator for Frame {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.change(&arguments[0], 1)
    }

    fn retract_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.change(&arguments[0], -1)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let DataType::Map(entry, is_sorted) = &self.result else {
            return internal_err!("a multiset is a map");
        };
        let DataType::Struct(fields) = entry.data_type() else {
            return internal_err!("an entry is a struct");
        };
        let keys = match self.counts.is_empty() {
            true => new_empty_array(fields[0].data_type()),
            false => ScalarValue::iter_to_array(self.counts.values().map(|(value, _)| value.clone()))?,
        };
        let counts = Int32Array::from_iter_values(self.counts.values().map(|(_, count)| *count));
        let entries = StructArray::try_new(fields.clone(), vec![keys, Arc::new(counts)], None)?;
        let offsets = OffsetBuffer::from_lengths([entries.len()]);
        Ok(ScalarValue::Map(Arc::new(MapArray::try_new(
            Arc::clone(entry),
            offsets,
            entries,
            None,
            *is_sorted,
        )?)))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of::<Self>()
            + self.counts.iter().map(|(key, (value, _))| key.len() + value.size()).sum::<usize>()
    }
}
