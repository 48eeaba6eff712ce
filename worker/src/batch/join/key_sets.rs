//! The sets in which conditions below a join look up the keys of its build side.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use arrow::{
    array::ArrayRef,
    datatypes::{Field, Schema},
};
use datafusion::{
    error::Result,
    execution::memory_pool::MemoryReservation,
    physical_expr::{PhysicalExprRef, conjunction, expressions::col},
};
use parking_lot::Mutex;

use super::{key_bounds, key_set::KeySet};
use crate::batch::run::Run;

/// Which columns of a join's key a set holds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum KeyPart {
    Whole,
    /// One of several. Its set is often a range, which is far cheaper to look up than a hash.
    Column(usize),
}

/// One set for each part of a key that is looked up.
pub struct KeySets {
    parts: Vec<KeyPart>,
    nulls_match: bool,
    needs_bounds: AtomicBool,
    published: Mutex<Option<Published>>,
}

struct Published {
    /// In the order of the parts.
    sets: Vec<Arc<KeySet>>,
    /// For each column of the key, if they are needed.
    bounds: Vec<PhysicalExprRef>,
    _reservation: MemoryReservation,
}

impl KeySets {
    /// Creates sets that are not published yet.
    pub fn new(parts: Vec<KeyPart>, nulls_match: bool) -> Arc<Self> {
        Arc::new(Self {
            parts,
            nulls_match,
            needs_bounds: AtomicBool::new(false),
            published: Mutex::default(),
        })
    }

    /// Returns a set, from when it is published until it is withdrawn.
    pub fn keys(&self, part: KeyPart) -> Option<Arc<KeySet>> {
        let position = self.parts.iter().position(|known| *known == part)?;
        self.published.lock().as_ref().map(|published| Arc::clone(&published.sets[position]))
    }

    /// Has [bounds](Self::bounds) published with the sets.
    pub fn request_bounds(&self) {
        self.needs_bounds.store(true, Ordering::Relaxed);
    }

    /// Returns a condition on a single column, which all keys meet at this position.
    pub fn bounds(&self, position: usize) -> Option<PhysicalExprRef> {
        self.published.lock().as_ref()?.bounds.get(position).cloned()
    }

    /// Builds the sets from the key columns of `tables`. `whole` is the set of whole keys, if there is one
    /// already.
    pub fn publish(
        &self,
        tables: &[Vec<ArrayRef>],
        whole: Option<&Arc<KeySet>>,
        spare_bytes: usize,
        run: &Run,
    ) -> Result<()> {
        let (reservation, mut sets) = (run.reserve(), Vec::new());
        for part in &self.parts {
            let tables = match (part, whole) {
                (KeyPart::Whole, Some(whole)) => {
                    sets.push(Arc::clone(whole));
                    continue;
                }
                (KeyPart::Whole, None) => tables.to_vec(),
                (KeyPart::Column(column), _) => {
                    tables.iter().map(|keys| vec![Arc::clone(&keys[*column])]).collect()
                }
            };
            let (set, _) = KeySet::new(&tables, self.nulls_match, spare_bytes)?;
            reservation.grow(set.bytes());
            sets.push(Arc::new(set));
        }
        let mut bounds = Vec::new();
        let first = tables.first().filter(|_| self.needs_bounds.load(Ordering::Relaxed));
        for (position, column) in first.into_iter().flatten().enumerate() {
            let schema = Schema::new(vec![Field::new("key", column.data_type().clone(), true)]);
            let columns: Vec<_> = tables.iter().map(|keys| &keys[position]).collect();
            let key = col("key", &schema)?;
            bounds.push(conjunction(key_bounds::conditions(
                &key,
                &schema,
                &columns,
                self.nulls_match,
                None,
            )?));
        }
        *self.published.lock() = Some(Published { sets, bounds, _reservation: reservation });
        Ok(())
    }

    /// Frees the sets.
    pub fn withdraw(&self) {
        *self.published.lock() = None;
    }
}
