//! Charges the CPU time of threads to the operators that `EXPLAIN ANALYZE` measures.
//!
//! A thread charges one counter at a time. An operator that polls its input therefore pays nothing for the
//! input's work. A task that an operator spawns goes on charging that operator.

use std::{
    any::Any,
    cell::RefCell,
    future::poll_fn,
    pin::pin,
    sync::{Arc, Once},
};

use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use futures::{FutureExt as _, future::BoxFuture};
use tracing::{Instrument as _, Span};

use crate::counters::Counter;

thread_local! {
    /// The counter of nanoseconds that this thread charges, and the thread's CPU time when it began to.
    static CHARGED: RefCell<Option<(Arc<Counter>, u64)>> = const { RefCell::new(None) };
}

/// Runs `work` and charges its CPU time to `cpu_ns`, except what it charges to other counters.
pub fn charge<T>(cpu_ns: Option<&Arc<Counter>>, work: impl FnOnce() -> T) -> T {
    let _outer = cpu_ns.map(|cpu_ns| Restore(switch_to(Some(Arc::clone(cpu_ns)))));
    work()
}

/// Like [`charge`], for each poll of a future.
pub async fn charge_polls<T>(cpu_ns: Option<Arc<Counter>>, future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|context| charge(cpu_ns.as_ref(), || future.as_mut().poll(context))).await
}

/// Returns `work` for another thread, which will charge the counter that this thread charges now.
pub fn inherit<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let cpu_ns = charged();
    let span = Span::current();
    move || span.in_scope(|| charge(cpu_ns.as_ref(), work))
}

/// Has the tasks that DataFusion spawns from now on inherit their counter, and the span that names their job.
pub fn follow_spawned_tasks() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if set_join_set_tracer(&Inheritance).is_err() {
            tracing::warn!("DataFusion already has a tracer, so `EXPLAIN ANALYZE` misses some CPU time");
        }
    });
}

struct Inheritance;

type Erased = Box<dyn Any + Send>;

impl JoinSetTracer for Inheritance {
    fn trace_future(&self, future: BoxFuture<'static, Erased>) -> BoxFuture<'static, Erased> {
        charge_polls(charged(), future).in_current_span().boxed()
    }

    fn trace_block(&self, work: Box<dyn FnOnce() -> Erased + Send>) -> Box<dyn FnOnce() -> Erased + Send> {
        Box::new(inherit(work))
    }
}

/// Switches back to a counter when dropped, so also after a panic.
struct Restore(Option<Arc<Counter>>);

impl Drop for Restore {
    fn drop(&mut self) {
        switch_to(self.0.take());
    }
}

fn charged() -> Option<Arc<Counter>> {
    CHARGED.with_borrow(|charged| charged.as_ref().map(|(cpu_ns, _)| Arc::clone(cpu_ns)))
}

/// Returns the counter that was charged until now.
fn switch_to(next: Option<Arc<Counter>>) -> Option<Arc<Counter>> {
    let now_ns = thread_cpu_ns();
    let (cpu_ns, since_ns) = CHARGED.replace(next.map(|next| (next, now_ns)))?;
    cpu_ns.add(now_ns.saturating_sub(since_ns));
    Some(cpu_ns)
}

fn thread_cpu_ns() -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: The call writes only to `time`, which outlives it.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) };
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use datafusion::common::runtime::SpawnedTask;

    use super::*;

    const MS: u64 = 1_000_000;

    fn compute(ms: u64) {
        let end_ns = thread_cpu_ns() + ms * MS;
        while thread_cpu_ns() < end_ns {
            std::hint::spin_loop();
        }
    }

    #[test]
    fn an_operator_does_not_pay_for_its_input() {
        let (operator, input) = (Arc::<Counter>::default(), Arc::<Counter>::default());
        charge(Some(&operator), || {
            compute(2);
            charge(Some(&input), || compute(50));
            compute(2);
        });
        compute(50);
        assert!((4 * MS..50 * MS).contains(&operator.get()), "{operator:?}");
        assert!((50 * MS..100 * MS).contains(&input.get()), "{input:?}");
    }

    #[tokio::test]
    async fn an_operator_pays_for_the_tasks_that_it_spawns() {
        follow_spawned_tasks();
        let operator = Arc::<Counter>::default();
        let spawning = async {
            SpawnedTask::spawn(async { compute(10) }).join().await.unwrap();
            SpawnedTask::spawn_blocking(|| compute(10)).join().await.unwrap();
        };
        charge_polls(Some(Arc::clone(&operator)), spawning).await;
        assert!(operator.get() >= 20 * MS, "{operator:?}");
    }
}
