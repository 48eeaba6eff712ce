//! The exclusive lock on a table, under which Iceberg's clients commit.
//!
//! The server queues requests. It drops a lock without heartbeats after 5 minutes by default, and never if it
//! runs no housekeeping. So a waiting client releases the locks that killed Thalweg processes have left.

use std::{collections::HashMap, time::Duration};

use tokio::{
    sync::oneshot,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use crate::{
    client::{Metastore, Method},
    error::{
        Error::{self, Failed, LockLost},
        Result,
    },
    value::Struct,
};

const LOCK: Method = Method::at_most_once("lock", &[Failed, Failed]);
const CHECK: Method = Method::idempotent("check_lock", &[Failed, Failed, LockLost]);
const HEARTBEAT: Method = Method::idempotent("heartbeat", &[LockLost]);
const UNLOCK: Method = Method::idempotent("unlock", &[LockLost]);
const SHOW: Method = Method::idempotent("show_locks", &[]);

// Values of `LockType`, `LockLevel` and `LockState`.
const EXCLUSIVE: i32 = 3;
const TABLE_LEVEL: i32 = 2;
const ACQUIRED: i32 = 1;
const WAITING: i32 = 2;

/// The default of Iceberg's Java client.
const WAIT_MAX: Duration = Duration::from_secs(180);
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// A lock is abandoned if this many polls at [`POLL_INTERVAL_MAX`] find no new heartbeat. Polls are counted
/// instead of seconds, because no heartbeat arrives while the server is down.
const ABANDONED_AFTER_POLLS: u32 = 10;
/// Marks Thalweg's locks. Other clients may send heartbeats minutes apart.
const AGENT_PREFIX: &str = "thalweg-";

/// An entry of `show_locks`.
struct QueuedLock {
    id: i64,
    state: i32,
    heartbeat_ms: i64,
    agent: String,
}

/// A table's lock. Dropping it releases the lock in the background.
#[derive(Debug)]
pub struct Lock {
    metastore: Metastore,
    id: i64,
    /// Ends `heartbeats` when it is dropped.
    held: oneshot::Sender<()>,
    heartbeats: JoinHandle<()>,
}

impl Metastore {
    /// Waits for the exclusive lock on a table, which need not exist.
    pub async fn lock_table(&self, database: &str, name: &str) -> Result<Lock> {
        let (id, mut state) = self.request_lock(database, name).await?;
        let (held, released) = oneshot::channel();
        let heartbeats = tokio::spawn(keep_until(self.clone(), id, released));
        let lock = Lock { metastore: self.clone(), id, held, heartbeats };
        let (deadline, mut interval) = (Instant::now() + WAIT_MAX, POLL_INTERVAL_MIN);
        let mut polls_by_heartbeat = HashMap::new();
        while state == WAITING && Instant::now() < deadline {
            sleep(interval).await;
            if interval == POLL_INTERVAL_MAX {
                self.release_abandoned(database, name, &mut polls_by_heartbeat).await?;
            }
            interval = (interval * 3 / 2).min(POLL_INTERVAL_MAX);
            state = self.call::<Struct>(&CHECK, request(id)).await?.take(2);
        }
        if state == ACQUIRED {
            return Ok(lock);
        }
        lock.release().await;
        Err(Error::LockTimeout { table: format!("{database}.{name}"), seconds: WAIT_MAX.as_secs() })
    }

    /// Returns the lock's id and state. After a failure, the request may be in the queue, where it would
    /// block the table. Its `agentInfo` identifies it there.
    async fn request_lock(&self, database: &str, name: &str) -> Result<(i64, i32)> {
        let agent = format!("{AGENT_PREFIX}{:032x}", rand::random::<u128>());
        let component =
            Struct::new().with(1, &EXCLUSIVE).with(2, &TABLE_LEVEL).with(3, database).with(4, name);
        let host = dns_lookup::get_hostname().unwrap_or_default();
        let wanted = Struct::new()
            .with(1, [component].as_slice())
            .with(3, &self.user())
            .with(4, &host)
            .with(5, &agent);
        let failure = match self.call::<Struct>(&LOCK, Struct::new().with(1, &wanted)).await {
            Ok(mut response) => return Ok((response.take(1), response.take(2))),
            Err(failure @ (Error::OutcomeUnknown { .. } | Failed(_))) => failure,
            Err(error) => return Err(error),
        };
        let own = self.queued_locks(database, name).await?.into_iter().find(|lock| lock.agent == agent);
        own.map(|lock| (lock.id, lock.state)).ok_or(failure)
    }

    /// A holder that was only slow learns of the loss from [`Lock::check`], before it changes the table.
    async fn release_abandoned(
        &self,
        database: &str,
        name: &str,
        polls_by_heartbeat: &mut HashMap<(i64, i64), u32>,
    ) -> Result<()> {
        for QueuedLock { id, heartbeat_ms, agent, .. } in self.queued_locks(database, name).await? {
            let polls = polls_by_heartbeat.entry((id, heartbeat_ms)).or_default();
            *polls += 1;
            if *polls > ABANDONED_AFTER_POLLS && agent.starts_with(AGENT_PREFIX) {
                tracing::warn!(lock = id, database, table = name, "releasing a lock that has no heartbeats");
                self.unlock(id).await?;
            }
        }
        Ok(())
    }

    async fn queued_locks(&self, database: &str, name: &str) -> Result<Vec<QueuedLock>> {
        let table = Struct::new().with(1, database).with(2, name);
        let locks: Vec<Struct> = self.call::<Struct>(&SHOW, Struct::new().with(1, &table)).await?.take(1);
        let decode = |mut lock: Struct| QueuedLock {
            id: lock.take(1),
            state: lock.take(5),
            heartbeat_ms: lock.take(8),
            agent: lock.take(13),
        };
        Ok(locks.into_iter().map(decode).collect())
    }

    async fn unlock(&self, id: i64) -> Result<()> {
        match self.call(&UNLOCK, request(id)).await {
            Err(LockLost(_)) => Ok(()),
            unlocked => unlocked,
        }
    }
}

impl Lock {
    /// Sends a heartbeat now. Fails with [`Error::LockLost`] if the server has dropped the lock.
    pub async fn check(&self) -> Result<()> {
        self.metastore.call(&HEARTBEAT, request(self.id)).await
    }

    /// Releases the lock. A failure is only logged, because the lock then expires.
    pub async fn release(self) {
        drop(self.held);
        let _ = self.heartbeats.await;
    }
}

async fn keep_until(metastore: Metastore, id: i64, mut released: oneshot::Receiver<()>) {
    while timeout(HEARTBEAT_INTERVAL, &mut released).await.is_err() {
        if let Err(error) = metastore.call::<()>(&HEARTBEAT, request(id)).await {
            tracing::warn!(lock = id, %error, "cannot send the heartbeat of a lock in the metastore");
        }
    }
    if let Err(error) = metastore.unlock(id).await {
        tracing::warn!(lock = id, %error, "a lock stays in the metastore until it expires");
    }
}

fn request(id: i64) -> Struct {
    Struct::new().with(1, &Struct::new().with(1, &id))
}
