# Generated from the Helm chart by `make manifests`. See docs/deployment/kubernetes-jobs.md.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: thalwegjobs.thalweg.io
spec:
  group: thalweg.io
  scope: Namespaced
  names:
    kind: ThalwegJob
    plural: thalwegjobs
    singular: thalwegjob
    shortNames: [tjob]
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: State, type: string, jsonPath: .status.state}
    - {name: Job, type: string, jsonPath: .status.jobId}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    - {name: Cluster, type: string, jsonPath: .spec.cluster, priority: 1}
    - {name: Savepoint, type: string, jsonPath: .status.savepoint, priority: 1}
    - {name: Message, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].message'}
    schema:
      openAPIV3Schema:
        description: A SQL script that a Thalweg session cluster in the same namespace runs.
        type: object
        required: [spec]
        properties:
          spec:
            description: What shall run. A change stops the job with a savepoint, and starts a new one from it.
            type: object
            required: [script]
            properties:
              cluster:
                description: The session cluster's name, which is that of its Helm release. It cannot be changed.
                type: string
                default: thalweg
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == oldSelf
                  message: a job cannot move; suspend it, and create another resource with its savepoint as savepointPath
              script:
                description: SQL statements, of which at most one is a streaming job.
                type: string
                minLength: 1
                maxLength: 262144
              parallelism:
                description: The jobs' parallelism. Defaults to the cluster's parallelism.default.
                type: integer
                format: int32
                minimum: 1
              configuration:
                description: Options of the jobs, as SET takes them.
                type: object
                additionalProperties: {type: string}
              suspend:
                description: Whether the job is stopped. It goes on from its savepoint once this is false again.
                type: boolean
              upgradeMode:
                description: With stateless, a change cancels the job and starts the new one without state.
                type: string
                enum: [savepoint, stateless]
                default: savepoint
              savepointPath:
                description: A savepoint or checkpoint to start from. Each value is restored once.
                type: string
                minLength: 1
              restartNonce:
                description: Change this number to run the script again, such as after a failure.
                type: integer
                format: int64
          status:
            type: object
            default:
              state: Pending
              conditions:
              - type: Ready
                status: "False"
                reason: Pending
                message: no JobManager has seen this yet; spec.cluster must name a running session cluster
            properties:
              state:
                description: Pending, Starting, Running, Restarting, Stopping, Suspended, Finished, Failed or Lost.
                type: string
              observedGeneration:
                description: The generation of the spec that this status is about.
                type: integer
                format: int64
              jobId:
                description: The job that is under way, or else the one with which the script ended.
                type: string
              error:
                description: Why the job has failed, or why a change cannot be made.
                type: string
              waiting:
                description: What the job waits for.
                type: string
              savepoint:
                description: The savepoint or checkpoint that the last job with state left behind.
                type: string
              usedSavepointPath:
                description: The spec.savepointPath that has been restored.
                type: string
              conditions:
                description: Ready is true while the job is as the spec asks, so running, suspended or finished.
                type: array
                items:
                  type: object
                  properties:
                    type: {type: string}
                    status: {type: string}
                    reason: {type: string}
                    message: {type: string}
                    observedGeneration: {type: integer, format: int64}
              check:
                description: The result of checking the script's syntax and options.
                type: object
                properties:
                  generation: {type: integer, format: int64}
                  refusal: {type: string}
              run:
                description: The latest submission of the script, with what a new leader needs to go on with it.
                type: object
                properties:
                  number: {type: integer, format: int64}
                  digest: {type: string}
                  parallelism: {type: integer}
                  savepointPath: {type: string}
                  jobs:
                    description: The ids of all jobs of the script, in their order.
                    type: array
                    items: {type: string}
                  failedSavepoints: {type: integer}
                  submission: {type: object, x-kubernetes-preserve-unknown-fields: true}
                  stop: {type: object, x-kubernetes-preserve-unknown-fields: true}
                  end: {type: object, x-kubernetes-preserve-unknown-fields: true}
