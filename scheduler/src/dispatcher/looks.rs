//! Runs the poller's looks in the background, and sends each answer to the driver.

use std::time::Duration;

use tokio::sync::mpsc;

use super::input::Input;
use crate::{
    clock::Timestamp,
    schedules::{Look, ProbeResult},
    sensor::OptionalSensor,
};

/// When a look is given up. Connectors give up sooner by themselves. This is long because a call to a disk
/// that hangs keeps its thread even then, and the next look takes another.
const LOOK_TIMEOUT: Duration = Duration::from_secs(600);

/// Always answers, since a look takes up a place at its store until then.
pub(super) fn spawn(look: Look, now: Timestamp, sensing: OptionalSensor, inbox: mpsc::WeakSender<Input>) {
    let id = look.id;
    let looking =
        tokio::spawn(async move { tokio::time::timeout(LOOK_TIMEOUT, sensing.look(&look, now)).await });
    tokio::spawn(async move {
        let seen = match looking.await {
            Ok(Ok(seen)) => seen,
            Ok(Err(_)) => {
                ProbeResult::Failed(format!("the store has not answered for {} s", LOOK_TIMEOUT.as_secs()))
            }
            Err(error) => ProbeResult::Failed(format!("the look has failed: {error}")),
        };
        if let Some(inbox) = inbox.upgrade() {
            drop(inbox.send(Input::Looked(id, seen)).await);
        }
    });
}
