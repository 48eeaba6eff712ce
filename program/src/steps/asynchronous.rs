//! Calls an asynchronous function for many rows at once.
//!
//! All calls for a batch end before the next batch starts. So rows keep their order, no watermark passes a row,
//! and a checkpoint has nothing to store.

use std::{future::poll_fn, io, marker::PhantomData, pin::pin, sync::LazyLock, time::Duration};

use anyhow::{Result, anyhow};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use thalweg_row::Row;
use tokio::{
    runtime::{Builder, Runtime},
    time::{sleep, timeout},
};

use crate::{
    rows::{Column, Rows},
    step::{Call, Step},
};

/// Drives the sockets and timers of the calls, and the tasks that they spawn, also between batches.
static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(1).thread_name("thalweg-async").enable_all().build()
});

/// The limits of [`async_map`](crate::Stream::async_map).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AsyncOptions {
    capacity: usize,
    timeout: Duration,
    retries: u32,
    retry_delay: Duration,
}

impl AsyncOptions {
    /// Lets each subtask have `capacity` calls open, each for at most `timeout`.
    pub fn new(capacity: usize, timeout: Duration) -> Self {
        Self { capacity: capacity.max(1), timeout, retries: 0, retry_delay: Duration::ZERO }
    }

    /// Repeats a call that has failed or timed out up to `retries` times, each after `delay`.
    pub fn with_retries(self, retries: u32, delay: Duration) -> Self {
        Self { retries, retry_delay: delay, ..self }
    }

    async fn attempt<U, Fut: Future<Output = Result<U>>>(self, start: impl Fn() -> Fut) -> Result<U> {
        let mut retries = 0;
        loop {
            let error = match timeout(self.timeout, start()).await {
                Ok(Ok(row)) => return Ok(row),
                Ok(Err(error)) => error,
                Err(_) => anyhow!("the call did not end within {} ms", self.timeout.as_millis()),
            };
            if retries == self.retries {
                return Err(if retries == 0 {
                    error
                } else {
                    error.context(format!("gave up after {} tries", retries + 1))
                });
            }
            retries += 1;
            sleep(self.retry_delay).await;
        }
    }
}

pub struct AsyncMap<T, F>(pub F, pub AsyncOptions, pub PhantomData<fn(T)>);

impl<T, U, F, Fut> Step for AsyncMap<T, F>
where
    T: Row + Clone,
    U: Row,
    F: FnMut(T) -> Fut + Send,
    Fut: Future<Output = Result<U>>,
{
    fn process(&mut self, rows: Rows, call: &mut Call<'_>) -> Result<()> {
        let runtime = RUNTIME.as_ref().map_err(|error| anyhow!("cannot start a thread: {error}"))?;
        let (function, options, origins, shared) = (&Mutex::new(&mut self.0), self.1, &rows.origins, &*call);
        let calls =
            call.take::<T>(rows.values, origins)?.into_iter().enumerate().map(|(at, row)| async move {
                let mut attempt = pin!(options.attempt(|| function.lock()(row.clone())));
                let result = poll_fn(|waker| {
                    shared.enter(origins.of(at));
                    attempt.as_mut().poll(waker)
                });
                anyhow::Ok((at, result.await?))
            });
        let _entered = runtime.enter();
        let results = stream::iter(calls).buffer_unordered(options.capacity).try_collect();
        let mut results: Vec<(usize, U)> = futures::executor::block_on(results)?;
        results.sort_unstable_by_key(|(at, _)| *at);
        call.emit(Rows {
            values: Column::of_values(results.into_iter().map(|(_, row)| row).collect()),
            keys: None,
            ..rows
        });
        Ok(())
    }
}
