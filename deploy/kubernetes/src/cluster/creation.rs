//! Creates what a new StatefulSet's pods need, and then the pods.

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
    policy::v1::PodDisruptionBudget,
    rbac::v1::{Role, RoleBinding},
};
use kube::ResourceExt as _;
use serde_json::{Value, json};
use thalweg_deploy::system::{ContainerId, IntentId};

use super::{deadline::Deadline, layout::ClusterLayout, manifests};
use crate::{
    api_server::{ApiServer, Object},
    error::Error,
    job,
    owner::Owner,
    pod::WorkerOrder,
};

/// A cluster whose StatefulSet exists, without replicas.
pub struct Creation<'a> {
    pub server: &'a ApiServer,
    pub layout: &'a ClusterLayout,
    pub owner: &'a Owner,
    pub deadline: &'a Deadline,
}

impl Creation<'_> {
    pub async fn run(&self) -> Result<(), Error> {
        let Self { server, layout, owner, .. } = *self;
        // All calls are awaited even if one fails, so that none creates its object after the clean-up.
        let results = tokio::join!(
            self.rehearse_worker(),
            self.add::<Secret>(manifests::secret(layout, owner)),
            self.add_config_maps(),
            self.add::<Service>(manifests::headless_service(owner)),
            self.add::<Service>(manifests::rest_service(layout, owner)),
            self.add_account(),
            self.prepare_quorum(),
        );
        <[_; 7]>::from(results).into_iter().collect::<Result<(), _>>()?;
        server
            .patch::<StatefulSet>(owner.id.as_str(), json!({ "spec": { "replicas": layout.members } }))
            .await?;
        Ok(())
    }

    /// Finds a malformed worker now, and not when the first job needs one.
    async fn rehearse_worker(&self) -> Result<(), Error> {
        let order = WorkerOrder {
            intent: IntentId(0),
            shape: self.layout.worker_shape,
            excluded_nodes: Default::default(),
        };
        let name = ContainerId(format!("{}-worker", self.owner.id));
        match self.server.rehearse::<Pod>(self.layout.worker.pod(&name, &order, self.owner, &[])).await {
            Err(error @ Error::Malformed { .. }) => Err(error),
            // The rest depends on who asks, and when.
            _ => Ok(()),
        }
    }

    async fn add_config_maps(&self) -> Result<(), Error> {
        if !self.layout.hadoop_files.is_empty() {
            self.add::<ConfigMap>(manifests::hadoop_config_map(self.layout, self.owner)).await?;
        }
        self.add::<ConfigMap>(manifests::config_map(self.layout, self.owner)).await
    }

    async fn add_account(&self) -> Result<(), Error> {
        if !self.layout.member.needs_account {
            return Ok(());
        }
        self.add::<ServiceAccount>(manifests::service_account(self.owner)).await?;
        let for_jobs = if self.layout.is_session() { job::rules() } else { Vec::new() };
        match self.add::<Role>(manifests::role(self.owner, &for_jobs)).await {
            // Nobody can grant a permission that they lack.
            Err(Error::Forbidden { .. }) if !for_jobs.is_empty() => {
                self.add::<Role>(manifests::role(self.owner, &[])).await?;
                (self.deadline.progress)(
                    "The session will not run ThalwegJobs, because your role has no access to them",
                );
            }
            result => result?,
        }
        self.add::<RoleBinding>(manifests::role_binding(self.owner)).await
    }

    async fn prepare_quorum(&self) -> Result<(), Error> {
        if self.layout.members > 1 {
            self.add::<PodDisruptionBudget>(manifests::disruption_budget(self.owner)).await?;
        }
        for member in (1..=self.layout.members).filter(|_| self.layout.volume_bytes > 0) {
            self.add::<PersistentVolumeClaim>(manifests::claim(self.layout, self.owner, member)).await?;
        }
        Ok(())
    }

    /// Creates an object, after that of an earlier cluster of this name has been removed.
    async fn add<K: Object>(&self, object: Value) -> Result<(), Error> {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let is_leftover = |found: &K| {
            found
                .owner_references()
                .iter()
                .any(|owner| owner.kind == "StatefulSet" && owner.name == self.owner.id.as_str())
        };
        loop {
            let exists = match self.server.create::<K>(object.clone()).await {
                Err(exists @ Error::Exists { .. }) => exists,
                result => return result.map(drop),
            };
            match self.server.get::<K>(name).await? {
                // The client repeats a call that timed out.
                Some(found) if self.owner.owns(found.meta()) => return Ok(()),
                Some(found) if !is_leftover(&found) => return Err(exists),
                _ => {
                    self.deadline
                        .wait(format!("{} `{name}` of an earlier cluster is being removed", K::kind(&())))
                        .await?
                }
            }
        }
    }
}
