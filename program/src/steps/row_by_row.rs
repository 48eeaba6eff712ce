//! The stateless steps that call a closure for each row.

use std::marker::PhantomData;

use anyhow::Result;
use thalweg_row::{Row, Timestamp};

use crate::{
    context::Context,
    rows::{Column, Rows},
    step::{Call, Step},
};

/// Calls a function that emits any number of rows. `map` and `flat_map` are such functions.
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
fn derive<T: Row, U>(rows: &Rows, call: &Call<'_>, mut function: impl FnMut(&T) -> U) -> Result<Vec<U>> {
    let mut derived = Vec::with_capacity(rows.len());
    call.visit(rows, |_, row| {
        derived.push(function(row));
        Ok(())
    })?;
    Ok(derived)
}

pub struct Filter<T, F>(pub F, pub PhantomData<fn(T)>);

impl<T: Row, F: FnMut(&T) -> bool + Send> Step for Filter<T, F> {
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        // Without a branch, which would be as hard to predict as the rows.
        let (mut kept, mut count) = (vec![0; rows.len()], 0);
        call.visit(&rows, |at, row| {
            kept[count] = at as u32;
            count += usize::from(self.0(row));
            Ok(())
        })?;
        kept.truncate(count);
        call.emit(rows.select(kept)?);
        Ok(())
    }
}

pub struct KeyBy<T, F>(pub F, pub PhantomData<fn(T)>);

impl<T: Row, K: Row, F: FnMut(&T) -> K + Send> Step for KeyBy<T, F> {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        rows.keys = Some(Column::of_values(derive(&rows, call, &mut self.0)?));
        call.emit(rows);
        Ok(())
    }
}

pub struct AssignTime<T, F>(pub F, pub PhantomData<fn(T)>);

impl<T: Row, F: FnMut(&T) -> Timestamp + Send> Step for AssignTime<T, F> {
    fn process(&mut self, mut rows: Rows, call: &mut Call<'_>) -> Result<()> {
        rows.times = derive(&rows, call, |row| self.0(row).as_millis())?.into();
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
