//! Runs the pages of the manual that need Kubernetes.

#[tokio::test]
async fn examples_run_as_written() {
    crate::manual::run_pages(|fixture| fixture.needs_kubernetes()).await;
}
