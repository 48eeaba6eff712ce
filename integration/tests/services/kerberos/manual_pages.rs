//! Runs the pages of the manual that need Kerberos.

#[tokio::test]
async fn examples_run_as_written() {
    crate::manual::run_pages(|fixture| fixture.needs_kerberos()).await;
}
