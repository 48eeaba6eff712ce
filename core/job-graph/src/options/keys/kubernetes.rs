//! The options of clusters on Kubernetes.

use std::time::Duration;

use crate::options::MemorySize;

keys! {
    /// Name of the cluster on Kubernetes. Commands select a cluster by it.
    KUBERNETES_CLUSTER_ID: String = "kubernetes.cluster-id", "";
    /// The kubeconfig file. Defaults to `$KUBECONFIG`, then `~/.kube/config`, then the account of the pod
    /// that the command runs in.
    KUBERNETES_CONFIG_FILE: String = "kubernetes.config.file", "";
    /// The kubeconfig's context. Defaults to its current one.
    KUBERNETES_CONTEXT: String = "kubernetes.context", "";
    /// The cluster's namespace. Defaults to that of the context, or of the pod that the command runs in.
    KUBERNETES_NAMESPACE: String = "kubernetes.namespace", "";
    /// How long a command waits for a cluster on Kubernetes to start or to be removed.
    KUBERNETES_CLIENT_TIMEOUT: Duration = "kubernetes.client.timeout", "5 min";
    /// The image of all pods, with `thalweg` as its entry point. Required, unless the pod templates name one.
    KUBERNETES_IMAGE: String = "kubernetes.container.image.ref", "";
    /// `IfNotPresent`, `Always` or `Never`. Defaults to the pod template's policy, or else `IfNotPresent`.
    KUBERNETES_PULL_POLICY: String = "kubernetes.container.image.pull-policy", "";
    /// Secrets that give access to the image's registry, separated by semicolons or commas.
    KUBERNETES_PULL_SECRETS: String = "kubernetes.container.image.pull-secrets", "";
    /// An existing service account for all pods. By default JobManagers get a new one with the least role,
    /// and workers get no token.
    KUBERNETES_SERVICE_ACCOUNT: String = "kubernetes.service-account", "";
    /// The JobManagers' service account, if it differs from `kubernetes.service-account`.
    KUBERNETES_JOB_MANAGER_SERVICE_ACCOUNT: String = "kubernetes.jobmanager.service-account", "";
    /// The workers' service account, if it differs from `kubernetes.service-account`.
    KUBERNETES_WORKER_SERVICE_ACCOUNT: String = "kubernetes.taskmanager.service-account", "";
    /// JobManagers of a cluster on Kubernetes: 1, 3 or 5. An attached application defaults to 1.
    KUBERNETES_JOB_MANAGERS: u32 = "kubernetes.jobmanager.replicas", "3";
    /// Size of each JobManager's volume claim. With 0 there is none, and a JobManager's state ends with its
    /// pod. An attached application with one JobManager defaults to 0.
    KUBERNETES_VOLUME_SIZE: MemorySize = "kubernetes.jobmanager.volume.size", "1gb";
    /// Storage class of the JobManagers' volume claims. Defaults to the default class of Kubernetes.
    KUBERNETES_STORAGE_CLASS: String = "kubernetes.jobmanager.volume.storage-class", "";
    /// Whether each JobManager's pod also runs a worker, so that a small job waits for no second pod. The pod
    /// grows by a worker's memory. An attached application with one JobManager defaults to `true`.
    KUBERNETES_INNER_WORKER: bool = "kubernetes.jobmanager.with-worker", "false";
    /// CPUs that a JobManager's pod requests.
    KUBERNETES_JOB_MANAGER_CPU: f64 = "kubernetes.jobmanager.cpu.amount", "1.0";
    /// A JobManager's CPU limit as a multiple of its request. 0 sets no limit.
    KUBERNETES_JOB_MANAGER_CPU_LIMIT: f64 = "kubernetes.jobmanager.cpu.limit-factor", "1.0";
    /// A JobManager's memory limit as a multiple of its request. 0 sets no limit.
    KUBERNETES_JOB_MANAGER_MEMORY_LIMIT: f64 = "kubernetes.jobmanager.memory.limit-factor", "1.0";
    /// CPUs that a worker's pod requests. -1 means one per slot.
    KUBERNETES_WORKER_CPU: f64 = "kubernetes.taskmanager.cpu.amount", "-1";
    /// A worker's CPU limit as a multiple of its request. 0 sets no limit.
    KUBERNETES_WORKER_CPU_LIMIT: f64 = "kubernetes.taskmanager.cpu.limit-factor", "1.0";
    /// A worker's memory limit as a multiple of its request. 0 sets no limit.
    KUBERNETES_WORKER_MEMORY_LIMIT: f64 = "kubernetes.taskmanager.memory.limit-factor", "1.0";
    /// Local disk that a worker's pod requests for its spill files, and is limited to. 0 leaves both to the pod
    /// template and the cluster. Defaults to 8gb on GKE Autopilot.
    KUBERNETES_WORKER_STORAGE: MemorySize = "kubernetes.taskmanager.ephemeral-storage", "0";
    /// Labels that a JobManager's node must have, as `disk:ssd,zone:a`.
    KUBERNETES_JOB_MANAGER_NODE_SELECTOR: String = "kubernetes.jobmanager.node-selector", "";
    /// Labels that a worker's node must have, as `disk:ssd,zone:a`.
    KUBERNETES_WORKER_NODE_SELECTOR: String = "kubernetes.taskmanager.node-selector", "";
    /// Tolerations of JobManagers, separated by semicolons, each as
    /// `key:spot,operator:Exists,effect:NoSchedule`.
    KUBERNETES_JOB_MANAGER_TOLERATIONS: String = "kubernetes.jobmanager.tolerations", "";
    /// Tolerations of workers, separated by semicolons, each as `key:spot,operator:Exists,effect:NoSchedule`.
    KUBERNETES_WORKER_TOLERATIONS: String = "kubernetes.taskmanager.tolerations", "";
    /// Further labels of the JobManagers' pods, as `team:data,tier:gold`.
    KUBERNETES_JOB_MANAGER_LABELS: String = "kubernetes.jobmanager.labels", "";
    /// Further labels of the workers' pods, as `team:data,tier:gold`.
    KUBERNETES_WORKER_LABELS: String = "kubernetes.taskmanager.labels", "";
    /// Annotations of the JobManagers' pods, as `name:value,other:value`.
    KUBERNETES_JOB_MANAGER_ANNOTATIONS: String = "kubernetes.jobmanager.annotations", "";
    /// Annotations of the workers' pods, as `name:value,other:value`.
    KUBERNETES_WORKER_ANNOTATIONS: String = "kubernetes.taskmanager.annotations", "";
    /// YAML file with a pod that all pods are based on. Its container `thalweg` or `flink-main-container` is
    /// the one that runs Thalweg.
    KUBERNETES_POD_TEMPLATE: String = "kubernetes.pod-template-file.default", "";
    /// The JobManagers' pod template, in place of the default one.
    KUBERNETES_JOB_MANAGER_POD_TEMPLATE: String = "kubernetes.pod-template-file.jobmanager", "";
    /// The workers' pod template, in place of the default one.
    KUBERNETES_WORKER_POD_TEMPLATE: String = "kubernetes.pod-template-file.taskmanager", "";
    /// Secrets to mount in all pods, as `name:/path,other:/path`.
    KUBERNETES_SECRETS: String = "kubernetes.secrets", "";
    /// Variables of all pods that come from Secrets, separated by semicolons, each as
    /// `env:PASSWORD,secret:database,key:password`.
    KUBERNETES_SECRET_VARIABLES: String = "kubernetes.env.secretKeyRef", "";
    /// An existing ConfigMap with Hadoop's configuration, for all pods. Defaults to a copy of `core-site.xml`
    /// and `hdfs-site.xml` from `$HADOOP_CONF_DIR`.
    KUBERNETES_HADOOP_CONFIG_MAP: String = "kubernetes.hadoop.conf.config-map.name", "";
    /// Type of the Service for REST clients: `ClusterIP`, `Headless_ClusterIP`, `NodePort` or `LoadBalancer`.
    /// The command line does not need it.
    KUBERNETES_REST_SERVICE_TYPE: String = "kubernetes.rest-service.exposed.type", "ClusterIP";
    /// Annotations of the Service for REST clients, as `name:value,other:value`.
    KUBERNETES_REST_SERVICE_ANNOTATIONS: String = "kubernetes.rest-service.annotations", "";
}
