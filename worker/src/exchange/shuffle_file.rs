//! Shuffle files, which hold the output of a blocking edge. A producer writes one file, and keeps an index
//! with the position and checksum of each subpartition's segments. A segment is one or more blocks.
//!
//! Blocks are appended as they fill up, so a producer's memory does not grow with its output. If they are
//! small, the file is rewritten at the end in the order of the subpartitions, and they are merged.
//!
//! The index exists only in memory, so the file is useless once the worker exits. The file is deleted when
//! the last reference is dropped, so it never disappears under a reader.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use arrow::{array::RecordBatch, datatypes::SchemaRef, error::ArrowError};
use xxhash_rust::xxh3::xxh3_64;

use super::packed::{MEMORY_BYTES_MAX, PackedFormat};

const WRITE_BUFFER_BYTES: usize = 256 << 10;
/// A disk spends more time on finding a smaller segment than on reading it.
const SEGMENT_BYTES_MIN: u64 = 32 << 10;

/// A failure to write or read a shuffle file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot {verb} the shuffle file `{}`", path.display())]
    Io {
        /// Either `write` or `read`.
        verb: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("no space is left in `{}` for shuffle files; free some or set `io.tmp.dirs` to a larger disk", folder.display())]
    DiskFull { folder: PathBuf, source: io::Error },
    #[error("the shuffle file `{}` is corrupt: the checksum of {length} bytes at {offset} does not match", path.display())]
    Corrupt { path: PathBuf, offset: u64, length: u32 },
    #[error("cannot encode a batch for a shuffle file")]
    Encode(#[from] ArrowError),
}

impl Error {
    fn write(path: &Path, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Error::DiskFull { folder: path.parent().unwrap_or(path).to_owned(), source }
            }
            _ => Error::Io { verb: "write", path: path.to_owned(), source },
        }
    }
}

/// Consecutive blocks of one subpartition, with one checksum.
#[derive(Debug, Clone, Copy)]
pub struct Segment {
    pub offset: u64,
    pub length: u32,
    checksum: u32,
}

impl Segment {
    fn end(&self) -> u64 {
        self.offset + u64::from(self.length)
    }
}

/// A finished shuffle file and its index. It holds no file descriptor.
#[derive(Debug)]
pub struct ShuffleFile {
    path: TemporaryPath,
    /// Ordered by subpartition, and then by offset.
    segments: Box<[Segment]>,
    /// The position in `segments` at which each subpartition starts, followed by their number.
    starts: Box<[u32]>,
}

impl ShuffleFile {
    /// Returns the segments of some subpartitions, or `None` if the file has no such subpartitions.
    pub fn segments(&self, subpartitions: Range<usize>) -> Option<&[Segment]> {
        let (start, end) = (self.starts.get(subpartitions.start)?, self.starts.get(subpartitions.end)?);
        self.segments.get(*start as usize..*end as usize)
    }

    /// Appends the bytes of segments to `out`, and verifies their checksums. This blocks.
    pub fn read(&self, segments: &[Segment], out: &mut Vec<u8>) -> Result<(), Error> {
        self.path.read(&self.path.open()?, segments, out)
    }

    /// Returns the file's location on the local disk.
    pub fn path(&self) -> &Path {
        &self.path.0
    }
}

/// The path of a file that is removed on drop.
#[derive(Debug)]
struct TemporaryPath(PathBuf);

impl TemporaryPath {
    fn open(&self) -> Result<File, Error> {
        File::open(&self.0).map_err(|source| self.read_error(source))
    }

    fn read(&self, file: &File, segments: &[Segment], out: &mut Vec<u8>) -> Result<(), Error> {
        for adjacent in segments.chunk_by(|segment, next| segment.end() == next.offset) {
            let (start, offset) = (out.len(), adjacent[0].offset);
            out.resize(start + (adjacent[adjacent.len() - 1].end() - offset) as usize, 0);
            file.read_exact_at(&mut out[start..], offset).map_err(|source| self.read_error(source))?;
            for segment in adjacent {
                let bytes = &out[start + (segment.offset - offset) as usize..][..segment.length as usize];
                if checksum(bytes) != segment.checksum {
                    let Segment { offset, length, .. } = *segment;
                    return Err(Error::Corrupt { path: self.0.clone(), offset, length });
                }
            }
        }
        Ok(())
    }

    fn read_error(&self, source: io::Error) -> Error {
        Error::Io { verb: "read", path: self.0.clone(), source }
    }
}

impl Drop for TemporaryPath {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "cannot remove a shuffle file");
        }
    }
}

fn checksum(bytes: &[u8]) -> u32 {
    xxh3_64(bytes) as u32
}

/// Writes a shuffle file. Dropping an unfinished writer deletes the file.
pub struct ShuffleWriter {
    format: PackedFormat,
    file: SegmentWriter,
    /// The size of each subpartition's rows in memory.
    memory_bytes: Vec<u64>,
}

impl ShuffleWriter {
    /// Creates the file, which must not exist yet.
    pub fn create(path: PathBuf, schema: SchemaRef, subpartitions: usize) -> Result<Self, Error> {
        let file = SegmentWriter::create(path)?;
        Ok(Self { format: PackedFormat::new(schema), file, memory_bytes: vec![0; subpartitions] })
    }

    /// Appends a batch whose rows take `memory_bytes` to a subpartition, and returns its encoded size.
    pub fn write(
        &mut self,
        subpartition: usize,
        batch: &RecordBatch,
        memory_bytes: usize,
    ) -> Result<u64, Error> {
        let (offset, rows) = (self.file.offset, batch.num_rows());
        let block_rows = self.format.block_rows(rows, memory_bytes);
        for start in (0..rows).step_by(block_rows) {
            let part = batch.slice(start, block_rows.min(rows - start));
            let part_bytes = memory_bytes * part.num_rows() / rows;
            self.file.append(subpartition, &self.format.encode(&part, part_bytes)?, part_bytes)?;
            self.memory_bytes[subpartition] += part_bytes as u64;
        }
        Ok(self.file.offset - offset)
    }

    /// Completes the file. Returns it with the size of each subpartition's rows in memory.
    pub fn finish(self) -> Result<(ShuffleFile, Vec<u64>), Error> {
        let Self { mut file, memory_bytes, .. } = self;
        file.flush()?;
        file.written.sort_by_key(|written| written.subpartition);
        let count = file.written.len();
        if file.offset < SEGMENT_BYTES_MIN * count as u64 && 2 * mergeable(&file.written).count() < count {
            file = file.merged()?;
        }
        let SegmentWriter { path, written, .. } = file;
        let start =
            |subpartition| written.partition_point(|written| written.subpartition < subpartition) as u32;
        let starts = (0..=memory_bytes.len() as u32).map(start).collect();
        let segments = written.iter().map(|written| written.segment).collect();
        Ok((ShuffleFile { path, segments, starts }, memory_bytes))
    }
}

struct SegmentWriter {
    file: BufWriter<File>,
    path: TemporaryPath,
    written: Vec<WrittenSegment>,
    offset: u64,
}

struct WrittenSegment {
    segment: Segment,
    subpartition: u32,
    memory_bytes: u32,
}

impl SegmentWriter {
    fn create(path: PathBuf) -> Result<Self, Error> {
        let file = File::create_new(&path).map_err(|source| Error::write(&path, source))?;
        let file = BufWriter::with_capacity(WRITE_BUFFER_BYTES, file);
        Ok(Self { file, path: TemporaryPath(path), written: Vec::new(), offset: 0 })
    }

    fn append(&mut self, subpartition: usize, bytes: &[u8], memory_bytes: usize) -> Result<(), Error> {
        self.file.write_all(bytes).map_err(|source| Error::write(&self.path.0, source))?;
        let length = u32::try_from(bytes.len()).expect("blocks are far smaller than 4 GiB");
        let segment = Segment { offset: self.offset, length, checksum: checksum(bytes) };
        let (subpartition, memory_bytes) = (subpartition as u32, memory_bytes.min(MEMORY_BYTES_MAX) as u32);
        self.written.push(WrittenSegment { segment, subpartition, memory_bytes });
        self.offset = segment.end();
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Error> {
        self.file.flush().map_err(|source| Error::write(&self.path.0, source))
    }

    /// Copies the blocks to a new file with fewer segments, without decoding them.
    fn merged(self) -> Result<Self, Error> {
        let mut merged = Self::create(self.path.0.with_extension("merged.shuffle"))?;
        let (file, mut bytes) = (self.path.open()?, Vec::new());
        for group in mergeable(&self.written) {
            let segments: Vec<_> = group.iter().map(|written| written.segment).collect();
            bytes.clear();
            self.path.read(&file, &segments, &mut bytes)?;
            let memory_bytes = group.iter().map(|written| written.memory_bytes as usize).sum();
            merged.append(group[0].subpartition as usize, &bytes, memory_bytes)?;
        }
        merged.flush()?;
        Ok(merged)
    }
}

/// Groups segments that are ordered by subpartition. The groups stay small enough to be dealt evenly to the
/// consumers that share a subpartition.
fn mergeable(written: &[WrittenSegment]) -> impl Iterator<Item = &[WrittenSegment]> {
    let size = |written: &WrittenSegment| written.memory_bytes.max(written.segment.length) as usize;
    let mut group_bytes = 0;
    written.chunk_by(move |last, next| {
        group_bytes += size(last);
        let fits = last.subpartition == next.subpartition && group_bytes + size(next) <= MEMORY_BYTES_MAX;
        if !fits {
            group_bytes = 0;
        }
        fits
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{
        array::{ArrayRef, AsArray as _, Int64Array},
        buffer::Buffer,
        datatypes::Int64Type,
    };

    use super::*;

    fn batch(numbers: Range<i64>) -> RecordBatch {
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(numbers));
        RecordBatch::try_from_iter([("n", numbers)]).unwrap()
    }

    fn written(
        folder: &Path,
        batches: impl IntoIterator<Item = (usize, Range<i64>)>,
    ) -> (ShuffleFile, Vec<u64>) {
        let mut writer = ShuffleWriter::create(folder.join("a.shuffle"), batch(0..0).schema(), 3).unwrap();
        for (subpartition, rows) in batches {
            let rows = batch(rows);
            assert!(writer.write(subpartition, &rows, 8 * rows.num_rows()).unwrap() > 0);
        }
        writer.finish().unwrap()
    }

    fn read(file: &ShuffleFile, subpartition: usize) -> Result<Vec<i64>, Error> {
        let (format, mut bytes) = (PackedFormat::new(batch(0..0).schema()), Vec::new());
        file.read(file.segments(subpartition..subpartition + 1).unwrap(), &mut bytes)?;
        let rows = format.decode(&format.split(&Buffer::from_vec(bytes))?)?;
        Ok(rows.column(0).as_primitive::<Int64Type>().values().to_vec())
    }

    #[test]
    fn each_subpartition_reads_its_own_rows_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let (file, sizes) = written(folder.path(), [(2, 0..300_000), (0, 5..6), (2, 300_000..300_500)]);
        assert_eq!(read(&file, 0).unwrap(), [5]);
        assert!(read(&file, 1).unwrap().is_empty());
        assert!(read(&file, 2).unwrap().into_iter().eq(0..300_500));
        assert_eq!(sizes, [8, 0, 8 * 300_500]);
        assert!(file.segments(3..4).is_none());
    }

    #[test]
    fn small_blocks_are_merged_up_to_the_size_of_a_large_one() {
        let folder = tempfile::tempdir().unwrap();
        let batches = (0..200).flat_map(|n| [(2, n * 1000..n * 1000 + 1000), (1, n..n + 1)]);
        let (file, _) = written(folder.path(), batches);
        assert_eq!([0, 1, 2].map(|index| file.segments(index..index + 1).unwrap().len()), [0, 1, 2]);
        assert!(read(&file, 1).unwrap().into_iter().eq(0..200));
        assert!(read(&file, 2).unwrap().into_iter().eq(0..200_000));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        drop(file);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn every_flipped_bit_and_a_short_file_are_seen() {
        let folder = tempfile::tempdir().unwrap();
        let (file, _) = written(folder.path(), [(2, 0..10), (2, 10..20)]);
        let bytes = fs::read(file.path()).unwrap();
        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            fs::write(file.path(), damaged).unwrap();
            assert!(matches!(read(&file, 2), Err(Error::Corrupt { .. })));
        }
        fs::write(file.path(), &bytes[..10]).unwrap();
        assert!(matches!(read(&file, 2), Err(Error::Io { verb: "read", .. })));
    }

    #[test]
    fn a_full_disk_names_the_directory() {
        let full = Error::write(Path::new("/disk/a.shuffle"), io::ErrorKind::StorageFull.into());
        assert!(full.to_string().starts_with("no space is left in `/disk`"), "{full}");
    }
}
