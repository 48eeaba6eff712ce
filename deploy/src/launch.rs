//! The options that a driver gives to the processes that it starts.

use thalweg_graph::{Options, options};

use crate::system::Grant;

/// Options that describe one JobManager, or that let their holder act as the cluster towards its system.
const NOT_FOR_WORKERS: [&str; 5] =
    ["high-availability.", "rest.", "mesos.", "kubernetes.", options::ADMIN_TOKEN.name];

/// Prefixes of options that describe the client's host or another cluster.
const NOT_INHERITED: [&str; 14] = [
    "rest.",
    "security.cluster.",
    options::HA_TYPE.name,
    options::HA_MEMBER.name,
    options::HA_MEMBERS.name,
    options::HA_DIR.name,
    options::TMP_DIRS.name,
    options::UPLOAD_DIR.name,
    options::AUDIT_PATH.name,
    options::WORKER_HOST.name,
    options::WORKER_BIND_HOST.name,
    options::WORKER_DATA_PORT.name,
    options::WORKER_ID.name,
    options::EXECUTION_TARGET.name,
];

/// Returns the client's options that apply to a cluster that it creates.
pub fn inherited_options(submitted: &Options) -> Options {
    without(submitted, &NOT_INHERITED)
}

/// Returns 256 random bits in hexadecimal.
pub fn random_secret() -> String {
    format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>())
}

/// Returns the options that all workers of a JobManager with `options` share.
pub fn shared_options(options: &Options) -> Options {
    without(options, &NOT_FOR_WORKERS)
}

fn without(options: &Options, prefixes: &[&str]) -> Options {
    options.0.iter().filter(|(name, _)| !prefixes.iter().any(|prefix| name.starts_with(prefix))).collect()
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
