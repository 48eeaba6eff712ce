//! The window functions whose value follows from that of the row before.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, Decimal128Array, Int64Array, RecordBatch},
    buffer::{BooleanBuffer, NullBuffer},
    compute::sum,
    datatypes::{DataType, Decimal128Type, Int64Type, Schema},
};
use datafusion::{
    error::Result,
    logical_expr::{WindowFrameBound, WindowFrameUnits},
    physical_expr::{
        PhysicalExprRef,
        window::{PlainAggregateWindowExpr, StandardWindowExpr, WindowExpr},
    },
    physical_plan::windows::WindowUDFExpr,
};
use thalweg_plan::functions::aggregate::SAFE_PRECISION;

/// One call, with its state after the rows so far.
#[derive(Clone)]
pub struct Running {
    function: Function,
    includes_peers: bool,
    /// The function's last value, and how many rows of the partition have counted for it.
    value: i128,
    rows: i64,
}

/// What a call computes.
#[derive(Clone)]
pub enum Function {
    RowNumber,
    Rank,
    DenseRank,
    Count(PhysicalExprRef),
    Sum(PhysicalExprRef),
}

/// The results of one call for one batch.
pub struct Column {
    values: Vec<i128>,
    /// Empty if no value can be NULL.
    is_valid: Vec<bool>,
}

impl Running {
    /// Returns `None` for another function, frame or type. Sums of floats depend on their order.
    pub fn of(call: &dyn WindowExpr, input: &Schema) -> Option<Self> {
        let new = |function, includes_peers| Self { function, includes_peers, value: 0, rows: 0 };
        let result = call.field().ok()?.data_type().clone();
        if let Some(standard) = call.as_any().downcast_ref::<StandardWindowExpr>() {
            let function = match standard
                .get_standard_func_expr()
                .as_any()
                .downcast_ref::<WindowUDFExpr>()?
                .fun()
                .name()
            {
                "row_number" => Function::RowNumber,
                "rank" => Function::Rank,
                "dense_rank" => Function::DenseRank,
                _ => return None,
            };
            return (result == DataType::Int64).then(|| new(function, false));
        }
        // The planner has turned any `FILTER` into a `CASE` in the argument.
        let aggregate = call.as_any().downcast_ref::<PlainAggregateWindowExpr>()?.get_aggregate_expr();
        let [argument] = <[PhysicalExprRef; 1]>::try_from(call.expressions()).ok()?;
        let function = match (aggregate.fun().name(), argument.data_type(input).ok()?, result) {
            ("count", _, DataType::Int64) => Function::Count(argument),
            ("sum", DataType::Int64, DataType::Int64)
            | ("sum", DataType::Decimal128(..=SAFE_PRECISION, _), DataType::Decimal128(..)) => {
                Function::Sum(argument)
            }
            _ => return None,
        };
        let frame = call.get_window_frame();
        let includes_peers = match &frame.end_bound {
            WindowFrameBound::CurrentRow => frame.units != WindowFrameUnits::Rows,
            // Without an order, all rows of a partition are peers.
            end if end.is_unbounded() && call.order_by().is_empty() => true,
            _ => return None,
        };
        (!aggregate.is_distinct() && frame.start_bound.is_unbounded()).then(|| new(function, includes_peers))
    }

    /// Returns the function.
    pub fn function(&self) -> &Function {
        &self.function
    }

    /// Returns whether a row's frame ends with its last peer, which is the last row with the same sort key.
    pub fn includes_peers(&self) -> bool {
        self.includes_peers
    }

    /// Returns the value of the last row so far.
    pub fn last(&self) -> Option<i128> {
        (self.rows > 0 || !matches!(self.function, Function::Sum(_))).then_some(self.value)
    }

    /// Adds a batch whose rows are all peers of the last one. Returns their values, unless those must wait for
    /// the last peer.
    pub fn add_peers(&mut self, batch: &RecordBatch) -> Result<Option<Column>> {
        let (true, Function::Count(argument) | Function::Sum(argument)) =
            (self.includes_peers, &self.function)
        else {
            let no_starts = BooleanBuffer::new_unset(batch.num_rows());
            return self.compute(batch, &no_starts, &no_starts).map(Some);
        };
        let values = argument.evaluate(batch)?.into_array(batch.num_rows())?;
        self.rows += (values.len() - values.logical_null_count()) as i64;
        self.value = match (&self.function, values.as_primitive_opt::<Int64Type>()) {
            (Function::Count(_), _) => self.rows.into(),
            (_, Some(integers)) => self.value + i128::from(sum(integers).unwrap_or(0)),
            _ => self.value.wrapping_add(sum(values.as_primitive::<Decimal128Type>()).unwrap_or(0)),
        };
        Ok(None)
    }

    /// Computes the next batch, given the rows that start a partition and those that start a group of peers.
    /// The batch's last peers get the value of its last row.
    pub fn compute(
        &mut self,
        batch: &RecordBatch,
        partitions: &BooleanBuffer,
        peers: &BooleanBuffer,
    ) -> Result<Column> {
        let evaluate = |argument: &PhysicalExprRef| argument.evaluate(batch)?.into_array(batch.num_rows());
        let mut column = match self.function.clone() {
            Function::RowNumber => self.scan(partitions, None, false, |_, _, rows| rows.into()),
            Function::Rank => {
                self.scan(
                    partitions,
                    None,
                    false,
                    |row, last, rows| if peers.value(row) { rows.into() } else { last },
                )
            }
            Function::DenseRank => {
                self.scan(partitions, None, false, |row, last, _| last + i128::from(peers.value(row)))
            }
            Function::Count(argument) => {
                self.scan(partitions, evaluate(&argument)?.logical_nulls().as_ref(), false, |_, _, rows| {
                    rows.into()
                })
            }
            Function::Sum(argument) => self.sum(&evaluate(&argument)?, partitions),
        };
        if self.includes_peers {
            for row in (1..batch.num_rows()).rev().filter(|row| !peers.value(*row)) {
                column.set(row - 1, column.get(row));
            }
        }
        Ok(column)
    }

    fn sum(&mut self, values: &ArrayRef, partitions: &BooleanBuffer) -> Column {
        if let Some(integers) = values.as_primitive_opt::<Int64Type>() {
            return self.scan(partitions, values.nulls(), true, |row, last, _| {
                last + i128::from(integers.value(row))
            });
        }
        let decimals = values.as_primitive::<Decimal128Type>();
        self.scan(partitions, values.nulls(), true, |row, last, _| last.wrapping_add(decimals.value(row)))
    }

    /// Calls `next` with each row that is not NULL, the last value and the rows so far. With `needs_row`, the
    /// result is NULL until a partition has had such a row.
    fn scan(
        &mut self,
        partitions: &BooleanBuffer,
        nulls: Option<&NullBuffer>,
        needs_row: bool,
        next: impl Fn(usize, i128, i64) -> i128,
    ) -> Column {
        let (mut value, mut rows, mut is_valid) = (self.value, self.rows, Vec::new());
        let values = (0..partitions.len()).map(|row| {
            if partitions.value(row) {
                (value, rows) = (0, 0);
            }
            if nulls.is_none_or(|nulls| nulls.is_valid(row)) {
                rows += 1;
                value = next(row, value, rows);
            }
            if needs_row && nulls.is_some() {
                is_valid.push(rows > 0);
            }
            value
        });
        let values = values.collect();
        (self.value, self.rows) = (value, rows);
        Column { values, is_valid }
    }
}

impl Column {
    /// Gives all rows the same value.
    pub fn repeated(value: Option<i128>, rows: usize) -> Self {
        let is_valid = if value.is_some() { Vec::new() } else { vec![false; rows] };
        Self { values: vec![value.unwrap_or(0); rows], is_valid }
    }

    /// Returns a row's value.
    pub fn get(&self, row: usize) -> Option<i128> {
        self.is_valid.get(row).is_none_or(|is_valid| *is_valid).then(|| self.values[row])
    }

    /// Gives the rows from `first` on the value of their last peer.
    pub fn fill_from(&mut self, first: usize, value: Option<i128>) {
        (first..self.values.len()).for_each(|row| self.set(row, value));
    }

    /// A later peer's value is NULL only if the row's own is too.
    fn set(&mut self, row: usize, value: Option<i128>) {
        self.values[row] = value.unwrap_or(0);
        if let Some(is_valid) = self.is_valid.get_mut(row) {
            *is_valid = value.is_some();
        }
    }

    /// Converts the values. A sum of integers wraps around.
    pub fn into_array(self, data_type: &DataType) -> ArrayRef {
        let nulls = self.is_valid.contains(&false).then(|| NullBuffer::from(self.is_valid));
        match data_type {
            DataType::Int64 => {
                Arc::new(Int64Array::new(self.values.iter().map(|value| *value as i64).collect(), nulls))
            }
            decimal => {
                Arc::new(Decimal128Array::new(self.values.into(), nulls).with_data_type(decimal.clone()))
            }
        }
    }
}
