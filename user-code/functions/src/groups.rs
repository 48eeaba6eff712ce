//! The state of a user's aggregate function for many groups. One call serves all groups of a batch.
//!
//! Most operators merge partial states. For a function without `merge`, that state is the group's arguments.

use std::{collections::HashMap, sync::Arc};

use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, BinaryArray, BooleanArray, ListArray, StructArray, UInt32Array,
        new_empty_array,
    },
    buffer::OffsetBuffer,
    compute::{concat, take_arrays},
    datatypes::{DataType, FieldRef},
    row::{OwnedRow, RowConverter, SortField},
};
use datafusion::{
    common::{ScalarValue, internal_err},
    error::Result,
    logical_expr::{Accumulator, EmitTo, GroupsAccumulator},
};
use thalweg_plan::functions::user::ExternalFunction;

use crate::{
    pool::{Callable, check_length},
    runtime::Error,
};

/// The most kept rows, or accumulators to evaluate, that one call gets. A child process holds them all at once.
const CALL_ROWS_MAX: usize = 8192;

/// The accumulators of one aggregate call, by group id.
#[derive(Debug)]
pub struct Groups {
    callable: Callable,
    /// Set if the state is the groups' arguments.
    kept: Option<Arc<Kept>>,
    groups: Vec<Group>,
    /// The sum of [`Group::bytes`].
    bytes: usize,
}

#[derive(Debug)]
struct Kept {
    converter: RowConverter,
    item: FieldRef,
}

#[derive(Debug, Default)]
struct Group {
    /// `None` before the first row.
    accumulator: Option<Box<[u8]>>,
    rows: Vec<OwnedRow>,
    /// How many of `rows` the accumulator has got.
    accumulated: usize,
}

impl Group {
    fn bytes(&self) -> usize {
        self.accumulator.as_ref().map_or(0, |bytes| bytes.len())
            + self.rows.iter().map(row_bytes).sum::<usize>()
    }
}

fn row_bytes(row: &OwnedRow) -> usize {
    size_of::<OwnedRow>() + row.as_ref().len()
}

impl Groups {
    pub(crate) fn new(callable: Callable, arguments: &[DataType]) -> Result<Self> {
        let mut kept = None;
        if !callable.description().can_merge {
            let converter = RowConverter::new(arguments.iter().cloned().map(SortField::new).collect())?;
            kept = Some(Arc::new(Kept { converter, item: ExternalFunction::kept_row(arguments.to_vec()) }));
        }
        Ok(Self { callable, kept, groups: Vec::new(), bytes: 0 })
    }

    /// Makes the state the accumulators in any case, for an operator that merges only if the function can.
    pub fn without_kept_rows(self) -> Self {
        Self { kept: None, ..self }
    }

    /// Grows the state to hold `groups` groups.
    pub fn resize(&mut self, groups: usize) {
        self.groups.resize_with(groups.max(self.groups.len()), Group::default);
    }

    /// Applies the rows of `columns` at the positions `rows` to `groups[row]`, in order. `retractions` says
    /// of each of those whether it is taken out.
    pub fn apply(
        &mut self,
        columns: &[ArrayRef],
        groups: &[usize],
        rows: Vec<u32>,
        retractions: Option<&BooleanArray>,
    ) -> Result<()> {
        let groups: Vec<usize> = rows.iter().map(|row| groups[*row as usize]).collect();
        let columns = take_arrays(columns, &UInt32Array::from(rows), None)?;
        match self.kept.clone() {
            Some(kept) => self.keep_rows(&kept, &columns, groups.into_iter().map(Some)),
            None => self.accumulate(&columns, &groups, retractions),
        }
    }

    /// Merges each of `states` into its group.
    pub fn merge(&mut self, groups: &[usize], states: &ArrayRef) -> Result<()> {
        if let Some(kept) = self.kept.clone() {
            let lists = states.as_list::<i32>();
            let (offsets, items) = (lists.value_offsets(), lists.values());
            let items = items.slice(offsets[0] as usize, (offsets[lists.len()] - offsets[0]) as usize);
            let lengths = lists.offsets().lengths().zip(groups).enumerate();
            let owners = lengths.flat_map(|(at, (length, group))| {
                std::iter::repeat_n(lists.is_valid(at).then_some(*group), length)
            });
            return self.keep_rows(&kept, items.as_struct().columns(), owners);
        }
        let (mut targets, mut others) = (Vec::new(), Vec::new());
        for (group, state) in groups.iter().zip(states.as_binary::<i32>()) {
            match state {
                Some(state) if self.groups[*group].accumulator.is_some() => {
                    targets.push(*group);
                    others.push(state);
                }
                Some(state) => self.store(*group, Some(state)),
                None => {}
            }
        }
        let others = BinaryArray::from_iter_values(others);
        self.replace(&targets, |callable, accumulators, groups| {
            callable
                .run(None, |instance| counted(instance.merge(accumulators, groups, &others)?, accumulators))
        })
    }

    /// Returns the result of each of `groups`.
    pub fn results(&mut self, groups: &[usize]) -> Result<ArrayRef> {
        if groups.is_empty() {
            return Ok(new_empty_array(self.callable.result_type()));
        }
        if let Some(kept) = self.kept.clone() {
            self.accumulate_kept(&kept, groups)?;
        }
        let evaluate = |groups: &[usize]| {
            let (callable, accumulators) = (&self.callable, self.accumulators(groups));
            callable.run(None, |instance| callable.checked(instance.values(&accumulators)?, groups.len()))
        };
        let parts: Vec<ArrayRef> = groups.chunks(CALL_ROWS_MAX).map(evaluate).collect::<Result<_>>()?;
        Ok(concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<_>>())?)
    }

    /// Returns the state of each of `groups`.
    pub fn states(&self, groups: &[usize]) -> Result<ArrayRef> {
        let Some(Kept { converter, item }) = self.kept.as_deref() else {
            return Ok(Arc::new(self.accumulators(groups)));
        };
        let DataType::Struct(fields) = item.data_type() else {
            return internal_err!("kept rows are no structs");
        };
        let lists = groups.iter().map(|group| &self.groups[*group].rows);
        let columns = converter.convert_rows(lists.clone().flatten().map(OwnedRow::row))?;
        let items = Arc::new(StructArray::try_new(fields.clone(), columns, None)?);
        Ok(Arc::new(ListArray::try_new(
            Arc::clone(item),
            OffsetBuffer::from_lengths(lists.map(Vec::len)),
            items,
            None,
        )?))
    }

    /// Resets a group to the empty state.
    pub fn clear(&mut self, group: usize) {
        self.bytes -= std::mem::take(&mut self.groups[group]).bytes();
    }

    /// Keeps only `groups`, renumbered by their position.
    pub fn retain(&mut self, groups: impl Iterator<Item = usize>) {
        self.groups = groups.map(|group| std::mem::take(&mut self.groups[group])).collect();
        self.bytes = self.groups.iter().map(Group::bytes).sum();
    }

    fn keep_rows(
        &mut self,
        kept: &Kept,
        columns: &[ArrayRef],
        groups: impl Iterator<Item = Option<usize>>,
    ) -> Result<()> {
        let rows = kept.converter.convert_columns(columns)?;
        for (row, group) in rows.iter().zip(groups).filter_map(|(row, group)| Some((row.owned(), group?))) {
            self.bytes += row_bytes(&row);
            self.groups[group].rows.push(row);
        }
        Ok(())
    }

    fn accumulate_kept(&mut self, kept: &Kept, groups: &[usize]) -> Result<()> {
        let mut pending = Vec::new();
        for id in groups {
            let group = &mut self.groups[*id];
            pending.extend((group.accumulated..group.rows.len()).map(|row| (*id, row)));
            group.accumulated = group.rows.len();
        }
        for chunk in pending.chunks(CALL_ROWS_MAX) {
            let rows = chunk.iter().map(|(group, row)| self.groups[*group].rows[*row].row());
            let columns = kept.converter.convert_rows(rows)?;
            self.accumulate(&columns, &chunk.iter().map(|(group, _)| *group).collect::<Vec<_>>(), None)?;
        }
        Ok(())
    }

    fn accumulate(
        &mut self,
        columns: &[ArrayRef],
        groups: &[usize],
        retractions: Option<&BooleanArray>,
    ) -> Result<()> {
        let arguments = self.callable.arguments(columns, groups.len())?;
        self.replace(groups, |callable, accumulators, groups| {
            callable.run(Some(&arguments), |instance| {
                counted(instance.accumulate(accumulators, groups, &arguments, retractions)?, accumulators)
            })
        })
    }

    /// Lets `call` replace the accumulators of `groups`. It gets each once, and `groups` as positions among
    /// those.
    fn replace(
        &mut self,
        groups: &[usize],
        call: impl FnOnce(&Callable, &BinaryArray, &[u32]) -> Result<BinaryArray>,
    ) -> Result<()> {
        if groups.is_empty() {
            return Ok(());
        }
        let (mut distinct, mut known) = (Vec::new(), HashMap::new());
        let position = |group: &usize| {
            *known.entry(*group).or_insert_with(|| {
                distinct.push(*group);
                distinct.len() as u32 - 1
            })
        };
        let positions: Vec<u32> = groups.iter().map(position).collect();
        let changed = call(&self.callable, &self.accumulators(&distinct), &positions)?;
        distinct.iter().zip(&changed).for_each(|(group, accumulator)| self.store(*group, accumulator));
        Ok(())
    }

    fn accumulators(&self, groups: &[usize]) -> BinaryArray {
        groups.iter().map(|group| self.groups[*group].accumulator.as_deref()).collect()
    }

    fn store(&mut self, group: usize, accumulator: Option<&[u8]>) {
        let old = std::mem::replace(&mut self.groups[group].accumulator, accumulator.map(Box::from));
        self.bytes = self.bytes + accumulator.map_or(0, <[u8]>::len) - old.map_or(0, |old| old.len());
    }

    fn emit(
        &mut self,
        emit_to: EmitTo,
        column: fn(&mut Self, &[usize]) -> Result<ArrayRef>,
    ) -> Result<ArrayRef> {
        let count = if let EmitTo::First(count) = emit_to { count } else { self.groups.len() };
        let column = column(self, &Vec::from_iter(0..count))?;
        self.bytes -= emit_to.take_needed(&mut self.groups).iter().map(Group::bytes).sum::<usize>();
        Ok(column)
    }
}

fn counted(changed: BinaryArray, given: &BinaryArray) -> Result<BinaryArray, Error> {
    check_length(changed.len(), given.len()).map(|()| changed)
}

impl GroupsAccumulator for Groups {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        total: usize,
    ) -> Result<()> {
        self.resize(total);
        let passes = |row: &usize| filter.is_none_or(|filter| filter.is_valid(*row) && filter.value(*row));
        self.apply(values, groups, (0..groups.len()).filter(passes).map(|row| row as u32).collect(), None)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> Result<()> {
        self.resize(total);
        self.merge(groups, &states[0])
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        self.emit(emit_to, Self::results)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.emit(emit_to, |groups, ids| groups.states(ids))?])
    }

    fn convert_to_state(&self, values: &[ArrayRef], filter: Option<&BooleanArray>) -> Result<Vec<ArrayRef>> {
        let mut each =
            Self { callable: self.callable.clone(), kept: self.kept.clone(), groups: Vec::new(), bytes: 0 };
        let rows = values.first().map_or(0, |column| column.len());
        each.update_batch(values, &Vec::from_iter(0..rows), filter, rows)?;
        each.state(EmitTo::All)
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<Group>() + self.bytes
    }
}

/// The state of an aggregation without keys, or of an `OVER` frame.
#[derive(Debug)]
pub struct OneGroup(Groups);

impl OneGroup {
    pub fn new(mut groups: Groups) -> Self {
        groups.resize(1);
        Self(groups)
    }
}

impl Accumulator for OneGroup {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(values, &vec![0; values[0].len()], None, 1)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let rows = values[0].len();
        self.0.accumulate(values, &vec![0; rows], Some(&vec![true; rows].into()))
    }

    fn supports_retract_batch(&self) -> bool {
        self.0.callable.description().can_retract && self.0.kept.is_none()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge(&vec![0; states[0].len()], &states[0])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.0.results(&[0])?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![ScalarValue::try_from_array(&self.0.states(&[0])?, 0)?])
    }

    fn size(&self) -> usize {
        size_of::<Self>() + GroupsAccumulator::size(&self.0)
    }
}
