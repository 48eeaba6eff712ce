//! Listens for SIGINT (Ctrl-C) and SIGTERM, so that commands can shut down cleanly.

use std::io;

use anyhow::Result;
use futures::FutureExt as _;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Waits for SIGTERM or SIGINT.
pub struct Shutdown {
    terminate: Signal,
    interrupt: Signal,
}

impl Shutdown {
    /// Installs the signal handlers. Must be called inside a tokio runtime.
    pub fn listen() -> io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    /// Discards pending Ctrl-C presses, which were meant for a statement that has already ended.
    pub fn forget_interrupts(&mut self) {
        while self.interrupt.recv().now_or_never().flatten().is_some() {}
    }

    /// Waits for the next signal and returns its name.
    pub async fn requested(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// The error for a command that SIGINT or SIGTERM interrupted.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub struct Interrupted;

/// The error for a server that a signal has stopped, where the exit status must say so.
#[derive(Debug, thiserror::Error)]
#[error("terminated")]
pub struct Terminated;

/// Awaits `work`, or fails with [`Interrupted`] if a signal arrives first.
#[doc(hidden)]
pub async fn interruptible<T>(
    shutdown: &mut Shutdown,
    work: impl Future<Output = Result<T, impl Into<anyhow::Error>>>,
) -> Result<T> {
    tokio::select! {
        result = work => result.map_err(Into::into),
        _ = shutdown.requested() => Err(Interrupted.into()),
    }
}
