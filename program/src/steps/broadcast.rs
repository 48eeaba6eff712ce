//! Broadcast state: one value, which every subtask builds from all rows of a stream.

use std::marker::PhantomData;

use anyhow::Result;
use arrow::buffer::Buffer;
use bytes::Bytes;
use thalweg_row::Row;
use thalweg_subprocess::rows;
use thalweg_worker::state::{Restored, Snapshot};

use super::row_by_row::each_row;
use crate::{
    context::Context,
    rows::{Rows, from_batch, to_batch},
    step::{Call, Step, final_error},
};

/// A checkpoint's metadata has each subtask's copy.
const STORED_BYTES_MAX: usize = 4 << 20;

type Update<B> = Box<dyn FnMut(&mut B, Rows, &mut Call<'_>) -> Result<()> + Send>;

/// One subtask's copy of the state.
pub struct BroadcastState<B> {
    pub value: B,
    /// `None` if the step has no broadcast input.
    update: Option<Update<B>>,
}

impl<B: Row + Default> BroadcastState<B> {
    pub fn none() -> Self {
        Self { value: B::default(), update: None }
    }

    pub fn new<T: Row>(mut update: impl FnMut(&mut B, T) + Send + 'static) -> Self {
        let update = move |value: &mut B, rows: Rows, call: &mut Call<'_>| {
            each_row::<T, ()>(rows, call, |row, _| {
                update(value, row);
                Ok(())
            })
        };
        Self { value: B::default(), update: Some(Box::new(update)) }
    }

    pub fn update(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        self.update.as_mut().map_or(Ok(()), |update| update(&mut self.value, rows, call))
    }

    pub fn snapshot(&self) -> Result<Option<Bytes>> {
        if self.update.is_none() {
            return Ok(None);
        }
        let stored = rows::encode(&to_batch([&self.value])?)?;
        if stored.len() > STORED_BYTES_MAX {
            return Err(final_error(format!(
                "the broadcast state has {} bytes, and a checkpoint takes at most {STORED_BYTES_MAX}: key both \
                 streams and `connect` them instead",
                stored.len()
            )));
        }
        Ok(Some(stored.into()))
    }

    /// All subtasks have had the same rows at a barrier, so any copy will do.
    pub fn restore(&mut self, values: &[Bytes]) -> Result<()> {
        if let Some(stored) = values.iter().find(|stored| !stored.is_empty() && self.update.is_some()) {
            self.value =
                from_batch(&rows::decode(Buffer::from_slice_ref(stored))?)?.pop().unwrap_or_default();
        }
        Ok(())
    }
}

/// Calls a function for each row, which can read the broadcast state.
pub struct WithBroadcast<T, U, B, F>(pub F, pub BroadcastState<B>, pub PhantomData<fn(T) -> U>);

impl<T: Row, U: Row, B: Row + Default, F> Step for WithBroadcast<T, U, B, F>
where
    F: FnMut(T, &B, &mut Context<U>) -> Result<()> + Send,
{
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        each_row(rows, call, |row, context| self.0(row, &self.1.value, context))
    }

    fn broadcast(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        self.1.update(rows, call)
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        Ok(Snapshot { value: self.1.snapshot()?, ..Snapshot::default() })
    }

    fn restore(&mut self, restored: Restored, _now_ms: i64) -> Result<()> {
        self.1.restore(&restored.values)
    }
}
