//! The control plane's interface to the webhooks, mail servers and commands that hear about scheduled runs.
//! The leader decides what to send and when. The courier holds the operator's lists, and does the I/O.

use std::fmt::Debug;

use async_trait::async_trait;

use crate::schedules::{Message, Notify, Target, Undelivered};

/// Delivers messages to the targets that the operator allows.
#[async_trait]
pub trait Courier: Debug + Send + Sync {
    /// Fails unless the operator allows the target. The error names the option to change. Does no I/O.
    fn admit(&self, target: &Target) -> Result<(), String>;

    /// Makes one attempt, if the target is allowed. It must end in bounded time, and must limit its own
    /// concurrency. The future is dropped if this JobManager stops leading.
    async fn deliver(&self, target: &Target, message: &Message) -> Result<(), Undelivered>;
}

/// The courier of a JobManager that was given none, such as an embedded one. It allows no target.
#[derive(Debug)]
pub(crate) struct NoCourier;

#[async_trait]
impl Courier for NoCourier {
    fn admit(&self, _: &Target) -> Result<(), String> {
        Err("this JobManager sends no notices".to_owned())
    }

    async fn deliver(&self, target: &Target, _: &Message) -> Result<(), Undelivered> {
        self.admit(target).map_err(Undelivered::for_now)
    }
}

/// Fails unless every target of a schedule is well-formed and allowed.
pub(crate) fn admit(courier: &dyn Courier, notify: &[Notify]) -> Result<(), String> {
    for Notify { to, .. } in notify {
        let target = Target::parse(to).map_err(|error| error.to_string())?;
        courier.admit(&target).map_err(|why| format!("cannot notify `{target}`: {why}"))?;
    }
    Ok(())
}
