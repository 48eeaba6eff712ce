//! The database for spilled keyed state. All tables of a worker share one fjall database, with one block
//! cache and one compaction thread.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use datafusion::{
    error::{DataFusionError, Result},
    execution::memory_pool::{MemoryConsumer, MemoryReservation},
};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, config::PartitioningPolicy};
use parking_lot::Mutex;

use super::local_disk::LocalDisk;

/// The cache may use an eighth of the memory pool.
const CACHE_DIVISOR: usize = 8;
/// If the pool is short of memory, the cache size is halved until it fits or reaches this minimum.
const CACHE_BYTES_MIN: usize = 1 << 10;
const COMPACTION_THREADS: usize = 1;

/// An operator's handle to the worker's database.
pub struct StateDisk {
    shared: Arc<SharedDatabase>,
    disk: LocalDisk,
}

/// A temporary database, whose files are deleted when it is dropped.
struct SharedDatabase {
    database: Database,
    _cache: MemoryReservation,
}

impl SharedDatabase {
    /// Returns the database of the worker, which is identified by its spill directory. The first operator
    /// opens it and the last one drops it. The cache is reserved from the memory pool.
    fn of(disk: &LocalDisk) -> Result<Arc<Self>> {
        static DATABASES: Mutex<BTreeMap<PathBuf, Weak<SharedDatabase>>> = Mutex::new(BTreeMap::new());
        let mut databases = DATABASES.lock();
        if let Some(database) = databases.get(disk.folder()).and_then(Weak::upgrade) {
            return Ok(database);
        }
        databases.retain(|_, database| database.strong_count() > 0);
        let database = Arc::new(Self::open(disk)?);
        databases.insert(disk.folder().to_owned(), Arc::downgrade(&database));
        Ok(database)
    }

    fn open(disk: &LocalDisk) -> Result<Self> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let cache = MemoryConsumer::new("cache of state on disk").register(disk.pool());
        let mut cache_bytes = disk.memory_bytes() / CACHE_DIVISOR;
        while let Err(error) = cache.try_grow(cache_bytes) {
            if cache_bytes <= CACHE_BYTES_MIN {
                return Err(error);
            }
            cache_bytes /= 2;
        }
        let database = Database::builder(disk.folder().join(format!("state-{}", NEXT.fetch_add(1, Relaxed))))
            .temporary(true)
            .worker_threads(COMPACTION_THREADS)
            .cache_size(cache_bytes as u64)
            .open()
            .map_err(failed)?;
        Ok(Self { database, _cache: cache })
    }
}

impl StateDisk {
    /// Returns a handle to the worker's database, opening it if necessary.
    pub fn of(disk: &LocalDisk) -> Result<Arc<Self>> {
        Ok(Arc::new(Self { shared: SharedDatabase::of(disk)?, disk: disk.clone() }))
    }

    /// Returns the disk handle of the operator.
    pub fn disk(&self) -> &LocalDisk {
        &self.disk
    }

    /// Creates an empty table. The caller must remove it with [`Self::drop_table`].
    pub fn new_table(&self) -> Result<Keyspace> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let name = format!("rows-{}", NEXT.fetch_add(1, Relaxed));
        // Ingested tables do not pin their filter and index blocks in memory. Partition those blocks, or each
        // lookup in a large table would load a whole filter and evict the rest of the cache.
        let options = || {
            KeyspaceCreateOptions::default()
                .filter_block_partitioning_policy(PartitioningPolicy::all(true))
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
        };
        self.shared.database.keyspace(&name, options).map_err(failed)
    }

    /// Deletes a table. Its files are removed after the last reader is done.
    pub fn drop_table(&self, table: &Keyspace) {
        if let Err(error) = self.shared.database.delete_keyspace(table.clone()) {
            tracing::warn!(%error, "cannot remove spilled state; it will be removed when the worker stops");
        }
    }

    /// Takes a point-in-time snapshot of all tables.
    pub fn snapshot(&self) -> fjall::Snapshot {
        self.shared.database.snapshot()
    }
}

/// Wraps a fjall error with a message for the user.
pub fn failed(error: fjall::Error) -> DataFusionError {
    DataFusionError::Context(
        "the state on the local disk cannot be used".to_owned(),
        Box::new(DataFusionError::External(Box::new(error))),
    )
}

#[cfg(test)]
mod tests {
    use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryPool};

    use super::*;

    #[test]
    fn operators_share_a_database_and_its_memory() {
        let folder = tempfile::tempdir().unwrap();
        let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(1 << 20));
        let disk = LocalDisk::new(folder.path(), &pool, &Arc::default());
        let (first, second) = (StateDisk::of(&disk).unwrap(), StateDisk::of(&disk).unwrap());
        assert!(Arc::ptr_eq(&first.shared, &second.shared));
        assert_eq!(pool.reserved(), (1 << 20) / CACHE_DIVISOR);
        let table = first.new_table().unwrap();
        table.insert("a", "b").unwrap();
        first.drop_table(&table);
        drop((first, second, table));
        assert_eq!(pool.reserved(), 0);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn the_cache_shrinks_to_fit_the_free_memory() {
        let folder = tempfile::tempdir().unwrap();
        let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(1 << 20));
        let taken = MemoryConsumer::new("others").register(&pool);
        taken.grow((1 << 20) - (40 << 10));
        let _disk = StateDisk::of(&LocalDisk::new(folder.path(), &pool, &Arc::default())).unwrap();
        assert_eq!(pool.reserved() - taken.size(), 32 << 10);
    }
}
