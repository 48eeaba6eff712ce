//! Computes one group whose collected values do not fit in memory, from its states on disk.
//!
//! The calls take turns. `PERCENTILE` reads the numbers several times. `DISTINCT`, `ORDER BY` and
//! `PERCENTILE_DISC` sort the values, with a sort that spills. So only a call's result must fit in memory.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, BooleanArray, RecordBatch, UInt32Array},
    buffer::BooleanBuffer,
    compute::{SortOptions, filter, take},
    datatypes::{DataType, Field, Schema, SchemaRef},
    row::{RowConverter, SortField},
};
use datafusion::{
    common::{internal_datafusion_err, resources_datafusion_err},
    error::Result,
    execution::memory_pool::{MemoryReservation, human_readable_size},
    logical_expr::{EmitTo, GroupsAccumulator},
    physical_expr::{
        LexOrdering, PhysicalSortExpr,
        aggregate::{AggregateExprBuilder, AggregateFunctionExpr},
        expressions::Column,
    },
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_plan::functions::aggregate::{PERCENTILES, PercentileRank, PercentileSearch};

use super::{
    accumulators,
    groups::{Aggregation, Call},
    lists,
};
use crate::{
    batch::{held::slices, keys, run::Run, sort::sorted, spill_file::Spilled},
    own_bytes::{column_bytes, compacted_column},
};

/// With `DISTINCT` or `ORDER BY`, the state of these is a list of the values, and maybe one of their sort keys.
const LISTING: [&str; 6] = ["count", "sum", "var_pop", "var_samp", "array_agg", "string_agg"];

/// Returns the row of the group that all `states` belong to, with the reservation that covers it.
pub async fn result(
    merging: &Aggregation,
    states: &Spilled,
    run: &Run,
) -> Result<(RecordBatch, MemoryReservation)> {
    let (mut columns, reservation) = (key(merging, states).await?, run.reserve());
    for call in &merging.calls {
        let result = match SortedValues::of(&call.function)? {
            Some(values) => values.result(call, states, run).await?,
            None if call.function.fun().name() == PERCENTILES => percentiles(call, states, run).await?,
            None if PercentileRank::is_for(call.function.fun()) => value_at_rank(call, states, run).await?,
            None => merged(call, states, run).await?,
        };
        reservation.grow(column_bytes(&result));
        columns.push(result);
    }
    Ok((RecordBatch::try_new(Arc::clone(&merging.output_schema), columns)?, reservation))
}

async fn key(merging: &Aggregation, states: &Spilled) -> Result<Vec<ArrayRef>> {
    let first =
        states.read().try_next().await?.ok_or_else(|| internal_datafusion_err!("a group has no state"))?;
    let copy = |column: &ArrayRef| Ok(compacted_column(&take(column, &UInt32Array::from(vec![0]), None)?)?);
    keys::columns(&merging.keys, &first)?.iter().map(copy).collect()
}

async fn percentiles(call: &Call, states: &Spilled, run: &Run) -> Result<ArrayRef> {
    let mut search = PercentileSearch::new(&call.function.expressions())?;
    loop {
        let mut batches = states.read();
        while let Some(batch) = batches.try_next().await? {
            let _busy = run.busy();
            search.add(&lists::items(&keys::columns(&call.arguments, &batch)?[0])?);
        }
        if let Some(result) = search.end_pass()? {
            return Ok(result);
        }
    }
}

async fn value_at_rank(call: &Call, states: &Spilled, run: &Run) -> Result<ArrayRef> {
    let values = || {
        let columns = call.arguments.clone();
        states.read().map(move |states| lists::items(&keys::columns(&columns, &states?)?[0]))
    };
    let count = values().try_fold(0, async |count, values| Ok(count + values.len())).await?;
    let Some(mut index) = PercentileRank::of(&call.function.expressions())?.index(count) else {
        return accumulators::result_of_no_rows(&call.function);
    };
    let schema = Arc::new(Schema::new(vec![
        Field::new("value", call.function.field().data_type().clone(), true),
        Field::new("key", DataType::Binary, false),
    ]));
    let row_schema = Arc::clone(&schema);
    let batch_rows = run.batch_rows();
    let rows = values().map(move |values| -> Result<_> {
        let values = values?;
        let sort_keys = PercentileRank::sort_keys(&values)?;
        let rows = RecordBatch::try_new(Arc::clone(&row_schema), vec![values, sort_keys])?;
        Ok(stream::iter(slices(rows, batch_rows).map(Ok)))
    });
    let by_key = LexOrdering::from([PhysicalSortExpr::new_default(Arc::new(Column::new("key", 1)))]);
    let mut rows = sorted(rows.try_flatten().boxed(), schema, by_key, run.clone());
    while let Some(batch) = rows.try_next().await? {
        if index < batch.num_rows() {
            let value = take(batch.column(0), &UInt32Array::from(vec![index as u32]), None)?;
            return Ok(compacted_column(&value)?);
        }
        index -= batch.num_rows();
    }
    Err(internal_datafusion_err!("a sort returned fewer than its {count} rows"))
}

async fn merged(call: &Call, states: &Spilled, run: &Run) -> Result<ArrayRef> {
    let (mut accumulator, reservation) = (accumulators::create(&call.function)?, run.reserve());
    let mut batches = states.read();
    while let Some(batch) = batches.try_next().await? {
        let _busy = run.busy();
        accumulator.merge_batch(&keys::columns(&call.arguments, &batch)?, &vec![0; batch.num_rows()], 1)?;
        reserve(accumulator.as_ref(), &reservation, &call.function)?;
    }
    accumulator.evaluate(EmitTo::All)
}

/// Reserves the memory of an accumulator, and as much for the copy that becomes its result.
fn reserve(
    accumulator: &dyn GroupsAccumulator,
    reservation: &MemoryReservation,
    function: &AggregateFunctionExpr,
) -> Result<()> {
    reservation.try_resize(2 * accumulator.size()).map_err(|_| {
        let calls = match function.fun().name() {
            "string_agg" => "LISTAGG or JSON_ARRAYAGG".to_owned(),
            "array_agg" | "distinct_values" => "ARRAY_AGG, COLLECT or a similar aggregate".to_owned(),
            other => other.to_uppercase(),
        };
        let size = human_readable_size(accumulator.size());
        resources_datafusion_err!("one group of {calls} has grown to {size}, and does not fit in memory")
    })
}

/// The values of a call with `DISTINCT` or `ORDER BY`, followed by their sort keys if they have others.
struct SortedValues {
    schema: SchemaRef,
    ordering: LexOrdering,
}

impl SortedValues {
    fn of(function: &AggregateFunctionExpr) -> Result<Option<Self>> {
        if !LISTING.contains(&function.fun().name()) || function.is_reversed() {
            return Ok(None);
        }
        let items = accumulators::state_items(function)?;
        let types: Vec<&DataType> = match &items.iter().map(|item| item.data_type()).collect::<Vec<_>>()[..] {
            [value] if function.is_distinct() => vec![*value],
            [value, DataType::Struct(keys)] => {
                [*value].into_iter().chain(keys.iter().map(|key| key.data_type())).collect()
            }
            _ => return Ok(None),
        };
        let keys = usize::from(types.len() > 1)..types.len();
        let sort_fields: Vec<_> = keys.clone().map(|index| SortField::new(types[index].clone())).collect();
        let options = function.order_bys().iter().map(|key| key.options).chain([SortOptions::default()]);
        let key = |(index, options)| PhysicalSortExpr::new(Arc::new(Column::new("item", index)), options);
        let ordering = LexOrdering::new(keys.zip(options).map(key));
        let fields: Vec<_> = types.into_iter().map(|its| Field::new("item", its.clone(), true)).collect();
        let ordering = ordering.filter(|_| RowConverter::supports_fields(&sort_fields));
        Ok(ordering.map(|ordering| Self { schema: Arc::new(Schema::new(fields)), ordering }))
    }

    /// Passes the sorted values to the same function without `DISTINCT` and `ORDER BY`.
    async fn result(self, call: &Call, states: &Spilled, run: &Run) -> Result<ArrayRef> {
        let (function, mut arguments) = (&call.function, call.function.expressions());
        arguments[0] = Arc::new(Column::new("item", 0));
        let plain = AggregateExprBuilder::new(Arc::new(function.fun().clone()), arguments);
        let plain = Arc::new(plain.schema(Arc::clone(&self.schema)).alias(function.name()).build()?);
        let (mut accumulator, reservation) = (accumulators::create(&plain)?, run.reserve());

        let (state_columns, schema, batch_rows) =
            (call.arguments.clone(), Arc::clone(&self.schema), run.batch_rows());
        let rows = states.read().map(move |states| -> Result<_> {
            let rows = rows_of(&keys::columns(&state_columns, &states?)?, &schema)?;
            Ok(stream::iter(slices(rows, batch_rows).map(Ok)))
        });
        let mut rows = sorted(rows.try_flatten().boxed(), self.schema, self.ordering, run.clone());
        let mut last = None;
        while let Some(batch) = rows.try_next().await? {
            let (_busy, all) = (run.busy(), batch.column(0));
            let values =
                if function.is_distinct() { without_repeats(all, last.as_ref())? } else { Arc::clone(all) };
            last = Some(all.slice(all.len() - 1, 1));
            let groups = vec![0; values.len()];
            accumulator.update_batch(&[values], &groups, None, 1)?;
            reserve(accumulator.as_ref(), &reservation, function)?;
        }
        match last {
            Some(_) => accumulator.evaluate(EmitTo::All),
            None => accumulators::result_of_no_rows(function),
        }
    }
}

fn rows_of(state: &[ArrayRef], schema: &SchemaRef) -> Result<RecordBatch> {
    let mut columns = vec![lists::items(&state[0])?];
    if let Some(keys) = state.get(1) {
        columns.extend_from_slice(lists::items(keys)?.as_struct().columns());
    }
    Ok(RecordBatch::try_new(Arc::clone(schema), columns)?)
}

/// Drops each value that equals the one before it. `previous` is the value before the first.
fn without_repeats(values: &ArrayRef, previous: Option<&ArrayRef>) -> Result<ArrayRef> {
    let first_repeats = previous.map(|previous| keys::same(previous, &values.slice(0, 1))).transpose()?;
    let repeats = keys::same(&values.slice(0, values.len() - 1), &values.slice(1, values.len() - 1))?;
    let is_new = BooleanBuffer::collect_bool(values.len(), |row| match row {
        0 => first_repeats.as_ref().is_none_or(|repeats| !repeats.value(0)),
        _ => !repeats.value(row - 1),
    });
    Ok(filter(values, &BooleanArray::from(is_new))?)
}
