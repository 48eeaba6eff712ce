//! Ends the process when user code within it does not return.
//!
//! A thread cannot be stopped, and this one would block its task for ever. Such a process runs only this program,
//! so nothing else is lost with it. Flink ends a TaskManager for the same reason.

use std::{
    sync::{Arc, Once, Weak},
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use thalweg_plan::program::OperatorDefinition;
use thalweg_subprocess::{Fault, Progress};

use super::{failure, user_operator::Input};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

static WATCHED: Mutex<Vec<Weak<Watch>>> = Mutex::new(Vec::new());

/// One operator under the watchdog.
pub struct Watch {
    definition: OperatorDefinition,
    progress: Arc<Progress>,
    timeout: Duration,
    call: Mutex<Option<Call>>,
}

struct Call {
    input: Input,
    progress: Option<u64>,
    moved: Instant,
}

impl Watch {
    /// Watches an operator until the result is dropped.
    pub fn start(definition: OperatorDefinition, progress: Arc<Progress>, timeout: Duration) -> Arc<Self> {
        static STARTED: Once = Once::new();
        STARTED
            .call_once(|| drop(thread::Builder::new().name("thalweg-watchdog".to_owned()).spawn(check_all)));
        let watch = Arc::new(Self { definition, progress, timeout, call: Mutex::new(None) });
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
        if std::mem::replace(&mut call.progress, progress) != progress || progress.is_none() {
            call.moved = Instant::now();
        }
        if call.moved.elapsed() > self.timeout {
            let why = Fault::TimedOut(self.timeout).to_string();
            let message = failure::describe(&self.definition, progress, Some(&call.input), &why);
            // Not `eprintln!`, which a test would capture and never show.
            let line = format!("error: {}\n", thalweg_graph::escape::message(&message));
            let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
            std::process::exit(1);
        }
    }
}

fn check_all() {
    loop {
        thread::park_timeout(CHECK_INTERVAL);
        WATCHED.lock().retain(|watch| watch.upgrade().inspect(|watch| watch.check()).is_some());
    }
}
