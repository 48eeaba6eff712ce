//! Lets another thread work ahead on a stream, so that the stages of reading one file overlap.

use futures::{
    FutureExt as _, StreamExt as _,
    stream::{self, BoxStream},
};
use thalweg_connector_core::error::{Error, Result};
use tokio::{runtime::Handle, task::JoinHandle};

/// The items of one turn. At most two turns are in memory.
const TURN_ITEMS_MAX: usize = 8;

type Items<T> = BoxStream<'static, Result<T>>;

/// Some items, and the rest of the stream unless it has ended.
type Chunk<T> = (Vec<Result<T>>, Option<Items<T>>);

/// Yields the same items, and computes the next ones while the caller handles those before.
///
/// A task would not do: Tokio runs a task that another has woken on the same thread, after it.
pub fn ahead<T: Send + 'static>(items: Items<T>) -> Items<T> {
    let Ok(runtime) = Handle::try_current() else { return items };
    let first = start_turn(&runtime, items);
    let turns = stream::unfold(Some(first), move |turn| {
        let runtime = runtime.clone();
        async move {
            let (items, rest) = finish_turn(turn?).await;
            Some((stream::iter(items), rest.map(|rest| start_turn(&runtime, rest))))
        }
    });
    turns.flatten().boxed()
}

/// Takes the items that are ready. The thread never waits for input, because the reads need the same pool.
fn start_turn<T: Send + 'static>(runtime: &Handle, mut rest: Items<T>) -> JoinHandle<Chunk<T>> {
    let span = tracing::Span::current();
    runtime.spawn_blocking(move || {
        let (_entered, mut items) = (span.enter(), Vec::new());
        while items.len() < TURN_ITEMS_MAX {
            match rest.next().now_or_never() {
                Some(Some(item)) => items.push(item),
                Some(None) => return (items, None),
                None => break,
            }
        }
        (items, Some(rest))
    })
}

async fn finish_turn<T>(turn: JoinHandle<Chunk<T>>) -> Chunk<T> {
    match turn.await {
        Ok((items, Some(mut rest))) if items.is_empty() => match rest.next().await {
            Some(item) => (vec![item], Some(rest)),
            None => (items, None),
        },
        Ok(turn) => turn,
        Err(error) => (vec![Err(Error::Internal(format!("reading ahead failed: {error}")))], None),
    }
}

#[cfg(test)]
mod tests {
    use futures::{TryStreamExt as _, channel::mpsc};

    use super::*;

    #[tokio::test]
    async fn items_keep_their_order_when_the_source_has_to_wait() {
        let slow = stream::iter(0..100).then(|number| async move {
            if number % 7 < 2 {
                tokio::task::yield_now().await;
            }
            Ok(number)
        });
        let numbers: Vec<i32> = ahead(ahead(slow.boxed())).try_collect().await.unwrap();
        assert_eq!(numbers, Vec::from_iter(0..100));
    }

    #[tokio::test]
    async fn the_next_turn_is_computed_unasked() {
        let (sender, computed) = mpsc::unbounded();
        let source = stream::iter(0..).inspect(move |number| _ = sender.unbounded_send(*number));
        let mut numbers = ahead(source.map(Ok).boxed());
        assert_eq!(numbers.try_next().await.unwrap(), Some(0));
        assert_eq!(computed.skip(TURN_ITEMS_MAX).next().await, Some(TURN_ITEMS_MAX));
    }

    #[tokio::test]
    async fn a_panic_is_not_taken_for_the_end() {
        let source =
            stream::iter(0..20).map(|number| if number < 10 { Ok(number) } else { panic!("broken") });
        assert!(ahead(source.boxed()).try_collect::<Vec<_>>().await.is_err());
    }
}
