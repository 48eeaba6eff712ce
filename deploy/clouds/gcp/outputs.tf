output "job_managers" {
  description = "The control addresses, as `thalweg -m` takes them."
  value       = module.node.job_managers
}

output "service_account" {
  description = "The service account of all instances, for the firewall rules of HDFS, Kafka and databases."
  value       = google_service_account.node.email
}
