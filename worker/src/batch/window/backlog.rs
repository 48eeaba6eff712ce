//! Columns of consecutive rows that a window still needs, in memory while they fit and otherwise on disk.
//!
//! Rows are numbered from the start of the input. They are added at the end, read through cursors, and
//! released from the start.

use std::{
    collections::VecDeque,
    ops::Range,
    sync::{Arc, Weak},
};

use arrow::{
    array::{ArrayRef, ArrowPrimitiveType, AsArray as _, BooleanArray, PrimitiveArray, RecordBatch},
    compute::concat_batches,
};
use datafusion::{error::Result, execution::memory_pool::MemoryReservation};

use crate::{
    batch::{run::Run, spill_file::SpillFile},
    own_bytes::{column_bytes, compacted_column},
};

/// A short frame reaches into the batches before and after the current one. Those never spill.
const UNSPILLED_BLOCKS: usize = 3;

/// The memory that all backlogs of one window share.
#[derive(Clone)]
pub struct SharedReservation {
    run: Run,
    reservation: Arc<MemoryReservation>,
}

/// Blocks of rows, in order.
pub struct Backlog {
    blocks: VecDeque<(Range<usize>, Stored)>,
    end: usize,
    /// The file is deleted with its last block.
    file: Weak<SpillFile>,
    memory: SharedReservation,
}

enum Stored {
    InMemory { columns: Vec<ArrayRef>, bytes: usize },
    Spilled { file: Arc<SpillFile>, bytes: Range<u64> },
}

/// The columns of a block, in the form in which a cursor reads them.
pub trait Block: Send {
    /// Downcasts the columns.
    fn of(columns: Vec<ArrayRef>) -> Self;
}

/// Keeps the block that was read last, even after the backlog has released it.
pub struct Cursor<B>(Option<(Range<usize>, B)>);

impl SharedReservation {
    /// Starts with nothing reserved.
    pub fn new(run: &Run) -> Self {
        Self { run: run.clone(), reservation: Arc::new(run.reserve()) }
    }

    /// Returns an empty reservation for what a kernel holds outside its backlogs.
    pub fn separate(&self) -> MemoryReservation {
        self.reservation.new_empty()
    }
}

impl Backlog {
    /// Starts with no rows.
    pub fn new(memory: &SharedReservation) -> Self {
        Self { blocks: VecDeque::new(), end: 0, file: Weak::new(), memory: memory.clone() }
    }

    /// Returns the number of the next row to be added.
    pub fn end(&self) -> usize {
        self.end
    }

    /// Returns the rows of the oldest block.
    pub fn oldest(&self) -> Option<Range<usize>> {
        self.blocks.front().map(|(rows, _)| rows.clone())
    }

    /// Adds a block of at least one column.
    pub fn push(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let rows = self.end..self.end + columns[0].len();
        if rows.is_empty() {
            return Ok(());
        }
        let SharedReservation { run, reservation } = &self.memory;
        let stored = if self.blocks.len() < UNSPILLED_BLOCKS || run.may_keep(reservation.size()) {
            let columns = columns.iter().map(compacted_column).collect::<Result<Vec<_>, _>>()?;
            let bytes = columns.iter().map(column_bytes).sum();
            reservation.grow(bytes);
            Stored::InMemory { columns, bytes }
        } else {
            let fields = columns.iter().map(|column| ("", Arc::clone(column), true));
            let batch = RecordBatch::try_from_iter_with_nullable(fields)?;
            let file = self.file.upgrade().map_or_else(|| SpillFile::create(batch.schema(), run), Ok)?;
            self.file = Arc::downgrade(&file);
            Stored::Spilled { bytes: file.write(&batch)?, file }
        };
        self.end = rows.end;
        self.blocks.push_back((rows, stored));
        Ok(())
    }

    /// Returns the rows and columns of the block that has `row`.
    pub fn block(&self, row: usize) -> Result<(Range<usize>, Vec<ArrayRef>)> {
        let (rows, stored) = &self.blocks[self.blocks.partition_point(|(rows, _)| rows.end <= row)];
        assert!(rows.contains(&row), "a row is read after its release");
        let columns = match stored {
            Stored::InMemory { columns, .. } => columns.clone(),
            Stored::Spilled { file, bytes } => {
                let parts = file.read(bytes.clone())?;
                concat_batches(parts[0].schema_ref(), &parts)?.into_parts().1
            }
        };
        Ok((rows.clone(), columns))
    }

    /// Drops the blocks that have no row from `row` on.
    pub fn release_before(&mut self, row: usize) {
        let released = self.blocks.partition_point(|(rows, _)| rows.end <= row);
        for (_, stored) in self.blocks.drain(..released) {
            if let Stored::InMemory { bytes, .. } = stored {
                self.memory.reservation.shrink(bytes);
            }
        }
    }
}

impl<B: Block> Cursor<B> {
    /// Starts without a block.
    pub fn new() -> Self {
        Self(None)
    }

    /// Returns the rows and columns of the block that has `row`.
    #[inline(always)]
    pub fn seek(&mut self, backlog: &Backlog, row: usize) -> Result<&(Range<usize>, B)> {
        if !self.0.as_ref().is_some_and(|(rows, _)| rows.contains(&row)) {
            self.load(backlog, row)?;
        }
        Ok(self.0.as_ref().expect("the block was loaded above"))
    }

    /// Calls `visit` with each block that has some of `rows`, and with their positions in the block.
    #[inline(always)]
    pub fn read(
        &mut self,
        backlog: &Backlog,
        mut rows: Range<usize>,
        mut visit: impl FnMut(&B, Range<usize>) -> Result<()>,
    ) -> Result<()> {
        while !rows.is_empty() {
            let (held, block) = self.seek(backlog, rows.start)?;
            visit(block, rows.start - held.start..rows.end.min(held.end) - held.start)?;
            rows.start = held.end;
        }
        Ok(())
    }

    #[cold]
    fn load(&mut self, backlog: &Backlog, row: usize) -> Result<()> {
        let (rows, columns) = backlog.block(row)?;
        self.0 = Some((rows, B::of(columns)));
        Ok(())
    }
}

impl<T: ArrowPrimitiveType> Cursor<PrimitiveArray<T>> {
    /// Returns the value of `row` in the first column.
    #[inline(always)]
    pub fn value(&mut self, backlog: &Backlog, row: usize) -> Result<T::Native> {
        let (rows, block) = self.seek(backlog, row)?;
        Ok(block.values()[row - rows.start])
    }
}

impl Block for Vec<ArrayRef> {
    fn of(columns: Vec<ArrayRef>) -> Self {
        columns
    }
}

impl Block for BooleanArray {
    fn of(columns: Vec<ArrayRef>) -> Self {
        columns[0].as_boolean().clone()
    }
}

impl<T: ArrowPrimitiveType> Block for PrimitiveArray<T> {
    fn of(columns: Vec<ArrayRef>) -> Self {
        columns[0].as_primitive().clone()
    }
}
