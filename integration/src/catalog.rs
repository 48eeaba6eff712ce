//! Creates sessions whose tables come from a persistent catalog with encrypted secrets.

use tempfile::TempDir;
use thalweg::Client;
use thalweg_graph::{
    Options,
    options::{CATALOG_DIR, CLUSTER_SECRET},
};

/// Runs `ddl` for the lasting catalog, and returns another session that has only read it.
pub async fn session_after(ddl: &str) -> (Client, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let options = Options::from_iter([
        (CATALOG_DIR.name, folder.path().to_str().unwrap()),
        (CLUSTER_SECRET.name, "the secret of this test"),
    ]);
    let mut first = Client::embedded(options.clone()).await.unwrap();
    first.sql(&format!("USE CATALOG thalweg; {ddl}")).await.unwrap();
    let stored = std::fs::read_to_string(folder.path().join("thalweg/catalog.json")).unwrap();
    assert!(!stored.contains("alice-secret"), "{stored}");
    (Client::embedded(options).await.unwrap(), folder)
}
