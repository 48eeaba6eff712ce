//! The operator that reads the user's own source, and the source of a collection.

use std::{marker::PhantomData, sync::Arc};

use anyhow::{Context as _, Result, bail};
use arrow::{
    array::{ArrayRef, RecordBatch},
    buffer::Buffer,
};
use thalweg_row::{Row, from_array, to_array};
use thalweg_subprocess::{Progress, rows};
use thalweg_worker::{
    operator::Element,
    program::{Input, Output, Position, SplitRead, SplitStatus, UserOperator},
    state::{Restored, Snapshot},
};

use crate::{
    rows::{from_batch, to_batch},
    step::engine_error,
    traits::Source,
};

/// Answers each [`SplitRead`] with rows and the next one.
pub struct SourceOperator<S>(pub S, pub Arc<Progress>);

impl<S: Source> SourceOperator<S> {
    fn read(&mut self, input: Input) -> Result<Output> {
        let Input::Rows(request) = input else { bail!("a source takes only reads") };
        let mut read = SplitRead::decode(&request)?;
        let mut position = match read.position.is_empty() {
            true => S::Position::default(),
            false => {
                let stored = from_batch(&rows::decode(Buffer::from_slice_ref(&read.position))?);
                stored.context("the stored position cannot be read")?.pop().unwrap_or_default()
            }
        };
        let mut found = Vec::new();
        self.1.set(Position { step: 0, row: Position::NO_ROW }.pack());
        let status = self.0.read(&read.split, &mut position, read.batch_rows, &mut found);
        read.status = status.with_context(|| format!("cannot read split `{}`", read.split))?;
        read.position = rows::encode(&to_batch([&position])?)?.into();
        let found = RecordBatch::try_from_iter([("rows", to_array(&found)?)])?;
        Ok(Output {
            elements: vec![Element::Rows(found), Element::Rows(read.encode()?)],
            ..Output::default()
        })
    }
}

impl<S: Source> UserOperator for SourceOperator<S> {
    fn call(&mut self, input: Input) -> datafusion::error::Result<Output> {
        self.read(input).map_err(engine_error)
    }

    fn snapshot(&mut self) -> datafusion::error::Result<Snapshot> {
        Ok(Snapshot::default())
    }

    fn restore(&mut self, _restored: Restored) -> datafusion::error::Result<Output> {
        Ok(Output::default())
    }
}

/// Rows that every process of the program has.
pub struct Collection<T>(pub ArrayRef, pub PhantomData<fn() -> T>);

impl<T> Clone for Collection<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0), PhantomData)
    }
}

impl<T: Row> Source for Collection<T> {
    type Row = T;
    type Position = usize;

    fn is_bounded(&self) -> bool {
        true
    }

    fn read(
        &mut self,
        _: &str,
        position: &mut usize,
        limit: usize,
        rows: &mut Vec<T>,
    ) -> Result<SplitStatus> {
        let start = self.0.len().min(*position);
        *position = self.0.len().min(start + limit);
        *rows = from_array(self.0.slice(start, *position - start))?;
        Ok(if *position < self.0.len() { SplitStatus::More } else { SplitStatus::Finished })
    }
}
