//! Runs the pages of the manual that need YARN.

#[tokio::test]
async fn examples_run_as_written() {
    crate::manual::run_pages(|fixture| fixture.needs_yarn() && !fixture.needs_kerberos()).await;
}
