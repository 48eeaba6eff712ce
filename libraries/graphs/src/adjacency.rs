//! A subtask's part of the graph: the neighbors of its own vertices, in chunks that may spill.

use std::{mem, ops::Range};

use arrow::buffer::Buffer;
use thalweg_library::{Blocks, Result, Subtask};

use crate::{
    chunk::{Chunk, ChunkBuilder, Row},
    dictionary::Dictionary,
    edges::{Edge, EdgeTable, Vertices},
    mirrors::Mirrors,
    ranges::Ranges,
    shuffle::{CHUNKS, ChunkLayout, Direction, LocalEdges},
};

/// The neighbors in the chunks are positions in `mirrors`.
pub struct Adjacency {
    pub dictionary: Dictionary,
    pub digest: u64,
    /// The vertices of each subtask.
    pub owners: Ranges,
    pub own: Range<u32>,
    /// The own vertices and their neighbors.
    pub mirrors: Mirrors,
    /// The vertices of each chunk of all subtasks.
    pub chunk_ranges: Ranges,
    /// The index in `chunk_ranges` of this subtask's first chunk.
    first_chunk: usize,
    pub is_weighted: bool,
    chunks: Blocks,
}

impl Adjacency {
    /// Collective: reads the edge table, and reserves `bytes_per_mirror` for the algorithm's arrays.
    pub fn load(
        subtask: &mut Subtask,
        table: EdgeTable,
        direction: Direction,
        bytes_per_mirror: usize,
    ) -> Result<Self> {
        let mut blocks = Blocks::default();
        let Vertices { dictionary, numbers, digest } =
            table.read(subtask, |subtask, edges, _| blocks.push(subtask, edges))?;
        let mut input = LocalEdges { blocks, numbers, is_weighted: table.is_weighted, direction };
        let layout = ChunkLayout::new(subtask, &mut input, dictionary.vertex_count())?;
        let owners = layout.owners();
        let (own, first_chunk) = (owners.get(subtask.index()), subtask.index() * CHUNKS);
        let is_weighted = input.has_weighted_rows();

        // Sorting a chunk holds its edges as they arrived, the sorted edges, and their encoding.
        let largest = layout.chunk_sizes[first_chunk..][..CHUNKS].iter().max().copied().unwrap_or(0);
        subtask.reserve(largest * if is_weighted { 40 } else { 16 }, "sorting the edges of the graph")?;
        let (mut received, neighbors) = input.shuffle(subtask, &layout)?;
        let mirrors = Mirrors::new(subtask, &owners, neighbors)?;
        let bytes = mirrors.len() * (8 + bytes_per_mirror) + owners.end() as usize / 5;
        subtask.reserve(bytes, "storing the values of the vertices")?;
        let mut chunks = Blocks::default();
        for chunk in 0..CHUNKS {
            let (edges, vertices) =
                (received.take(subtask, chunk)?, layout.chunk_ranges.get(first_chunk + chunk));
            chunks.push(subtask, group_by_source(&edges, is_weighted, vertices, &mirrors).encode())?;
        }
        let chunk_ranges = layout.chunk_ranges;
        Ok(Self { dictionary, digest, owners, own, mirrors, chunk_ranges, first_chunk, is_weighted, chunks })
    }

    /// Returns the position in `mirrors` of the first own vertex. The others follow it.
    pub fn own_position(&self) -> usize {
        self.mirrors.position(self.own.start) as usize
    }

    /// Returns one of this subtask's chunks, and the positions of its vertices in `mirrors`.
    pub fn chunk(&mut self, index: usize) -> Result<(Chunk, Range<usize>)> {
        let vertices = self.chunk_ranges.get(self.first_chunk + index);
        let first = self.mirrors.position(vertices.start) as usize;
        Ok((Chunk::new(self.chunks.get(index)?), first..first + vertices.len()))
    }

    /// Returns which of this subtask's chunks has the vertex, if it is an own vertex.
    pub fn chunk_of(&self, vertex: u32) -> Option<usize> {
        self.own.contains(&vertex).then(|| self.chunk_ranges.index_of(vertex) - self.first_chunk)
    }

    /// Returns whether some of this subtask's chunks are on disk.
    pub fn has_spilled(&self) -> bool {
        self.chunks.has_spilled()
    }

    /// Visits the row of each own vertex, with the vertex's index among the own vertices.
    #[inline]
    pub fn for_each_row(&mut self, mut visit: impl FnMut(usize, Row)) -> Result<()> {
        let mut index = 0;
        for chunk in 0..CHUNKS {
            for row in Chunk::new(self.chunks.get(chunk)?).rows() {
                visit(index, row);
                index += 1;
            }
        }
        Ok(())
    }

    /// Lets `edit` change the neighbors and weights of each own vertex, whose index it gets too.
    pub fn edit_rows(
        &mut self,
        subtask: &mut Subtask,
        mut edit: impl FnMut(usize, &mut Vec<(u32, f64)>),
    ) -> Result<()> {
        let (mut old, mut entries, mut index) = (mem::take(&mut self.chunks), Vec::new(), 0);
        for chunk in 0..CHUNKS {
            let mut edited = ChunkBuilder::new(self.is_weighted);
            for row in Chunk::new(old.take(subtask, chunk)?).rows() {
                entries.extend(row.iter());
                edit(index, &mut entries);
                edited.push_row(entries.drain(..));
                index += 1;
            }
            self.chunks.push(subtask, edited.encode())?;
        }
        Ok(())
    }
}

/// A counting sort of the edges whose sources are `vertices`.
fn group_by_source(
    blocks: &[Buffer],
    is_weighted: bool,
    vertices: Range<u32>,
    mirrors: &Mirrors,
) -> ChunkBuilder {
    let edges = || blocks.iter().flat_map(|block| Edge::decode_all(block, is_weighted));
    let mut offsets = vec![0; vertices.len() + 1];
    edges().for_each(|edge| offsets[(edge.source - vertices.start) as usize] += 1);
    let mut count = 0;
    for offset in &mut offsets {
        count += *offset;
        *offset = count;
    }
    // Each offset is now the end of its row, and moves to the start as the row fills.
    let mut neighbors = vec![0; count as usize];
    let mut weights = vec![0.0; if is_weighted { count as usize } else { 0 }];
    edges().for_each(|edge| {
        let offset = &mut offsets[(edge.source - vertices.start) as usize];
        *offset -= 1;
        neighbors[*offset as usize] = mirrors.position(edge.target);
        if let Some(weight) = edge.weight {
            weights[*offset as usize] = weight;
        }
    });
    ChunkBuilder { offsets, neighbors, weights: Some(weights) }
}
