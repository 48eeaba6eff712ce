//! Makes sure that a pipelined producer learns when a consumer wants no more of its rows.
//!
//! Dropping a stream closes the producer's queue only if the stream has taken it. A producer whose queue
//! nobody takes would stall once that is full, and with it all its other consumers.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::runtime::Handle;

/// The stream of one producer. If it is dropped before its first item, that is still awaited.
pub struct ProducerStream<T: Send + 'static> {
    items: BoxStream<'static, T>,
    /// Only an answer shows that the queue was taken.
    has_answered: bool,
}

impl<T: Send + 'static> ProducerStream<T> {
    /// Wraps a stream that has not been polled.
    pub fn new(items: BoxStream<'static, T>) -> Self {
        Self { items, has_answered: false }
    }
}

impl<T: Send + 'static> Stream for ProducerStream<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let item = ready!(self.items.poll_next_unpin(context));
        self.has_answered = true;
        Poll::Ready(item)
    }
}

impl<T: Send + 'static> Drop for ProducerStream<T> {
    fn drop(&mut self) {
        if !self.has_answered
            && let Ok(runtime) = Handle::try_current()
        {
            let mut items = std::mem::replace(&mut self.items, stream::empty().boxed());
            runtime.spawn(async move { drop(items.next().await) });
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_stream_that_is_dropped_unread_is_still_opened() {
        let (opened, was_opened) = oneshot::channel();
        drop(ProducerStream::new(stream::once(async { opened.send(()) }).boxed()));
        assert_eq!(was_opened.await, Ok(()));
    }

    #[tokio::test]
    async fn a_stream_that_has_answered_is_not_read_on() {
        let (read_on, was_read_on) = oneshot::channel();
        let second = stream::once(async { read_on.send(()) });
        let mut items = ProducerStream::new(stream::iter([Ok(())]).chain(second).boxed());
        assert_eq!(items.next().await, Some(Ok(())));
        drop(items);
        assert!(was_read_on.await.is_err());
    }
}
