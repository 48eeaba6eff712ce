//! The sets in which conditions below a join look up the keys of its build side.

use std::sync::Arc;

use arrow::array::ArrayRef;
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};
use parking_lot::Mutex;

use super::key_set::KeySet;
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
    published: Mutex<Option<Published>>,
}

struct Published {
    /// In the order of the parts.
    sets: Vec<Arc<KeySet>>,
    _reservation: MemoryReservation,
}

impl KeySets {
    /// Creates sets that are not published yet.
    pub fn new(parts: Vec<KeyPart>, nulls_match: bool) -> Arc<Self> {
        Arc::new(Self { parts, nulls_match, published: Mutex::default() })
    }

    /// Returns a set, from when it is published until it is withdrawn.
    pub fn keys(&self, part: KeyPart) -> Option<Arc<KeySet>> {
        let position = self.parts.iter().position(|known| *known == part)?;
        self.published.lock().as_ref().map(|published| Arc::clone(&published.sets[position]))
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
        *self.published.lock() = Some(Published { sets, _reservation: reservation });
        Ok(())
    }

    /// Frees the sets.
    pub fn withdraw(&self) {
        *self.published.lock() = None;
    }
}
