//! The rows of a file that its table has deleted. A task loads them when it opens the file.

use std::{ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, BooleanBufferBuilder},
    buffer::BooleanBuffer,
};
use async_trait::async_trait;
use roaring::RoaringTreemap;
use thalweg_connector_core::error::Result;

use super::description::DataFile;

/// Loads what [`DataFile::deletes`] describes.
#[async_trait]
pub trait LoadDeletes: Send + Sync {
    /// Called once for each split of a file that has deletes.
    async fn load(&self, file: &DataFile) -> Result<Deletes>;
}

/// The deleted rows of one file.
#[derive(Clone, Default)]
pub struct Deletes {
    /// The positions in the file, counted from 0.
    pub positions: Arc<RoaringTreemap>,
    pub filters: Vec<Arc<dyn RowFilter>>,
}

/// Deletes rows by their values, as Iceberg's equality deletes do.
pub trait RowFilter: Send + Sync {
    /// Returns the indices of the scan's columns that the filter compares. They need not be projected.
    fn columns(&self) -> &[usize];
    /// Returns the mask of the rows to keep, given the values of the compared columns.
    fn keep(&self, columns: &[ArrayRef]) -> Result<BooleanBuffer>;
}

impl Deletes {
    /// Returns the mask of the rows at `positions` that are neither deleted nor before the position `from`.
    /// If only some are `selected`, the mask and the columns have only those.
    pub(super) fn keep(
        &self,
        positions: Range<u64>,
        selected: Option<&[u32]>,
        from: u64,
        column: impl Fn(usize) -> Result<ArrayRef>,
    ) -> Result<BooleanBuffer> {
        let (rows, first) =
            ((positions.end - positions.start) as usize, from.clamp(positions.start, positions.end));
        let mut kept = BooleanBufferBuilder::new(rows);
        kept.append_n((first - positions.start) as usize, false);
        kept.append_n((positions.end - first) as usize, true);
        let mut deleted = self.positions.iter();
        deleted.advance_to(first);
        for position in deleted.take_while(|position| *position < positions.end) {
            kept.set_bit((position - positions.start) as usize, false);
        }
        let kept = match selected {
            Some(rows) => BooleanBuffer::collect_bool(rows.len(), |index| kept.get_bit(rows[index] as usize)),
            None => kept.finish(),
        };
        self.filters.iter().try_fold(kept, |kept, filter| {
            let columns = filter.columns().iter().map(|index| column(*index)).collect::<Result<Vec<_>>>()?;
            Ok(&kept & &filter.keep(&columns)?)
        })
    }
}
