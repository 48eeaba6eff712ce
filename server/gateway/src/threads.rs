//! The threads that plan statements and encode rows. The JobManager's own threads must stay free to answer
//! heartbeats.

use std::{sync::LazyLock, thread};

use tokio::{
    runtime::{Builder, Runtime},
    task::JoinHandle,
};
use tokio_util::task::AbortOnDropHandle;

use crate::error::{Result, internal};

/// On a small machine, a few statements that take long to plan must not hold up all sessions.
const THREADS_MIN: usize = 4;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let threads = thread::available_parallelism().map_or(THREADS_MIN, |cores| cores.get().max(THREADS_MIN));
    let runtime =
        Builder::new_multi_thread().worker_threads(threads).thread_name("gateway").enable_all().build();
    runtime.expect("the system has room for a few threads")
});

pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    RUNTIME.spawn(work)
}

/// Runs `work` to its end, even if the caller leaves. A panic becomes an error.
pub async fn run<T: Send + 'static>(work: impl Future<Output = Result<T>> + Send + 'static) -> Result<T> {
    spawn(work).await.map_err(internal)?
}

/// Like [`run`], but stops `work` if the caller leaves.
pub async fn run_while_awaited<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    AbortOnDropHandle::new(spawn(work)).await.map_err(internal)?
}
