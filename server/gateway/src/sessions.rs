//! The open sessions of a JobManager. They are in its memory only, so another leader does not have them.

use std::{collections::HashMap, sync::Arc};

use axum::http::StatusCode;
use parking_lot::Mutex;
use thalweg_graph::{Options, options};
use thalweg_scheduler::access::Identity;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::{
    cluster::Cluster,
    error::{Error, Result, too_many},
    session::{InUse, Session},
};

pub struct Sessions {
    cluster: Arc<Cluster>,
    /// The first half of every handle that this process gives out. It tells a closed session from a lost one.
    process: u64,
    open: Mutex<HashMap<Uuid, Arc<Session>>>,
    stopped: CancellationToken,
}

impl Sessions {
    pub fn new(cluster: Cluster) -> Self {
        let (process, stopped) = (Uuid::new_v4().as_u64_pair().0, CancellationToken::new());
        Self { cluster: Arc::new(cluster), process, open: Mutex::default(), stopped }
    }

    pub fn open(&self, owner: Identity, options: Options) -> Result<InUse> {
        let mut open = self.open.lock();
        open.retain(|_, session| !session.closed.is_cancelled());
        let max = self.cluster.limits.sessions_max;
        if open.len() >= max {
            let advice = "close one, or wait until an idle one is closed";
            return Err(too_many(
                "too-many-sessions",
                max,
                "open sessions",
                &options::GATEWAY_SESSIONS_MAX,
                advice,
            ));
        }
        let handle = Uuid::from_u64_pair(self.process, Uuid::new_v4().as_u64_pair().1);
        let session =
            Session::open(self.cluster.clone(), handle, owner, options, self.stopped.child_token())?;
        open.insert(handle, session.clone());
        Ok(InUse::new(session))
    }

    /// Returns a session to the caller who has opened it.
    pub fn get(&self, handle: Uuid, caller: &Identity) -> Result<InUse> {
        let found = self.open.lock().get(&handle).filter(|session| !session.closed.is_cancelled()).cloned();
        match found {
            Some(session) if session.owner == *caller => Ok(InUse::new(session)),
            Some(_) => {
                let text = format!("session `{handle}` belongs to another caller than {caller}");
                Err(Error::new(StatusCode::FORBIDDEN, "other-session", text))
            }
            None if handle.as_u64_pair().0 == self.process => {
                let option = options::GATEWAY_IDLE_TIMEOUT.name;
                let text = format!(
                    "session `{handle}` was closed, or idle for longer than `{option}`: open a new one"
                );
                Err(Error::new(StatusCode::NOT_FOUND, "session-closed", text))
            }
            None => {
                let text = format!(
                    "session `{handle}` was lost, because the leading JobManager has changed or restarted: open a \
                     new one. Jobs that write go on, and lasting catalogs are intact"
                );
                Err(Error::new(StatusCode::GONE, "session-lost", text))
            }
        }
    }
}

impl Drop for Sessions {
    fn drop(&mut self) {
        self.stopped.cancel();
    }
}
