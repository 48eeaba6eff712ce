//! The options that a driver gives to the processes that it starts.

use thalweg_graph::{Options, options};

use crate::system::Grant;

/// Options that describe one JobManager, or that let their holder act as the cluster towards its system.
const NOT_FOR_WORKERS: [&str; 5] =
    ["high-availability.", "rest.", "mesos.", "kubernetes.", options::ADMIN_TOKEN.name];

/// Returns the options that all workers of a JobManager with `options` share.
pub fn shared_options(options: &Options) -> Options {
    let is_shared = |name: &str| !NOT_FOR_WORKERS.iter().any(|prefix| name.starts_with(prefix));
    options.0.iter().filter(|(name, _)| is_shared(name)).collect()
}

/// Returns the options that make a worker fit its container. They hold no secret.
pub fn own_options(grant: &Grant) -> Options {
    Options::from_iter([
        (options::WORKER_ID.name, grant.container.0.clone()),
        (options::TASK_SLOTS.name, grant.shape.slots.to_string()),
        (options::PROCESS_MEMORY.name, format!("{}b", grant.shape.memory_bytes)),
    ])
}

/// Writes options as the value of [`options::ENVIRONMENT`]. That has one line for each, so a line break in a
/// value becomes a space.
pub fn to_environment(options: &Options) -> String {
    options.0.iter().map(|(name, value)| format!("{name}={}\n", value.replace(['\r', '\n'], " "))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_get_the_cluster_secret_but_no_other_credential() {
        let options = Options::from_iter([
            ("security.cluster.secret", "s"),
            ("security.admin-token", "a"),
            ("rest.token", "t"),
            ("mesos.resourcemanager.framework.secret", "m"),
            ("scheduler.queues", "a: jobs=1;\nb: jobs=2"),
        ]);
        assert_eq!(
            to_environment(&shared_options(&options)),
            "scheduler.queues=a: jobs=1; b: jobs=2\nsecurity.cluster.secret=s\n"
        );
    }
}
