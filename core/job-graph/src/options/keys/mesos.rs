//! The options of clusters on Mesos. They have the names that Flink had until 1.13.

use std::time::Duration;

keys! {
    /// The Mesos masters: `host:port`, several of them separated by commas, or `zk://host:port,.../path`.
    MESOS_MASTER: String = "mesos.master", "";
    /// Whether the Mesos masters are reached over TLS.
    MESOS_SSL_ENABLED: bool = "mesos.ssl.enabled", "false";
    /// PEM file with the authorities that sign the Mesos masters' certificates. Defaults to the system's.
    MESOS_SSL_CA: String = "mesos.ssl.ca-file", "";
    /// The encoding of calls and events: `protobuf` or `json`.
    MESOS_CONTENT_TYPE: String = "mesos.content-type", "protobuf";
    /// How long a command retries when no Mesos master leads.
    MESOS_CLIENT_TIMEOUT: Duration = "mesos.client.retry-timeout", "30 s";
    /// How long a command waits for Mesos to start or to remove a cluster.
    MESOS_CLUSTER_TIMEOUT: Duration = "mesos.client.cluster-timeout", "5 min";
    /// Seconds for which Mesos keeps the tasks of a cluster that has no leader. Without high availability
    /// the default is 60.
    MESOS_FAILOVER_TIMEOUT_SECONDS: u32 = "mesos.failover-timeout", "1209600";
    /// Name of the Mesos framework. Commands select a cluster by it.
    MESOS_FRAMEWORK_NAME: String = "mesos.resourcemanager.framework.name", "";
    /// Id of the Mesos framework, by which `mesos stop` removes a cluster that was started elsewhere.
    MESOS_FRAMEWORK_ID: String = "mesos.resourcemanager.framework.id", "";
    /// The role whose offers the framework gets. JobManagers on Mesos reserve resources, which `*` cannot.
    MESOS_ROLE: String = "mesos.resourcemanager.framework.role", "thalweg";
    /// The principal that the framework logs in as.
    MESOS_PRINCIPAL: String = "mesos.resourcemanager.framework.principal", "";
    /// The secret of the framework's principal.
    MESOS_SECRET: String = "mesos.resourcemanager.framework.secret", "";
    /// The Unix user that tasks run as. Defaults to the user who starts the cluster.
    MESOS_USER: String = "mesos.resourcemanager.framework.user", "";
    /// How long Mesos holds back resources that the framework has declined.
    MESOS_REFUSE_DURATION: Duration = "mesos.resourcemanager.declined-offer-refuse-duration", "5 s";
    /// The host under which agents reach the command that starts a cluster, to download the binary and their
    /// tasks' secrets. Defaults to the address from which it reaches the master.
    MESOS_ARTIFACT_HOST: String = "mesos.resourcemanager.artifactserver.host", "";
    /// The port of those downloads. 0 picks a free one.
    MESOS_ARTIFACT_PORT: u32 = "mesos.resourcemanager.artifactserver.port", "0";
    /// Where agents get the binary: a URI for their fetcher, or the absolute path under which it is
    /// installed on all of them. By default they download it from the leader.
    MESOS_BINARY: String = "mesos.resourcemanager.tasks.binary", "";
    /// Comma-separated URIs of further files to fetch into each task's working directory.
    MESOS_URIS: String = "mesos.resourcemanager.tasks.uris", "";
    /// CPUs of a worker's task. 0 means one per slot.
    MESOS_WORKER_CPUS: f64 = "mesos.resourcemanager.tasks.cpus", "0";
    /// Megabytes of disk for a worker's task.
    MESOS_WORKER_DISK_MB: u32 = "mesos.resourcemanager.tasks.disk", "0";
    /// Attributes that an agent must have to get a task, such as `rack:a,disk:ssd`.
    MESOS_CONSTRAINTS: String = "mesos.constraints.hard.hostattribute", "";
    /// JobManagers of a cluster on Mesos: 1, 3 or 5.
    MESOS_JOB_MANAGERS: u32 = "mesos.jobmanager.replicas", "3";
    /// CPUs that are reserved for each JobManager.
    MESOS_JOB_MANAGER_CPUS: f64 = "mesos.jobmanager.cpus", "1";
    /// Megabytes of the persistent volume that holds a JobManager's Raft folder.
    MESOS_JOB_MANAGER_DISK_MB: u32 = "mesos.jobmanager.disk", "1024";
}
