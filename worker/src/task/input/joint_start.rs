//! Lets the two inputs of a join start together.
//!
//! While one input has no rows, the other's rows match nothing and cost little. Their window would grow at
//! once, and the first barrier would then wait for all their matches.

use std::time::Duration;

use datafusion::error::Result;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{exchange::event::Event, operator::traits::Side};

/// The other input may stay empty.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// Each producer's event stream, with the input side that it feeds.
pub type ProducerStreams = Vec<(Side, BoxStream<'static, Result<Event>>)>;

/// Makes each producer's first rows wait for the first rows of the other side.
pub fn start_together(producers: ProducerStreams) -> ProducerStreams {
    let has_rows = [CancellationToken::new(), CancellationToken::new()];
    let mut delayed = ProducerStreams::new();
    for (side, events) in producers {
        let own = usize::from(matches!(side, Side::Right));
        let events =
            stream::unfold((events, Some(has_rows.clone())), move |(mut events, mut has_rows)| async move {
                let event = events.next().await?;
                if let Some(has_rows) = has_rows.take_if(|_| matches!(event, Ok(Event::Rows(_)))) {
                    has_rows[own].cancel();
                    let _ = timeout(WAIT_MAX, has_rows[1 - own].cancelled()).await;
                }
                Some((event, (events, has_rows)))
            });
        delayed.push((side, events.boxed()));
    }
    delayed
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{array::RecordBatch, datatypes::Schema};
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn the_first_rows_wait_for_the_other_side() {
        let rows =
            || stream::iter([Ok(Event::Rows(RecordBatch::new_empty(Arc::new(Schema::empty()))))]).boxed();
        let mut producers = start_together(vec![(Side::Left, rows()), (Side::Right, rows())]);
        let is_ready = [0_usize, 1, 0].map(|index| producers[index].1.next().now_or_never().is_some());
        assert_eq!(is_ready, [false, true, true]);
    }
}
