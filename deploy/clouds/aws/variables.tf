variable "name" {
  description = "The prefix of all resources' names."
  type        = string
  default     = "thalweg"
}

variable "package_url" {
  description = "The Debian package of `make dist`, as s3://BUCKET/PATH."
  type        = string

  validation {
    condition     = can(regex("^s3://[^/]+/.+", var.package_url))
    error_message = "The package must be an object in S3. Write s3://BUCKET/PATH."
  }
}

variable "package_sha256" {
  description = "The package's checksum, as `sha256sum` prints it."
  type        = string

  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.package_sha256))
    error_message = "This is no SHA-256 checksum. Give the 64 digits that `sha256sum` prints."
  }
}

variable "options" {
  description = "Thalweg's options. Whoever may describe the instances can read them."
  type        = map(string)
  default     = {}
}

variable "buckets" {
  description = "The names of the buckets that jobs may read and write, through the instance profile."
  type        = list(string)
  default     = []
}

variable "job_managers" {
  description = "The size of the quorum. Changing it later does not change the members."
  type        = number
  default     = 3

  validation {
    condition     = contains([1, 3, 5], var.job_managers)
    error_message = "A quorum has 1, 3 or 5 members."
  }
}

variable "workers" {
  description = "The number of worker instances."
  type        = number
  default     = 2
}

variable "spot" {
  description = "Whether the workers are spot instances. JobManagers never are."
  type        = bool
  default     = true
}

variable "worker_disk_gb" {
  description = "The size of a worker's disk, which holds spilled state and shuffle files."
  type        = number
  default     = 100
}

variable "client_cidrs" {
  description = "The networks that may reach the JobManagers' control port."
  type        = list(string)
  default     = []
}

variable "secret_arn" {
  description = "A secret in Secrets Manager whose text is the cluster secret. Terraform never reads it."
  type        = string
}

variable "subnet_ids" {
  description = "Subnets of one VPC that reach S3 and Secrets Manager. Give three zones, to survive the loss of one."
  type        = list(string)

  validation {
    condition     = length(var.subnet_ids) > 0
    error_message = "The instances need a subnet. Give at least one."
  }
}

variable "security_group_ids" {
  description = "Further security groups for all instances, such as one that HDFS or Kafka admits."
  type        = list(string)
  default     = []
}

variable "ami" {
  description = "An image with apt, systemd, curl and the AWS CLI. Defaults to Debian 12 for x86-64."
  type        = string
  default     = null
}

variable "kms_key_arns" {
  description = "The KMS keys that encrypt the buckets."
  type        = list(string)
  default     = []
}

variable "key_name" {
  description = "An EC2 key pair for ssh. Open its port with `security_group_ids`."
  type        = string
  default     = null
}

variable "job_manager_type" {
  description = "The instance type of the JobManagers."
  type        = string
  default     = "m6i.large"
}

variable "worker_types" {
  description = "Instance types for the workers. The more there are, the rarer an interruption."
  type        = list(string)
  default     = ["m6i.xlarge", "m6a.xlarge", "m5.xlarge"]
}
