//! The stateless steps that call a closure for each row.

use std::marker::PhantomData;

use anyhow::Result;
use thalweg_row::{Row, Timestamp};

use crate::{
    context::Context,
    rows::{Column, Rows},
    step::{Call, Step},
};

/// Calls a function that emits any number of rows. `map`, `filter` and `flat_map` are such functions.
pub struct RowByRow<T, U, F>(pub F, pub PhantomData<fn(T) -> U>);

impl<T: Row, U: Row, F: FnMut(T, &mut Context<U>) -> Result<()> + Send> Step for RowByRow<T, U, F> {
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        each_row(rows, call, &mut self.0)
    }
}

#[inline]
pub(super) fn each_row<T: Row, U: Row>(
    Rows { values, times, origins, .. }: Rows,
    call: &mut Call<'_>,
    mut function: impl FnMut(T, &mut Context<U>) -> Result<()>,
) -> Result<()> {
    let mut context = Context::new(call, times.len());
    for (at, (row, time_ms)) in call.take::<T>(values, &origins)?.into_iter().zip(&times).enumerate() {
        context.enter(call, *time_ms, origins.of(at));
        function(row, &mut context)?;
    }
    context.finish(call);
    Ok(())
}

/// Returns a value for each row, which stays as it is.
fn derive<T: Row, U>(rows: &mut Rows, call: &Call<'_>, mut function: impl FnMut(&T) -> U) -> Result<Vec<U>> {
    let values = call.values::<T>(&mut rows.values, &rows.origins)?.iter().enumerate();
    let derived = values.map(|(at, row)| {
        call.enter(rows.origins.of(at));
        function(row)
    });
    Ok(derived.collect())
}

pub struct KeyBy<T, F>(pub F, pub PhantomData<fn(T)>);

impl<T: Row, K: Row, F: FnMut(&T) -> K + Send> Step for KeyBy<T, F> {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        rows.keys = Some(Column::of_values(derive(&mut rows, call, &mut self.0)?));
        call.emit(rows);
        Ok(())
    }
}

pub struct AssignTime<T, F>(pub F, pub PhantomData<fn(T)>);

impl<T: Row, F: FnMut(&T) -> Timestamp + Send> Step for AssignTime<T, F> {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        rows.times = derive(&mut rows, call, |row| self.0(row).as_millis())?.into();
        call.emit(rows);
        Ok(())
    }
}

/// Converts each row, and keeps its key.
pub struct MapKeyed<T, U>(pub fn(T) -> U);

impl<T: Row, U: Row> Step for MapKeyed<T, U> {
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        let values = call.take::<T>(rows.values, &rows.origins)?.into_iter().map(self.0).collect();
        call.emit(Rows { values: Column::of_values::<U>(values), ..rows });
        Ok(())
    }
}
