//! A container's requests and limits, from the one memory number of its process.

use serde_json::{Value, json};
use thalweg_deploy::system::Role;
use thalweg_graph::{
    Options,
    options::{self, Key},
};

use crate::error::Error;

/// How the containers of one role are sized.
#[derive(Debug, Clone, Copy)]
pub struct Resources {
    /// `None` means one for each slot.
    cpus: Option<f64>,
    cpu_limit: f64,
    memory_limit: f64,
}

impl Resources {
    pub fn read(options: &Options, role: Role) -> Result<Self, Error> {
        let (amount, cpu_limit, memory_limit) = match role {
            Role::JobManager => (
                options::KUBERNETES_JOB_MANAGER_CPU,
                options::KUBERNETES_JOB_MANAGER_CPU_LIMIT,
                options::KUBERNETES_JOB_MANAGER_MEMORY_LIMIT,
            ),
            Role::Worker => (
                options::KUBERNETES_WORKER_CPU,
                options::KUBERNETES_WORKER_CPU_LIMIT,
                options::KUBERNETES_WORKER_MEMORY_LIMIT,
            ),
        };
        let cpus = match options.get(&amount)? {
            -1.0 if role == Role::Worker => None,
            cpus @ 0.001.. => Some(cpus),
            cpus => return Err(Error::option(amount.name, cpus, "at least 0.001")),
        };
        Ok(Self {
            cpus,
            cpu_limit: factor(options, &cpu_limit)?,
            memory_limit: factor(options, &memory_limit)?,
        })
    }

    pub fn cpus(&self, slots: u32) -> f64 {
        self.cpus.unwrap_or(slots.into())
    }

    /// Returns a container's `resources`.
    pub fn of(&self, cpus: f64, memory_bytes: u64) -> Value {
        let cpu = |factor: f64| format!("{}m", (cpus * factor * 1000.0).round());
        let memory =
            |factor: f64| format!("{}Mi", (memory_bytes as f64 * factor / f64::from(1 << 20)).ceil());
        let mut resources = json!({ "requests": { "cpu": cpu(1.0), "memory": memory(1.0) } });
        if self.cpu_limit > 0.0 {
            resources["limits"]["cpu"] = cpu(self.cpu_limit).into();
        }
        if self.memory_limit > 0.0 {
            resources["limits"]["memory"] = memory(self.memory_limit).into();
        }
        resources
    }
}

fn factor(options: &Options, key: &Key<f64>) -> Result<f64, Error> {
    match options.get(key)? {
        factor @ (0.0 | 1.0..) => Ok(factor),
        factor => Err(Error::option(key.name, factor, "at least 1, or 0 for no limit")),
    }
}
