//! The data that a subtask reads again in each round.

use std::{fs::File, os::unix::fs::FileExt as _};

use arrow::{
    buffer::{Buffer, MutableBuffer},
    datatypes::ArrowNativeType,
};

use crate::{Result, Subtask};

/// A list of blocks of bytes. Blocks that do not fit into memory are spilled to a file.
/// About a megabyte is a good size for a block.
#[derive(Default)]
pub struct Blocks {
    blocks: Vec<Block>,
    file: Option<File>,
    file_bytes: u64,
    /// The block that was last read from the file. Its allocation is used for the next.
    last_read: Option<Buffer>,
}

enum Block {
    InMemory(Buffer),
    OnDisk { offset: u64, bytes: usize },
    Taken,
}

impl Blocks {
    /// Adds a block, and spills the block if memory is short.
    pub fn push(&mut self, subtask: &mut Subtask, block: Buffer) -> Result<()> {
        if subtask.runtime.try_reserve(block.len(), true) {
            self.blocks.push(Block::InMemory(block));
            return Ok(());
        }
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(subtask.runtime.spill_file()?),
        };
        file.write_all_at(&block, self.file_bytes)?;
        subtask.runtime.count_spilled(block.len() as u64);
        self.blocks.push(Block::OnDisk { offset: self.file_bytes, bytes: block.len() });
        self.file_bytes += block.len() as u64;
        Ok(())
    }

    /// Returns the number of blocks, taken ones included.
    pub fn len(&self) -> usize {
        self.blocks.len()
    }

    /// Returns whether no block was added.
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Returns whether a block was written to the file.
    pub fn has_spilled(&self) -> bool {
        self.file.is_some()
    }

    /// Returns a block, with its alignment. Drop it before the next call, which can then use its memory.
    pub fn get(&mut self, index: usize) -> Result<Buffer> {
        let (file, offset, bytes) = match (&self.blocks[index], &self.file) {
            (Block::InMemory(block), _) => return Ok(block.clone()),
            (Block::OnDisk { offset, bytes }, Some(file)) => (file, *offset, *bytes),
            _ => panic!("block {index} was taken"),
        };
        let reused = self.last_read.take().and_then(|block| block.into_mutable().ok());
        let mut block = reused.unwrap_or_else(|| MutableBuffer::new(bytes));
        block.resize(bytes, 0);
        file.read_exact_at(&mut block, offset)?;
        Ok(self.last_read.insert(block.into()).clone())
    }

    /// Changes the values of a block in place. No buffer that [`Self::get`] returned for it may be alive.
    pub fn update<T: ArrowNativeType, R>(
        &mut self,
        index: usize,
        change: impl FnOnce(&mut [T]) -> R,
    ) -> Result<R> {
        let block = self.get(index)?;
        let owner = match &mut self.blocks[index] {
            Block::InMemory(owner) => owner,
            _ => self.last_read.get_or_insert_default(),
        };
        *owner = Buffer::default();
        let mut block = block.into_mutable().expect("nothing else refers to the block");
        let result = change(block.typed_data_mut());
        *owner = block.into();
        if let (Block::OnDisk { offset, .. }, Some(file), Some(block)) =
            (&self.blocks[index], &self.file, &self.last_read)
        {
            file.write_all_at(block, *offset)?;
        }
        Ok(result)
    }

    /// Returns a block for the last time, and releases its memory.
    pub fn take(&mut self, subtask: &mut Subtask, index: usize) -> Result<Buffer> {
        let block = self.get(index)?;
        if let Block::InMemory(_) = std::mem::replace(&mut self.blocks[index], Block::Taken) {
            subtask.runtime.release(block.len(), true);
        }
        Ok(block)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Iteration, testing::Cluster};

    struct ReadsTwice;

    impl Iteration for ReadsTwice {
        fn run(&self, subtask: &mut Subtask) -> Result<()> {
            let (mut blocks, values) = (Blocks::default(), |index| vec![index as u64; index * 7 % 10]);
            (0..20).try_for_each(|index| blocks.push(subtask, Buffer::from_vec(values(index))))?;
            assert!(blocks.file_bytes > 0 && blocks.file_bytes < 720, "{}", blocks.file_bytes);
            for index in 0..blocks.len() {
                assert_eq!(blocks.get(index)?.typed_data::<u64>(), values(index));
                blocks.update(index, |values: &mut [u64]| values.fill(99))?;
            }
            for index in 0..blocks.len() {
                assert_eq!(blocks.take(subtask, index)?.typed_data::<u64>(), vec![99; values(index).len()]);
            }
            assert!(subtask.runtime.try_reserve(200, true), "taken blocks hold no memory");
            Ok(())
        }
    }

    #[test]
    fn blocks_beyond_the_memory_come_back_from_the_disk() {
        Cluster { block_bytes_max: 200, ..Cluster::new(1) }.run(&ReadsTwice, &[]).unwrap();
    }
}
