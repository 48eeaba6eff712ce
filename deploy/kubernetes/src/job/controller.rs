//! Watches the resources of one cluster, and carries out the decisions about them.
//!
//! A resource has no finalizer. Deleting a namespace ends the JobManagers first, so nobody would be left to
//! remove it. Instead, the controller cancels each job whose resource is gone.

use std::{collections::BTreeSet, convert::Infallible, time::Duration};

use futures::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::rbac::v1::PolicyRule;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, PostParams, WatchParams},
};
use serde_json::{Value, json};
use thalweg_deploy::system::Setup;
use thalweg_graph::{JobStatus, failure::chain};
use thalweg_rpc::Security;
use tokio::time::{Instant, sleep, timeout};

use super::{
    decision::{absorb, decide},
    job_manager::{JobManager, Unavailable},
    resource::{GROUP, KIND, PLURAL, Status, ThalwegJob, VERSION, job_name, owner_of},
    step::{Action, ObservedState},
};
use crate::api_server::ApiServer;

/// How often the JobManager is asked about open jobs.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a watch is trusted. One whose connection is silently lost would report nothing.
const WATCH_MAX: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often to look whether the resource has been installed or allowed.
const IDLE_DELAY: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Kubernetes(#[from] crate::Error),
    #[error(transparent)]
    JobManager(#[from] Unavailable),
}

/// Returns what the JobManagers' role needs for [`control`].
pub(crate) fn rules() -> Vec<PolicyRule> {
    let rule = |resource: String, verbs: &[&str]| PolicyRule {
        api_groups: Some(vec![GROUP.to_owned()]),
        resources: Some(vec![resource]),
        verbs: verbs.iter().map(|verb| (*verb).to_owned()).collect(),
        ..PolicyRule::default()
    };
    vec![rule(PLURAL.to_owned(), &["list", "watch"]), rule(format!("{PLURAL}/status"), &["update"])]
}

/// Runs the resources in the server's namespace that name `cluster`, until it is dropped. It idles while the
/// resource is not installed or not allowed.
pub(crate) async fn control(server: &ApiServer, setup: &Setup, cluster: &str) -> Infallible {
    let security = match Security::from_options(&setup.options) {
        Ok(security) => security,
        Err(error) => {
            tracing::error!(%error, "cannot run ThalwegJobs");
            std::future::pending().await
        }
    };
    let kind = ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(GROUP, VERSION, KIND), PLURAL);
    let controller = Controller { server, kind, job_manager: JobManager::new(setup, security), cluster };
    let mut reported = None;
    loop {
        let Err(error) = controller.serve_until_change().await else {
            reported = None;
            continue;
        };
        let is_off = matches!(
            error,
            Error::Kubernetes(crate::Error::Forbidden { .. } | crate::Error::NotFound { .. })
        );
        let text = chain(&error);
        if reported.as_ref() != Some(&text) {
            match is_off {
                true => tracing::info!(reason = text, "ThalwegJobs are not installed or not allowed"),
                false => tracing::warn!(error = text, "cannot attend to ThalwegJobs; trying again"),
            }
        }
        reported = Some(text);
        sleep(if is_off { IDLE_DELAY } else { RETRY_DELAY }).await;
    }
}

struct Controller<'a> {
    server: &'a ApiServer,
    kind: ApiResource,
    job_manager: JobManager,
    cluster: &'a str,
}

impl Controller<'_> {
    /// Lists the resources and attends to them, until one changes. The watch only says when to list again, so
    /// the controller never sees a status that is older than one it has written.
    async fn serve_until_change(&self) -> Result<(), Error> {
        let action = format!("list the {PLURAL} of namespace `{}`", self.server.namespace());
        let list_and_watch = |client| async move {
            let api = self.api(client);
            let list = api.list(&ListParams::default()).await?;
            let version = list.metadata.resource_version.unwrap_or_default();
            let changes = api.watch(&WatchParams::default().disable_bookmarks(), &version).await?;
            Ok((list.items, changes.boxed()))
        };
        let (mut objects, mut changes) = self.server.call(&action, list_and_watch).await?;
        objects.retain(|object| object.data["spec"]["cluster"] == self.cluster);

        let (deadline, mut ending) = (Instant::now() + WATCH_MAX, None::<BTreeSet<String>>);
        while Instant::now() < deadline {
            // Trouble with one resource must not hold up the others.
            let mut trouble = Ok(());
            if ending.as_ref().is_none_or(|ending| !ending.is_empty()) {
                trouble = self.cancel_orphans(&objects).await.map(|names| ending = Some(names));
            }
            for object in &mut objects {
                let name = object.metadata.name.as_ref();
                let has_predecessor = ending.iter().flatten().any(|ending| Some(ending) == name);
                trouble = trouble.and(self.reconcile(object, has_predecessor).await);
            }
            trouble?;
            match timeout(POLL_INTERVAL, changes.next()).await {
                Ok(Some(Err(error))) => return Err(self.server.classify(&action, &error).into()),
                Ok(Some(Ok(_))) => break,
                // A server that ends each watch at once must not make this spin.
                Ok(None) => return sleep(POLL_INTERVAL).map(Ok).await,
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Cancels the jobs of deleted resources. Returns the names of the resources whose jobs have not ended.
    async fn cancel_orphans(&self, objects: &[DynamicObject]) -> Result<BTreeSet<String>, Error> {
        let owned = objects.iter().filter_map(|object| {
            Some(job_name(object.metadata.name.as_ref()?, object.metadata.uid.as_ref()?))
        });
        let (owned, mut ending) = (owned.collect::<BTreeSet<_>>(), BTreeSet::new());
        for job in self.job_manager.open_jobs().await? {
            let Some(owner) = owner_of(&job.name).filter(|_| !owned.contains(&job.name)) else { continue };
            ending.insert(owner.to_owned());
            if job.state != JobStatus::Cancelling {
                tracing::info!(job = %job.jid, resource = owner, "cancelling the job of a deleted ThalwegJob");
                // A refusal means that it is ending anyway.
                let _ = self.job_manager.perform(&Action::Cancel(job.jid)).await?;
            }
        }
        Ok(ending)
    }

    /// Takes the next step for one resource.
    async fn reconcile(&self, object: &mut DynamicObject, has_predecessor: bool) -> Result<(), Error> {
        let Some(mut resource) = parse(object) else { return Ok(()) };
        let seen = self.look(&resource, has_predecessor).await?;
        let (status, action) = decide(&resource, &seen);
        if !self.store(object, &mut resource, status).await? {
            return Ok(());
        }
        let Some(action) = action else { return Ok(()) };
        let answer = self.job_manager.perform(&action).await?;
        let status = absorb(&resource, &action, answer, seen.now);
        self.store(object, &mut resource, status).await.map(drop)
    }

    async fn look(&self, resource: &ThalwegJob, has_predecessor: bool) -> Result<ObservedState, Unavailable> {
        let mut seen = ObservedState {
            has_predecessor,
            now: chrono::Utc::now().timestamp(),
            ..ObservedState::default()
        };
        let Some(run) = resource.status.run.as_ref().filter(|run| run.end.is_none()) else { return Ok(seen) };
        seen.jobs = self.job_manager.jobs(&run.jobs).await?;
        if let (Some(_), Some(job)) = (&run.stop, seen.jobs.iter().find(|job| !job.status.is_terminal())) {
            seen.savepoint = self.job_manager.savepoint(job.id, &resource.trigger(run)).await?;
        }
        Ok(seen)
    }

    /// Stores a status if it differs. Returns `false` if the resource has changed or gone since it was listed,
    /// which the watch will report.
    async fn store(
        &self,
        object: &mut DynamicObject,
        resource: &mut ThalwegJob,
        status: Status,
    ) -> Result<bool, Error> {
        if status == resource.status {
            return Ok(true);
        }
        let mut changed = object.clone();
        changed.data["status"] = with_condition(&status);
        let (name, changed) = (&resource.name, &changed);
        let replace = |client| async move {
            match self.api(client).replace_status(name, &PostParams::default(), changed).await {
                Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(None),
                stored => stored.map(Some),
            }
        };
        let action = format!("change {KIND} `{}/{name}`", self.server.namespace());
        let Some(stored) = self.server.call(&action, replace).await? else { return Ok(false) };
        *object = stored;
        if (status.state, &status.error) != (resource.status.state, &resource.status.error) {
            let Status { state, error, savepoint, .. } = &status;
            tracing::info!(resource = resource.name, ?state, error, savepoint, "a ThalwegJob has changed");
        }
        resource.status = status;
        Ok(true)
    }

    fn api(&self, client: Client) -> Api<DynamicObject> {
        Api::namespaced_with(client, self.server.namespace(), &self.kind)
    }
}

/// Returns `None` for a resource that this build cannot read, such as one that a later build has written.
fn parse(object: &DynamicObject) -> Option<ThalwegJob> {
    let status = object.data.get("status").cloned().unwrap_or_else(|| json!({}));
    Some(ThalwegJob {
        name: object.metadata.name.clone()?,
        uid: object.metadata.uid.clone()?,
        generation: object.metadata.generation?,
        spec: serde_json::from_value(object.data["spec"].clone()).ok()?,
        status: serde_json::from_value(status).ok()?,
    })
}

/// Adds the condition `Ready`, for `kubectl wait` and the column `MESSAGE`.
fn with_condition(status: &Status) -> Value {
    let mut value = json!(status);
    value["conditions"] = json!([{
        "type": "Ready",
        "status": if status.is_ready() { "True" } else { "False" },
        "reason": status.state,
        "message": status.error.as_deref().or(status.waiting.as_deref()).unwrap_or_default(),
        "observedGeneration": status.observed_generation,
    }]);
    value
}
