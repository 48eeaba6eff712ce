//! The step that gives rows to the user's own sink.

use std::marker::PhantomData;

use anyhow::Result;
use thalweg_row::Row;

use super::row_by_row::each_row;
use crate::{
    rows::Rows,
    step::{Call, Step},
    traits::Sink,
};

pub struct SinkStep<T, S>(pub S, pub PhantomData<fn(T)>);

impl<T: Row, S: Sink<T>> Step for SinkStep<T, S> {
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        each_row::<T, ()>(rows, call, |row, _| self.0.write(row))
    }

    fn flush(&mut self, _call: &mut Call<'_>) -> Result<()> {
        self.0.flush()
    }
}
