output "job_managers" {
  description = "The control addresses, as `thalweg -m` takes them."
  value       = module.node.job_managers
}

output "security_group_id" {
  description = "The security group of all instances, for the rules of HDFS, Kafka and databases."
  value       = aws_security_group.cluster.id
}

output "role_name" {
  description = "The IAM role of all instances."
  value       = aws_iam_role.node.name
}
