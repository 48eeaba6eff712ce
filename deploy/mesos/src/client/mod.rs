//! Talks to the leading Mesos master: finds it, subscribes to its events, and sends it calls.
//!
//! Nothing here retries. Each error says by its [`Recovery`] what the caller should do next.

mod error;
mod refusal;
mod backoff;
mod address;
mod tls;
mod connection;
mod zookeeper;
mod leader;
mod subscription;
mod operator;
#[cfg(test)]
mod tests;

pub use self::{
    backoff::backoff,
    error::{Error, Recovery},
    leader::{Client, Credential, Settings},
    subscription::{Calls, Events, Subscription},
};
