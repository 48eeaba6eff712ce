//! A program's closures and aggregates as functions that its SQL can call.

use std::{
    marker::PhantomData,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use anyhow::{Context as _, Result};
use arrow::{
    array::{Array as _, ArrayRef, BinaryArray, BooleanArray, ListArray, RecordBatch, StructArray},
    buffer::OffsetBuffer,
    datatypes::{DataType, Field, Schema},
    row::{RowConverter, SortField},
};
use thalweg_functions::runtime::{Error, Instance};
use thalweg_graph::function::{Description, Kind, Signature};
use thalweg_row::{Row, from_array, to_array};
use thalweg_subprocess::Progress;
use thalweg_worker::program::describe_panic;

use crate::{
    env::Env,
    graph::{FunctionNode, Statement, clones},
    rows::{array_to_batch, batch_to_array},
    sql_text::{columns, type_text},
    traits::Aggregate,
};

/// A closure with one to six parameters, which are the fields of the tuple `A`, that returns `Result<R>`.
pub trait Function<A, R>: Clone + Send + 'static {
    #[doc(hidden)]
    fn apply(&mut self, arguments: A) -> Result<R>;
}

macro_rules! functions {
    ($(($($parameter:ident $position:tt),+))*) => {$(
        impl<$($parameter,)+ R, Closure> Function<($($parameter,)+), R> for Closure
        where
            Closure: FnMut($($parameter),+) -> Result<R> + Clone + Send + 'static,
        {
            fn apply(&mut self, arguments: ($($parameter,)+)) -> Result<R> {
                self($(arguments.$position),+)
            }
        }
    )*};
}

functions! {
    (A 0) (A 0, B 1) (A 0, B 1, C 2) (A 0, B 1, C 2, D 3)
    (A 0, B 1, C 2, D 3, E 4) (A 0, B 1, C 2, D 3, E 4, F 5)
}

impl Env {
    /// Adds a scalar function for the SQL that follows. A parameter that may be NULL must be an `Option`.
    /// Equal arguments must give equal results.
    pub fn create_function<A: Row, R: Row>(&self, name: &str, function: impl Function<A, R>) {
        self.add_function::<A, _>(name, Kind::Scalar, R::data_type(), function, |function, progress| {
            Box::new(RowFunction {
                function,
                progress,
                column: |values: Vec<R>| to_array(&values),
                types: PhantomData,
            })
        });
    }

    /// Adds a function for `LATERAL TABLE(name(...))`. The fields of `R` are its columns, and any other type
    /// than a struct or a tuple is the column `f0`.
    pub fn create_table_function<A: Row, R: Row>(&self, name: &str, function: impl Function<A, Vec<R>>) {
        self.add_function::<A, _>(
            name,
            Kind::Table,
            DataType::Struct(columns::<R>()),
            function,
            |function, progress| {
                Box::new(RowFunction { function, progress, column: lists::<R>, types: PhantomData })
            },
        );
    }

    /// Adds an aggregate function. Its parameters are the fields of `T`, or `T` itself if that has none.
    pub fn create_aggregate_function<T: Row, G: Aggregate<T>>(&self, name: &str, aggregate: G) {
        self.add_function::<T, _>(
            name,
            Kind::Aggregate,
            G::Out::data_type(),
            aggregate,
            |aggregate, progress| Box::new(AggregateFunction { aggregate, progress, types: PhantomData }),
        );
    }

    fn add_function<A: Row, F: Clone + Send + 'static>(
        &self,
        name: &str,
        kind: Kind,
        result: DataType,
        function: F,
        open: fn(F, Arc<Progress>) -> Box<dyn Instance>,
    ) {
        let parameters = columns::<A>().iter().map(|column| type_text(column.data_type())).collect();
        let signatures = vec![Signature { parameters, is_variadic: false, result: type_text(&result) }];
        let description =
            Description { kind, signatures, is_deterministic: true, can_merge: true, can_retract: false };
        let function = clones(function);
        let open = Box::new(move |progress| open(function(), progress));
        let node = FunctionNode { name: name.to_owned(), description, open };
        self.graph.borrow_mut().statements.push(Statement::Function(node));
    }
}

struct RowFunction<A, R, F> {
    function: F,
    progress: Arc<Progress>,
    column: fn(Vec<R>) -> Result<ArrayRef>,
    types: PhantomData<fn(A)>,
}

impl<A: Row, R, F: Function<A, R>> Instance for RowFunction<A, R, F> {
    fn call(&mut self, arguments: &RecordBatch) -> Result<ArrayRef, Error> {
        guarded(&self.progress, || {
            let mut results = Vec::with_capacity(arguments.num_rows());
            each_row(arguments, &self.progress, |_, row| {
                results.push(self.function.apply(row)?);
                Ok(())
            })?;
            Ok((self.column)(results).map_err(invalid)?)
        })
    }
}

fn lists<R: Row>(lists: Vec<Vec<R>>) -> Result<ArrayRef> {
    let rows = StructArray::from(array_to_batch::<R>(to_array(lists.iter().flatten())?)?);
    let item = Arc::new(Field::new_list_field(rows.data_type().clone(), true));
    Ok(Arc::new(ListArray::try_new(
        item,
        OffsetBuffer::from_lengths(lists.iter().map(Vec::len)),
        Arc::new(rows),
        None,
    )?))
}

struct AggregateFunction<T, G> {
    aggregate: G,
    progress: Arc<Progress>,
    types: PhantomData<fn(T)>,
}

impl<T: Row, G: Aggregate<T>> Instance for AggregateFunction<T, G> {
    fn accumulate(
        &mut self,
        accumulators: &BinaryArray,
        groups: &[u32],
        arguments: &RecordBatch,
        _: Option<&BooleanArray>,
    ) -> Result<BinaryArray, Error> {
        guarded(&self.progress, || {
            let mut accumulators = decode(accumulators)?;
            each_row(arguments, &self.progress, |at, row| {
                self.aggregate.add(&mut accumulators[groups[at] as usize], &row);
                Ok(())
            })?;
            encode(&accumulators)
        })
    }

    fn merge(
        &mut self,
        accumulators: &BinaryArray,
        groups: &[u32],
        others: &BinaryArray,
    ) -> Result<BinaryArray, Error> {
        guarded(&self.progress, || {
            let mut accumulators = decode(accumulators)?;
            for (group, other) in groups.iter().zip(decode(others)?) {
                self.aggregate.merge(&mut accumulators[*group as usize], other);
            }
            encode(&accumulators)
        })
    }

    fn values(&mut self, accumulators: &BinaryArray) -> Result<ArrayRef, Error> {
        guarded(&self.progress, || {
            let results: Vec<_> = decode(accumulators)?.iter().map(|it| self.aggregate.result(it)).collect();
            Ok(to_array(&results).map_err(invalid)?)
        })
    }
}

/// Turns the errors and panics of `work` into errors with the row.
fn guarded<T>(progress: &Progress, work: impl FnOnce() -> Result<T>) -> Result<T, Error> {
    let error = match catch_unwind(AssertUnwindSafe(work)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error)) => error.downcast().unwrap_or_else(|error| Error::thrown(format!("{error:#}"), None)),
        Err(payload) => Error::thrown(format!("it {}", describe_panic(payload.as_ref())), None),
    };
    Err(Error { row: progress.get().map(|row| row as usize), ..error })
}

fn invalid(error: anyhow::Error) -> Error {
    Error::invalid(format!("{error:#}"))
}

fn each_row<A: Row>(
    arguments: &RecordBatch,
    progress: &Progress,
    mut take: impl FnMut(usize, A) -> Result<()>,
) -> Result<()> {
    let names = columns::<A>();
    let field =
        |(name, column): (&Arc<Field>, &ArrayRef)| Field::new(name.name(), column.data_type().clone(), true);
    let schema = Schema::new(names.iter().zip(arguments.columns()).map(field).collect::<Vec<_>>());
    let read = A::reader(batch_to_array::<A>(&RecordBatch::try_new(
        Arc::new(schema),
        arguments.columns().to_vec(),
    )?)?)?;
    for at in 0..arguments.num_rows() {
        progress.set(at as u64);
        take(at, read(at).map_err(Error::invalid)?)?;
    }
    progress.set(Progress::NONE);
    Ok(())
}

/// A stored accumulator is a digest of its type, and its value in Arrow's row format.
fn type_digest<S: Row>() -> [u8; 4] {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    type_text(&S::data_type()).bytes().fold(0x811c_9dc5, step).to_le_bytes()
}

fn encode<S: Row>(accumulators: &[S]) -> Result<BinaryArray> {
    let rows = RowConverter::new(vec![SortField::new(S::data_type())])?
        .convert_columns(&[to_array(accumulators)?])?;
    let digest = type_digest::<S>();
    Ok(BinaryArray::from_iter_values(rows.iter().map(|row| [&digest[..], row.data()].concat())))
}

fn decode<S: Row + Default>(accumulators: &BinaryArray) -> Result<Vec<S>> {
    let (converter, digest) = (RowConverter::new(vec![SortField::new(S::data_type())])?, type_digest::<S>());
    let changed = || Error::invalid("the type of its accumulator has changed since the state was stored");
    let values = accumulators.iter().flatten().map(|bytes| bytes.strip_prefix(&digest).ok_or_else(changed));
    let (values, parser) = (values.collect::<Result<Vec<_>, _>>()?, converter.parser());
    let column = converter.convert_rows(values.into_iter().map(|bytes| parser.parse(bytes)))?.pop();
    let mut stored = from_array(column.context("the accumulators have no column")?)?.into_iter();
    Ok(accumulators.iter().map(|bytes| bytes.and_then(|_| stored.next()).unwrap_or_default()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Savepoints hold these bytes, and Arrow does not promise to keep its row format.
    #[test]
    fn accumulators_keep_their_stored_form() {
        let stored = encode(&[(1_i16, vec!["a".to_owned()])]).unwrap();
        let expected =
            [72, 196, 53, 40, 1, 1, 128, 1, 2, 2, 97, 0, 0, 0, 0, 0, 0, 255, 0, 1, 0, 0, 0, 0, 0, 0, 2, 1];
        assert_eq!(stored.value(0), expected);
        let with_new: BinaryArray = [None, Some(stored.value(0))].into_iter().collect();
        assert_eq!(
            decode::<(i16, Vec<String>)>(&with_new).unwrap(),
            [(0, vec![]), (1, vec!["a".to_owned()])]
        );
        assert!(decode::<i64>(&stored).unwrap_err().to_string().contains("has changed"));
    }
}
