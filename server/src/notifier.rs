//! Delivers the notices of scheduled runs: calls webhooks, sends e-mail and runs commands.
//!
//! The options `security.alerts.*` list what may be reached. Each channel looks its target up in its list to
//! get what it needs for sending, so nothing can be sent past the list.

mod settings;
mod limiter;
mod webhook;
mod mail;
mod program;

use std::fmt;

use anyhow::Result;
use async_trait::async_trait;
use thalweg_graph::Options;
use thalweg_scheduler::{
    Notifier,
    schedules::{Message, Target, Undelivered},
};

use self::{mail::Mail, program::Programs, webhook::Webhooks};

/// The notifier of a JobManager. It reaches only what the operator has listed.
pub struct AllowlistNotifier {
    webhooks: Webhooks,
    mail: Mail,
    programs: Programs,
}

impl AllowlistNotifier {
    /// Reads the options and the files that they name. A mistake fails here rather than at the first notice.
    pub fn new(options: &Options) -> Result<Self> {
        let (webhooks, mail, programs) =
            (Webhooks::new(options)?, Mail::new(options)?, Programs::new(options)?);
        Ok(Self { webhooks, mail, programs })
    }
}

#[async_trait]
impl Notifier for AllowlistNotifier {
    fn admit(&self, target: &Target) -> Result<(), String> {
        match target {
            Target::Webhook(url) => self.webhooks.find(url).map(drop),
            Target::Mail(address) => self.mail.find(address).map(drop),
            Target::Command(name) => self.programs.find(name).map(drop),
        }
    }

    async fn deliver(&self, target: &Target, message: &Message) -> Result<(), Undelivered> {
        // A target that is not listed is tried again, because the lists of a quorum's members change in turn.
        let unlisted = Undelivered::for_now;
        match target {
            Target::Webhook(url) => self.webhooks.find(url).map_err(unlisted)?.call(url, message).await,
            Target::Mail(address) => self.mail.find(address).map_err(unlisted)?.send(address, message).await,
            Target::Command(name) => self.programs.find(name).map_err(unlisted)?.run(message).await,
        }
    }
}

/// Keeps the secrets out of debug output.
impl fmt::Debug for AllowlistNotifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AllowlistNotifier")
    }
}

#[cfg(test)]
mod tests;
