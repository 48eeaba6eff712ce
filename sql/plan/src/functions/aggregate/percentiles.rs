//! The aggregate behind all `PERCENTILE` calls of a batch `GROUP BY` that take the same numbers.
//!
//! `percentiles(entry, '0.5,0.9')` returns an array with a number for each fraction. An entry is a number, or
//! a number with its frequency. The state is a list of the entries.

use std::{borrow::Cow, ops::Range, sync::Arc};

use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, BooleanArray, Float64Array, Float64Builder, Int64Array,
        ListArray, ListBuilder, StructArray,
    },
    buffer::OffsetBuffer,
    datatypes::{DataType, Field, FieldRef, Float64Type, Int64Type},
};
use datafusion::{
    common::{Result, ScalarValue, internal_datafusion_err, resources_err},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
        utils::AggregateOrderSensitivity,
    },
    physical_expr::{PhysicalExprRef, expressions::Literal},
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::accumulate::accumulate_indices;

use super::{array_of, percentile::Numbers};
use crate::{
    canonical_floats::Canonical,
    functions::argument::{Call, numbers},
};

/// The name of the aggregate.
pub const PERCENTILES: &str = "percentiles";
/// The name of the function that picks one call's result from those of the aggregate.
pub const PICKED_PERCENTILE: &str = "picked_percentile";

/// The entries are ordered by group in about this many portions, so that only one is held twice.
const PORTIONS: usize = 4;

/// Returns the aggregate.
pub fn percentiles() -> Arc<AggregateUDF> {
    Arc::new(AggregateUDF::new_from_impl(Percentiles(Signature::any(2, Volatility::Immutable))))
}

/// `picked_percentile(results, position [, count])`: returns one result, or an array of `count`.
pub(super) fn picked(call: &Call) -> Result<ArrayRef> {
    let (lists, positions) = (call.column(0)?, call.integers(1)?);
    let lists = lists.as_list::<i32>();
    let results = lists.values().as_primitive::<Float64Type>().values();
    let from_position = |row: usize| {
        let position = positions.get(row).filter(|_| lists.is_valid(row))?;
        Some(results[lists.offsets()[row] as usize + position as usize..].iter().copied().map(Some))
    };
    if !call.has(2) {
        return numbers::<Float64Type>(call.rows, |row| {
            Ok(from_position(row).and_then(|mut rest| rest.next()?))
        });
    }
    let counts = call.integers(2)?;
    let arrays = (0..call.rows).map(|row| Some(from_position(row)?.take(counts.get(row)? as usize)));
    Ok(Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>(arrays)))
}

/// Returns the fractions of a call. They are one string, because each argument is repeated for each row.
pub(super) fn fractions(arguments: &[PhysicalExprRef]) -> Result<Vec<f64>> {
    let text = arguments[1].downcast_ref::<Literal>().and_then(|text| text.value().try_as_str()?);
    let fractions = text.and_then(|text| text.split(',').map(|fraction| fraction.parse().ok()).collect());
    fractions.ok_or_else(|| internal_datafusion_err!("{} is no list of fractions", arguments[1]))
}

/// Returns the numbers of entries, and their frequencies if they have any.
pub(super) fn split_entries(entries: &ArrayRef) -> (&[f64], Option<&[i64]>) {
    let (numbers, frequencies) = match entries.as_struct_opt() {
        Some(entries) => (entries.column(0), Some(entries.column(1))),
        None => (entries, None),
    };
    let frequencies = frequencies.map(|frequencies| &frequencies.as_primitive::<Int64Type>().values()[..]);
    (numbers.as_primitive::<Float64Type>().values(), frequencies)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Percentiles(Signature);

impl AggregateUDFImpl for Percentiles {
    fn name(&self) -> &str {
        PERCENTILES
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(array_of(DataType::Float64))
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let entries = array_of(args.input_fields[0].data_type().clone());
        Ok(vec![Arc::new(Field::new(format!("{}[entries]", args.name), entries, true))])
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let entries = Entries::new(args.expr_fields[0].data_type(), fractions(args.exprs)?);
        Ok(Box::new(OneGroup(Entries { group_count: 1, ..entries })))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs) -> bool {
        true
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Entries::new(args.expr_fields[0].data_type(), fractions(args.exprs)?)))
    }
}

/// The entries of all groups, in their order of arrival.
#[derive(Debug)]
struct Entries {
    entry_type: DataType,
    fractions: Vec<f64>,
    numbers: Vec<f64>,
    /// Empty for bare numbers.
    frequencies: Vec<i64>,
    /// The group and the length of each run of entries. A merged state is one run.
    runs: Vec<(u32, u32)>,
    group_count: usize,
}

impl Entries {
    fn new(entry_type: &DataType, fractions: Vec<f64>) -> Self {
        let (numbers, frequencies, runs) = Default::default();
        Self { entry_type: entry_type.clone(), fractions, numbers, frequencies, runs, group_count: 0 }
    }

    #[inline(always)]
    fn push_run(&mut self, group: usize, length: u32) {
        match self.runs.last_mut() {
            Some((last, total)) if *last as usize == group && *total <= u32::MAX - length => *total += length,
            _ if length == 0 => {}
            _ => self.runs.push((group as u32, length)),
        }
    }

    /// Returns where each group would start, and the last one end, if the entries were ordered by group.
    fn offsets(&self) -> Vec<usize> {
        let mut offsets = vec![0; self.group_count + 1];
        self.runs.iter().for_each(|(group, length)| offsets[*group as usize + 1] += *length as usize);
        (0..self.group_count).for_each(|group| offsets[group + 1] += offsets[group]);
        offsets
    }

    /// Returns the numbers or the frequencies of some groups, ordered by group.
    fn ordered<'a, T: Copy + Default>(
        &self,
        all: &'a [T],
        groups: Range<usize>,
        offsets: &[usize],
    ) -> Cow<'a, [T]> {
        let (first, count) = (offsets[groups.start], offsets[groups.end] - offsets[groups.start]);
        if all.is_empty() || (groups.len() == 1 && count == all.len()) {
            return Cow::Borrowed(all);
        }
        let mut next: Vec<usize> = offsets[groups.clone()].iter().map(|offset| offset - first).collect();
        let (mut ordered, mut start) = (vec![T::default(); count], 0);
        for (group, length) in self.runs.iter().map(|(group, length)| (*group as usize, *length as usize)) {
            if let Some(next) = next.get_mut(group.wrapping_sub(groups.start)) {
                match length {
                    1 => ordered[*next] = all[start],
                    _ => ordered[*next..][..length].copy_from_slice(&all[start..][..length]),
                }
                *next += length;
            }
            start += length;
        }
        Cow::Owned(ordered)
    }

    fn emitted_count(&self, emit_to: EmitTo) -> usize {
        match emit_to {
            EmitTo::All => self.group_count,
            EmitTo::First(count) => count,
        }
    }

    /// Forgets the first groups, and numbers the others from 0.
    fn remove_first(&mut self, count: usize, offsets: &[usize]) {
        self.numbers = self.ordered(&self.numbers, count..self.group_count, offsets).into_owned();
        self.frequencies = self.ordered(&self.frequencies, count..self.group_count, offsets).into_owned();
        (self.runs, self.group_count) = (Vec::new(), self.group_count - count);
        for (group, ends) in offsets[count..].windows(2).enumerate() {
            self.push_run(group, (ends[1] - ends[0]) as u32);
        }
    }
}

impl GroupsAccumulator for Entries {
    fn update_batch(
        &mut self,
        arguments: &[ArrayRef],
        groups: &[usize],
        condition: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.group_count = group_count;
        let entries = Canonical::NanLast.column(&arguments[0])?;
        let ((numbers, frequencies), rows) = (split_entries(&entries), Vec::from_iter(0..groups.len()));
        accumulate_indices(&rows, entries.nulls(), condition, |row| {
            self.numbers.push(numbers[row]);
            self.frequencies.extend(frequencies.map(|frequencies| frequencies[row]));
            self.push_run(groups[row], 1);
        });
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], group_count: usize) -> Result<()> {
        self.group_count = group_count;
        let lists = states[0].as_list::<i32>();
        let (numbers, frequencies) = split_entries(lists.values());
        let rows = lists.offsets().windows(2).zip(groups).enumerate();
        for (_, (ends, group)) in rows.filter(|(row, _)| lists.is_valid(*row)) {
            let range = ends[0] as usize..ends[1] as usize;
            self.push_run(*group, range.len() as u32);
            self.numbers.extend_from_slice(&numbers[range.clone()]);
            self.frequencies.extend_from_slice(frequencies.map_or(&[], |frequencies| &frequencies[range]));
        }
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let (count, offsets) = (self.emitted_count(emit_to), self.offsets());
        let (mut results, mut first) = (ListBuilder::new(Float64Builder::new()), 0);
        while first < count {
            let offset_max = offsets[first] + self.numbers.len() / PORTIONS;
            let end = (offsets.partition_point(|offset| *offset <= offset_max) - 1).clamp(first + 1, count);
            let numbers = self.ordered(&self.numbers, first..end, &offsets);
            let frequencies = self.ordered(&self.frequencies, first..end, &offsets);
            for ends in offsets[first..=end].windows(2) {
                let range = ends[0] - offsets[first]..ends[1] - offsets[first];
                if !range.is_empty() {
                    let frequencies = frequencies.get(range.clone());
                    let mut group = Numbers::of(&numbers[range.clone()], frequencies, self.fractions.len());
                    for fraction in &self.fractions {
                        results.values().append_value(group.at(*fraction)?);
                    }
                }
                results.append(!range.is_empty());
            }
            first = end;
        }
        self.remove_first(count, &offsets);
        Ok(Arc::new(results.finish()))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let (count, offsets) = (self.emitted_count(emit_to), self.offsets());
        if i32::try_from(offsets[count]).is_err() {
            return resources_err!("PERCENTILE has collected more than {} numbers at once", i32::MAX);
        }
        let numbers = self.ordered(&self.numbers, 0..count, &offsets).into_owned();
        let mut entries: ArrayRef = Arc::new(Float64Array::from(numbers));
        if let DataType::Struct(fields) = &self.entry_type {
            let frequencies =
                Int64Array::from(self.ordered(&self.frequencies, 0..count, &offsets).into_owned());
            entries =
                Arc::new(StructArray::try_new(fields.clone(), vec![entries, Arc::new(frequencies)], None)?);
        }
        self.remove_first(count, &offsets);
        let offsets = OffsetBuffer::new(offsets[..=count].iter().map(|offset| *offset as i32).collect());
        let item = Arc::new(Field::new_list_field(self.entry_type.clone(), true));
        Ok(vec![Arc::new(ListArray::try_new(item, offsets, entries, None)?)])
    }

    fn convert_to_state(
        &self,
        arguments: &[ArrayRef],
        condition: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let (mut rows, groups) =
            (Self::new(&self.entry_type, Vec::new()), Vec::from_iter(0..arguments[0].len()));
        rows.update_batch(arguments, &groups, condition, groups.len())?;
        rows.state(EmitTo::All)
    }

    /// Unused capacity is not counted, because it has never been written and so takes no memory.
    fn size(&self) -> usize {
        size_of_val(&self.numbers[..]) + size_of_val(&self.frequencies[..]) + size_of_val(&self.runs[..])
    }
}

#[derive(Debug)]
struct OneGroup(Entries);

impl Accumulator for OneGroup {
    fn update_batch(&mut self, arguments: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(arguments, &vec![0; arguments[0].len()], None, 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states, &vec![0; states[0].len()], 1)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.0.evaluate(EmitTo::All)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![ScalarValue::try_from_array(&self.0.state(EmitTo::All)?[0], 0)?])
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.0.size()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_groups_that_stay_keep_their_numbers() {
        let numbers = Float64Array::from(vec![Some(9.0), Some(1.0), None, Some(4.0), Some(2.0), Some(8.0)]);
        let mut entries = Entries::new(&DataType::Float64, vec![0.5, 1.0]);
        entries.update_batch(&[Arc::new(numbers)], &[2, 0, 1, 3, 0, 2], None, 4).unwrap();
        let mut emit = |emit_to, expected: [Option<[f64; 2]>; 2]| {
            let expected = expected.map(|results| results.map(|results| results.map(Some)));
            let expected = ListArray::from_iter_primitive::<Float64Type, _, _>(expected);
            assert_eq!(entries.evaluate(emit_to).unwrap().as_list::<i32>(), &expected);
        };
        emit(EmitTo::First(2), [Some([1.5, 2.0]), None]);
        emit(EmitTo::All, [Some([8.5, 9.0]), Some([4.0, 4.0])]);
    }
}
