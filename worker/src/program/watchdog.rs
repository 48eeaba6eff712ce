//! Ends the process when user code within it does not return, or leaks memory.
//!
//! A thread cannot be stopped, and leaked memory cannot be freed. Such a process runs only this program, so nothing
//! else is lost with it. Flink ends a TaskManager for the same reason.

use std::{
    sync::{
        Arc, Once, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use thalweg_graph::options::USER_CODE_MEMORY;
use thalweg_plan::program::OperatorDefinition;
use thalweg_subprocess::{Fault, Limits, Progress, resident_bytes};

use super::{failure, user_operator::Input};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

static WATCHED: Mutex<Vec<Weak<Watch>>> = Mutex::new(Vec::new());
/// The memory of the workers that this process has started.
static WORKER_BYTES: AtomicU64 = AtomicU64::new(0);

/// Notes memory that the process may use without user code.
pub fn note_worker_memory(bytes: u64) {
    WORKER_BYTES.fetch_add(bytes, Relaxed);
}

/// One operator under the watchdog.
pub struct Watch {
    definition: OperatorDefinition,
    progress: Arc<Progress>,
    limits: Limits,
    call: Mutex<Option<Call>>,
}

struct Call {
    input: Input,
    progress: Option<u64>,
    moved: Instant,
}

impl Watch {
    /// Watches an operator until the result is dropped.
    pub fn start(definition: OperatorDefinition, progress: Arc<Progress>, limits: Limits) -> Arc<Self> {
        static STARTED: Once = Once::new();
        STARTED
            .call_once(|| drop(thread::Builder::new().name("thalweg-watchdog".to_owned()).spawn(check_all)));
        let watch = Arc::new(Self { definition, progress, limits, call: Mutex::new(None) });
        WATCHED.lock().push(Arc::downgrade(&watch));
        watch
    }

    /// Notes the input of the call that begins, or with `None` that the call has ended.
    pub fn note(&self, input: Option<Input>) {
        *self.call.lock() = input.map(|input| Call { input, progress: None, moved: Instant::now() });
    }

    fn check(&self) {
        let Some(call) = &mut *self.call.lock() else { return };
        let progress = self.progress.get();
        if std::mem::replace(&mut call.progress, progress) != progress {
            call.moved = Instant::now();
        }
        if let Some(why) = progress.and_then(|_| self.fault(call)) {
            let message = failure::describe(&self.definition, progress, Some(&call.input), &why);
            // Not `eprintln!`, which a test would capture and never show.
            let line = format!("error: {}\n", thalweg_graph::escape::message(&message));
            let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
            std::process::exit(1);
        }
    }

    fn fault(&self, call: &Call) -> Option<String> {
        let Limits { timeout, memory_bytes } = self.limits;
        if !timeout.is_zero() && call.moved.elapsed() > timeout {
            return Some(Fault::TimedOut(timeout).to_string());
        }
        let beyond_bytes = resident_bytes(std::process::id())?.saturating_sub(WORKER_BYTES.load(Relaxed));
        (beyond_bytes > memory_bytes).then(|| {
            format!(
                "the program used more than {} MB beyond the worker's memory: look for a leak, or raise `{}`",
                memory_bytes >> 20,
                USER_CODE_MEMORY.name
            )
        })
    }
}

fn check_all() {
    loop {
        thread::park_timeout(CHECK_INTERVAL);
        WATCHED.lock().retain(|watch| watch.upgrade().inspect(|watch| watch.check()).is_some());
    }
}
