//! Renews the ticket in a ticket cache with `kinit -R`, as Kafka's Java client does.
//!
//! A login from a keytab needs no renewal: the Kerberos library logs in again when it has to.

use std::{collections::BTreeMap, process::Stdio, time::Duration};

use parking_lot::Mutex;
use thalweg_hadoop::kerberos::Login;
use tokio::{
    process::Command,
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::kerberos::{Settings, Tickets};

const PAUSE_MIN: Duration = Duration::from_secs(1);
const KINIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The task of each ticket cache; `None` is the default cache. A task outlives the client that started it,
/// because a JobManager has a client only while it commits.
static RENEWALS: Mutex<BTreeMap<Option<String>, JoinHandle<()>>> = Mutex::new(BTreeMap::new());

/// Keeps the ticket renewed from now on, if it is in a ticket cache.
pub fn start(settings: &Settings) {
    let login = settings.login();
    let cache = match &settings.tickets {
        Tickets::Cache(name) => Some(name.clone()),
        _ if login == Login::ticket_cache() => None,
        _ => return,
    };
    let mut renewals = RENEWALS.lock();
    renewals.retain(|_, task| !task.is_finished());
    renewals.entry(cache.clone()).or_insert_with(|| tokio::spawn(renew_until_expired(login, cache)));
}

async fn renew_until_expired(login: Login, cache: Option<String>) {
    while let Ok(time_left) = login.time_left().await {
        sleep((time_left / 2).max(PAUSE_MIN)).await;
        if let Err(reason) = renew(cache.as_deref()).await {
            tracing::warn!(
                "cannot renew the Kerberos ticket for Kafka ({reason}); run `kinit` within {} s, or use a \
                 keytab",
                time_left.as_secs() / 2
            );
        }
    }
}

async fn renew(cache: Option<&str>) -> Result<(), String> {
    let mut kinit = Command::new("kinit");
    kinit.arg("-R").envs(cache.map(|name| ("KRB5CCNAME", name))).stdin(Stdio::null()).kill_on_drop(true);
    match timeout(KINIT_TIMEOUT, kinit.output()).await {
        Ok(Ok(output)) if output.status.success() => Ok(()),
        Ok(Ok(output)) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Ok(Err(error)) => Err(format!("cannot run `kinit`: {error}")),
        Err(_) => Err("`kinit -R` does not end".to_owned()),
    }
}
