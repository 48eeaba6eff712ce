//! A function within this process. It has a thread of its own, so that a task can give up a call that hangs.
//!
//! Such a thread cannot be stopped, and runs until the process ends. That process runs only this program.

use std::{
    io,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

use arrow::array::{ArrayRef, BinaryArray, BooleanArray, RecordBatch};
use thalweg_subprocess::{Fault, Progress, is_cancelled};

use crate::runtime::{Error, Instance};

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// As much as a child process has.
const STACK_BYTES: usize = 8 << 20;

type Work = Box<dyn FnOnce(&mut dyn Instance) + Send>;

pub struct OnThread {
    calls: mpsc::Sender<Work>,
    progress: Arc<Progress>,
    /// Zero means no limit.
    timeout: Duration,
}

impl OnThread {
    pub fn start(
        mut instance: Box<dyn Instance>,
        progress: Arc<Progress>,
        timeout: Duration,
    ) -> io::Result<Self> {
        let (calls, received) = mpsc::channel::<Work>();
        let builder = thread::Builder::new().name("thalweg-function".to_owned()).stack_size(STACK_BYTES);
        builder.spawn(move || received.into_iter().for_each(|work| work(instance.as_mut())))?;
        Ok(Self { calls, progress, timeout })
    }

    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut dyn Instance) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (reply, result) = mpsc::channel();
        self.progress.set(Progress::NONE);
        let _ = self.calls.send(Box::new(move |instance| drop(reply.send(work(instance)))));
        let (mut progress, mut moved) = (None, Instant::now());
        loop {
            match result.recv_timeout(CHECK_INTERVAL) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Error::thrown("its thread has ended", None));
                }
                Err(RecvTimeoutError::Timeout) if is_cancelled() => {
                    return Err(thalweg_subprocess::Error { fault: Fault::Cancelled, progress: None }.into());
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
            if progress != self.progress.get() {
                (progress, moved) = (self.progress.get(), Instant::now());
            } else if !self.timeout.is_zero() && moved.elapsed() > self.timeout {
                // A restart would leave another thread behind.
                return Err(Error {
                    row: progress.map(|row| row as usize),
                    ..Error::invalid(Fault::TimedOut(self.timeout))
                });
            }
        }
    }
}

impl Instance for OnThread {
    fn call(&mut self, arguments: &RecordBatch) -> Result<ArrayRef, Error> {
        let arguments = arguments.clone();
        self.run(move |instance| instance.call(&arguments))
    }

    fn accumulate(
        &mut self,
        accumulators: &BinaryArray,
        groups: &[u32],
        arguments: &RecordBatch,
        retractions: Option<&BooleanArray>,
    ) -> Result<BinaryArray, Error> {
        let (accumulators, groups) = (accumulators.clone(), groups.to_vec());
        let (arguments, retractions) = (arguments.clone(), retractions.cloned());
        self.run(move |instance| {
            instance.accumulate(&accumulators, &groups, &arguments, retractions.as_ref())
        })
    }

    fn merge(
        &mut self,
        accumulators: &BinaryArray,
        groups: &[u32],
        others: &BinaryArray,
    ) -> Result<BinaryArray, Error> {
        let (accumulators, groups, others) = (accumulators.clone(), groups.to_vec(), others.clone());
        self.run(move |instance| instance.merge(&accumulators, &groups, &others))
    }

    fn values(&mut self, accumulators: &BinaryArray) -> Result<ArrayRef, Error> {
        let accumulators = accumulators.clone();
        self.run(move |instance| instance.values(&accumulators))
    }
}
