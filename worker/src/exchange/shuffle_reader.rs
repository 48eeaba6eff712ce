//! Reads what one consumer needs from the shuffle files of one worker, for the network or for a local task.
//!
//! The blocks of many files are returned together in chunks, so that the number of reads on another thread,
//! frames and credits follows the bytes, and not the pairs of producers and consumers.

use std::{collections::VecDeque, sync::Arc};

use arrow::buffer::Buffer;
use futures::{Stream, stream};
use thalweg_graph::{
    exchange::{ResultPartitionId, SubpartitionRange},
    failure::chain,
};
use tokio::task::spawn_blocking;

use super::{
    fetch_failed::FetchFailed,
    shuffle_file::{Segment, ShuffleFile},
};

/// A chunk ends with the segment that takes it to this size.
const CHUNK_BYTES: usize = 256 << 10;

/// The same subpartitions of several files. No file stays open between two chunks.
#[derive(Default)]
pub struct ShuffleReader {
    files: VecDeque<FileRead>,
}

struct FileRead {
    partition: ResultPartitionId,
    file: Arc<ShuffleFile>,
    range: SubpartitionRange,
    /// The unread segments in the file's order, once reading has begun.
    unread: Option<VecDeque<Segment>>,
}

impl ShuffleReader {
    /// Adds a file, unless it has no rows in the range. Fails if it has no such subpartitions.
    pub fn add(
        &mut self,
        partition: ResultPartitionId,
        file: Arc<ShuffleFile>,
        range: SubpartitionRange,
    ) -> Result<(), FetchFailed> {
        match file.segments(range.start as usize..range.end as usize) {
            Some([]) => {}
            Some(_) => self.files.push_back(FileRead { partition, file, range, unread: None }),
            None => {
                let why = format!("it has no subpartitions {}..{}", range.start, range.end);
                return Err(FetchFailed { partition, why });
            }
        }
        Ok(())
    }

    /// Returns chunks of whole blocks. They are read on a blocking thread, one ahead of the consumer.
    pub fn chunks(self) -> impl Stream<Item = Result<Buffer, FetchFailed>> {
        let start = |mut reader: Self| {
            let partition = reader.files.front()?.partition;
            Some((partition, spawn_blocking(move || reader.next_chunk().map(|chunk| (chunk, reader)))))
        };
        stream::try_unfold(start(self), move |reading| async move {
            let Some((partition, reading)) = reading else { return Ok(None) };
            let (chunk, reader) =
                reading.await.map_err(|error| FetchFailed { partition, why: chain(&error) })??;
            Ok(Some((chunk, start(reader))))
        })
    }

    fn next_chunk(&mut self) -> Result<Buffer, FetchFailed> {
        let mut chunk = Vec::new();
        while chunk.len() < CHUNK_BYTES
            && let Some(FileRead { partition, file, range, unread }) = self.files.front_mut()
        {
            let unread = unread.get_or_insert_with(|| own_segments(*partition, file, *range));
            let (mut segments, mut bytes) = (Vec::new(), chunk.len());
            while bytes < CHUNK_BYTES
                && let Some(segment) = unread.pop_front()
            {
                bytes += segment.length as usize;
                segments.push(segment);
            }
            chunk.reserve(bytes - chunk.len());
            let read = file.read(&segments, &mut chunk);
            read.map_err(|error| FetchFailed { partition: *partition, why: chain(&error) })?;
            if unread.is_empty() {
                self.files.pop_front();
            }
        }
        Ok(Buffer::from_vec(chunk))
    }
}

/// Each producer starts dealing at another share, so that producers with one segment are spread evenly.
fn own_segments(
    partition: ResultPartitionId,
    file: &ShuffleFile,
    range: SubpartitionRange,
) -> VecDeque<Segment> {
    let all = file.segments(range.start as usize..range.end as usize).unwrap_or_default();
    let numbered = all.iter().zip(partition.producer.subtask.index as usize..);
    let mut own: Vec<_> =
        numbered.filter(|(_, number)| range.has_block(*number)).map(|(it, _)| *it).collect();
    own.sort_by_key(|segment| segment.offset);
    own.into()
}
