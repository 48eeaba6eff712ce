//! The lasting catalogs of a script that a JobManager runs.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use async_trait::async_trait;
use thalweg_connectors::keyring::Keyring;
use thalweg_graph::{
    SqlError,
    catalog::{Change, Contents, LASTING},
};
use thalweg_plan::table_as::CatalogAddress;
use thalweg_scheduler::catalogs::{CatalogAccess, Purpose};
use thalweg_sql::catalog::{CatalogStore, CatalogStores};

use super::admission::{admit, refuse_options};

/// The quorum's catalogs, as the current statement of one script sees them.
#[derive(Debug, Clone)]
pub struct QuorumCatalogs {
    access: Arc<dyn CatalogAccess>,
    keyring: Keyring,
    statement: Arc<AtomicU32>,
}

impl QuorumCatalogs {
    /// Starts at the script's first statement.
    pub fn new(access: Arc<dyn CatalogAccess>, keyring: Keyring) -> Self {
        Self { access, keyring, statement: Arc::default() }
    }

    /// Makes the statement with this index the current one.
    pub fn move_to(&self, index: usize) {
        self.statement.store(index as u32, Ordering::Relaxed);
    }

    fn statement(&self) -> u32 {
        self.statement.load(Ordering::Relaxed)
    }

    pub(super) fn named(&self, name: &str) -> Arc<dyn CatalogStore> {
        Arc::new(QuorumCatalog { catalogs: self.clone(), name: name.to_owned() })
    }
}

#[async_trait]
impl CatalogStores for QuorumCatalogs {
    fn built_in(&self) -> Option<Arc<dyn CatalogStore>> {
        Some(self.named(LASTING))
    }

    fn open(
        &self,
        name: &str,
        options: &BTreeMap<String, String>,
    ) -> Result<Arc<dyn CatalogStore>, SqlError> {
        refuse_options(options).map(|()| self.named(name))
    }

    async fn has_run(&self) -> Result<bool, SqlError> {
        self.access.has_run(self.statement()).await
    }

    async fn record_run(&self) -> Result<(), SqlError> {
        // A change without edits leaves a receipt. It is refused only if another change has succeeded.
        let store = self.named(LASTING);
        while !store
            .commit(Change { based_on: store.read_for_change().await?.version, edits: Vec::new() })
            .await?
        {}
        Ok(())
    }
}

#[derive(Debug)]
struct QuorumCatalog {
    catalogs: QuorumCatalogs,
    name: String,
}

#[async_trait]
impl CatalogStore for QuorumCatalog {
    async fn read(&self) -> Result<Arc<Contents>, SqlError> {
        self.catalogs.access.read(&self.name, self.catalogs.statement(), Purpose::LookUp).await
    }

    async fn read_for_change(&self) -> Result<Arc<Contents>, SqlError> {
        self.catalogs.access.read(&self.name, self.catalogs.statement(), Purpose::Change).await
    }

    fn address(&self) -> Option<CatalogAddress> {
        Some(CatalogAddress::Quorum { statement: self.catalogs.statement() })
    }

    async fn commit(&self, change: Change) -> Result<bool, SqlError> {
        // Even a change without edits gets a receipt: in a replay, `DROP .. IF EXISTS` might find a table.
        let change = admit(change, &self.catalogs.keyring)?;
        self.catalogs.access.commit(&self.name, self.catalogs.statement(), change).await
    }
}
