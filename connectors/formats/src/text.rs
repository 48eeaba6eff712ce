//! The file reader shared by CSV and JSON.
//!
//! It shows the start of the file to the decoder, then has it decode one block of whole records at a time. A
//! block that fails is halved until the malformed records are found, to report or skip them.

use std::collections::VecDeque;

use arrow::{array::RecordBatch, compute::concat_batches};
use bytes::Bytes;
use datafusion::physical_plan::metrics::Count;
use futures::{
    StreamExt, TryStreamExt,
    future::ready,
    stream::{self, BoxStream},
};
use thalweg_connector_core::error::{Error, Result};

pub use crate::blocks::{DamagePolicy, TextRange, vanished};
use crate::{
    ahead::ahead,
    blocks::{Blocks, CHUNK_BYTES, HEAD_BYTES},
    inferred, look_back,
    malformed::{Decoded, Malformed},
    records::{Framing, Quoting, Scanner, line_ends},
    schema, signature,
};

/// Blocks are cut for about this many rows. That is a little less than the usual batch size, because a larger
/// batch has to be sliced and its strings copied.
const BLOCK_ROWS: usize = 7800;
const UNEXPECTED_HEADER: &str = "the first line is a header that names the columns, but the table reads it as a row; set `csv.header` to `true`";

/// What the first record of a file seems to be, in a table that expects no header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstRecord {
    Row,
    /// It has a word in every field. If those do not fit the columns, it is probably a header.
    Words,
    /// It names the table's columns.
    Header,
}

/// Decodes blocks of records from a text file into batches.
pub trait DecodeRecords: Send {
    /// Returns the format's name, which is also the prefix of its options.
    fn format(&self) -> &'static str;
    /// Returns the syntax needed to find record boundaries.
    fn quoting(&self) -> Quoting;
    /// Returns the number of header records at the start of each file.
    fn header_records(&self) -> usize;
    /// Returns whether the format's `ignore-parse-errors` is set.
    fn skips_malformed(&self) -> bool;
    /// Decodes a block of whole records, or fails with a reason if any is malformed.
    fn decode(&mut self, block: &[u8]) -> Result<RecordBatch, String>;

    /// Returns whether a range may start in a field that holds line ends.
    fn may_span_lines(&self) -> bool {
        false
    }

    /// Decides from the first bytes of a file how it is divided into records.
    fn detect_framing(&mut self, _head: &[u8]) -> Framing {
        Framing::Lines(self.quoting())
    }

    /// Reads a header record. Returns `false` for a record that does not count, such as a comment.
    fn read_header(&mut self, _record: &[u8]) -> Result<bool, String> {
        Ok(true)
    }

    /// Judges the first record after any header records.
    fn judge_first(&mut self, _record: &[u8]) -> FirstRecord {
        FirstRecord::Row
    }

    /// Returns the fields that were met so far and that the table lacks, if its columns were inferred.
    fn unknown_fields(&self) -> &[String] {
        &[]
    }

    /// Returns the decoded columns that the header lacks.
    fn missing_columns(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Reads the records that start in the range. Skipped malformed records are counted in `skipped`.
pub fn read(
    range: TextRange,
    decoder: Box<dyn DecodeRecords>,
    skipped: Count,
) -> BoxStream<'static, Result<RecordBatch>> {
    let tolerates = decoder.skips_malformed();
    let rows = move |decoded| match decoded {
        Decoded::Rows(batch) => ready(Ok(Some(batch))),
        Decoded::Malformed(_) => {
            skipped.add(1);
            ready(Ok(None))
        }
    };
    decode(range, decoder, DamagePolicy { verifies: tolerates, tolerates }).try_filter_map(rows).boxed()
}

/// Like [`read`], but yields what it leaves out as well.
pub fn decode(
    range: TextRange,
    decoder: Box<dyn DecodeRecords>,
    policy: DamagePolicy,
) -> BoxStream<'static, Result<Decoded>> {
    let next = |mut reader: Reader| async move { Ok(reader.next().await?.map(|item| (item, reader))) };
    let opened = async move {
        let (is_first_range, overlaps_stages) = (range.range.start == 0, range.overlaps_stages());
        match Reader::open(range, decoder, policy).await {
            Ok(reader) => {
                reader.warn_of_missing_columns();
                let decoded = stream::try_unfold(reader, next).boxed();
                Ok(if overlaps_stages { ahead(decoded) } else { decoded })
            }
            Err(error) if policy.tolerates => {
                let file = Malformed { line: 1, reason: error.into_fault()?, record: None };
                // Every range meets the same fault, and only one reports it.
                Ok(stream::iter(is_first_range.then_some(Ok(Decoded::Malformed(file)))).boxed())
            }
            Err(error) => Err(error),
        }
    };
    stream::once(opened).try_flatten().boxed()
}

/// Reads only the file's header, and returns the decoded columns that it lacks.
pub(super) async fn missing_columns(file: TextRange, decoder: Box<dyn DecodeRecords>) -> Result<Vec<String>> {
    let reader = Reader::open(TextRange { range: 0..0, ..file }, decoder, DamagePolicy::default()).await?;
    Ok(reader.decoder.missing_columns())
}

struct Reader {
    range: TextRange,
    blocks: Blocks,
    framing: Framing,
    decoder: Box<dyn DecodeRecords>,
    tolerates: bool,
    /// The number of the next line, counted from the offset `first_line`.
    line: u64,
    first_line: u64,
    /// The size of a block with [`BLOCK_ROWS`] rows like the last ones.
    block_bytes: usize,
    /// The line of the file's first record, and what that seems to be. Only the first range knows it,
    /// until it has been decoded.
    first: Option<(u64, FirstRecord)>,
    /// Whether the file is an array whose `]` has not come yet.
    in_array: bool,
    /// What the last block gave and `next` has yet to return.
    pending: VecDeque<Decoded>,
    /// Ends the read after the rows before it, so that a stream can get as far as the fault.
    failure: Option<Failure>,
    has_ended: bool,
    warned_of_fields: bool,
}

/// A malformed record in a table that does not tolerate it.
struct Failure {
    line: u64,
    reason: String,
    is_header: bool,
}

impl Reader {
    async fn open(
        range: TextRange,
        mut decoder: Box<dyn DecodeRecords>,
        policy: DamagePolicy,
    ) -> Result<Self> {
        let chunk_bytes = if range.range.contains(&0) { CHUNK_BYTES } else { HEAD_BYTES };
        let blocks = Blocks::at_file_start(&range, chunk_bytes, policy).await?;
        signature::check(&range.url, blocks.head())?;
        let framing = decoder.detect_framing(blocks.head());
        let mut reader = Self {
            range,
            blocks,
            framing,
            decoder,
            tolerates: policy.tolerates,
            line: 1,
            first_line: 0,
            block_bytes: usize::MAX,
            first: None,
            in_array: false,
            pending: VecDeque::new(),
            failure: None,
            has_ended: false,
            warned_of_fields: false,
        };
        reader.read_header().await?;
        if reader.range.range.start == 0 {
            let head = reader.blocks.head();
            let record = &head[..framing.first_end(head).unwrap_or(head.len())];
            reader.first = Some((reader.line, reader.decoder.judge_first(record)));
        } else if reader.range.range.start > reader.blocks.offset && matches!(framing, Framing::Lines(_)) {
            reader.skip_to_range().await?;
        }
        Ok(reader)
    }

    /// Moves from the file's first record to the first that starts in the range.
    async fn skip_to_range(&mut self) -> Result<()> {
        let (first_record, place) = (self.blocks.offset, self.range.range.start - 1);
        let scanner = match self.decoder.may_span_lines() {
            true => {
                look_back::scanner_at(
                    &self.range,
                    self.decoder.quoting(),
                    first_record,
                    place,
                    self.tolerates,
                )
                .await?
            }
            false => Some(Scanner::new(Quoting::default())),
        };
        match scanner {
            Some(scanner) => self.blocks = Blocks::at_next_record(&self.range, scanner).await?,
            None => self.has_ended = true,
        }
        (self.line, self.first_line) = (1, self.blocks.offset);
        Ok(())
    }

    async fn read_header(&mut self) -> Result<()> {
        let mut left = self.decoder.header_records();
        while left > 0
            && let Some(record) = self.blocks.next_record(self.framing).await?
        {
            let invalid =
                |reason| Error::Invalid(format!("`{}`, line {}: {reason}", self.range.url, self.line));
            left -= usize::from(self.decoder.read_header(&record).map_err(invalid)?);
            self.line += line_ends(&record);
        }
        Ok(())
    }

    fn warn_of_missing_columns(&self) {
        let missing = self.decoder.missing_columns();
        if self.range.range.start == 0 && !missing.is_empty() {
            schema::warn_missing(&self.range.url, &missing);
        }
    }

    /// Returns the offset in the decompressed file before which this range's records start.
    fn end(&self) -> u64 {
        let range = &self.range.range;
        match self.framing {
            Framing::Lines(_) if range.end < self.range.file_bytes => range.end,
            // Objects cannot be found from the middle of a file, so its first range reads them all.
            Framing::Objects | Framing::Array if range.start > 0 || range.is_empty() => 0,
            _ => u64::MAX,
        }
    }

    async fn next(&mut self) -> Result<Option<Decoded>> {
        while self.pending.is_empty() && self.failure.is_none() && !self.has_ended {
            match self.blocks.next_block(self.framing, self.end(), self.block_bytes).await {
                Ok(Some(block)) => self.decode(&block)?,
                Ok(None) if self.in_array => {
                    self.has_ended = true;
                    self.reject(self.line, None, "the array does not end".to_owned());
                }
                Ok(None) => self.has_ended = true,
                Err(Error::Invalid(reason)) if self.tolerates && self.blocks.is_at_long_record() => {
                    let start = self.blocks.skip_long_record(self.framing).await?;
                    self.reject(self.line, Some(start), reason);
                    self.line += 1;
                }
                Err(error) if self.tolerates => {
                    self.has_ended = true;
                    self.reject(self.line, None, error.into_fault()?);
                }
                Err(error) => return Err(error),
            }
        }
        if let Some(decoded) = self.pending.pop_front() {
            return Ok(Some(decoded));
        }
        let Some(Failure { line, reason, is_header }) = self.failure.take() else { return Ok(None) };
        let line = line + self.range.lines_before(self.first_line).await?;
        let (path, place) = (self.range.url.clone(), format!("line {line}"));
        Err(match is_header {
            true => Error::Invalid(format!("`{path}`, {place}: {reason}")),
            false => Error::MalformedRow { path, place, format: self.decoder.format(), reason },
        })
    }

    fn decode(&mut self, block: &Bytes) -> Result<()> {
        let batch = match self.decoder.decode(block) {
            Ok(batch) => Some(batch),
            Err(_) => self.salvage(block)?,
        };
        if let Some((line, FirstRecord::Header)) = self.first.take() {
            tracing::warn!("`{}`, line {line}: {UNEXPECTED_HEADER}", self.range.url);
        }
        if !self.warned_of_fields {
            self.warned_of_fields = inferred::warn_of_fields(&self.range.url, self.decoder.unknown_fields());
        }
        self.line += line_ends(block);
        self.in_array = self.framing == Framing::Array && !block.trim_ascii_end().ends_with(b"]");
        if let Some(batch) = batch.filter(|batch| batch.num_rows() > 0) {
            self.block_bytes =
                (block.len().saturating_mul(BLOCK_ROWS) / batch.num_rows()).max(HEAD_BYTES as usize);
            self.pending.push_back(Decoded::Rows(batch));
        }
        Ok(())
    }

    /// Decodes the good records of a block that has malformed ones.
    fn salvage(&mut self, block: &Bytes) -> Result<Option<RecordBatch>> {
        let bounds: Vec<usize> =
            [0].into_iter().chain(self.framing.ends(block)).chain([block.len()]).collect();
        let (mut batches, mut line, mut counted) = (Vec::new(), self.line, 0);
        let mut pending = vec![&bounds[..]];
        while let Some(bounds) = pending.pop() {
            let records = &block[bounds[0]..bounds[bounds.len() - 1]];
            match self.decoder.decode(records) {
                Ok(batch) => batches.push(batch),
                Err(reason) if bounds.len() == 2 => {
                    let punctuation = match self.framing {
                        Framing::Lines(_) => 0,
                        Framing::Objects | Framing::Array => memchr::memchr(b'{', records).unwrap_or(0),
                    };
                    line += line_ends(&block[counted..bounds[0] + punctuation]);
                    counted = bounds[0] + punctuation;
                    // The fault may lie before the object, such as a `null` in the array.
                    let (before, object) = records.split_at(punctuation);
                    let spared = (punctuation > 0).then(|| self.decoder.decode(object).ok()).flatten();
                    let record = if spared.is_some() { before } else { object };
                    self.reject(line, Some(block.slice_ref(without_line_end(record))), reason);
                    if self.failure.is_some() {
                        break;
                    }
                    batches.extend(spared);
                }
                Err(_) => pending.extend([&bounds[bounds.len() / 2..], &bounds[..=bounds.len() / 2]]),
            }
        }
        let joined = batches.first().map(|first| concat_batches(first.schema_ref(), &batches));
        joined.transpose().map_err(|error| Error::Rows(error.into()))
    }

    /// Leaves out a record or the rest of the file, or sets `failure` if the table does not allow that.
    fn reject(&mut self, line: u64, record: Option<Bytes>, reason: String) {
        let first = self.first.take_if(|(at, _)| *at == line && record.is_some()).map(|(_, first)| first);
        let reason = match first {
            Some(FirstRecord::Header) => UNEXPECTED_HEADER.to_owned(),
            Some(FirstRecord::Words) => reason + " (if this line is a header, set `csv.header` to `true`)",
            Some(FirstRecord::Row) | None => reason,
        };
        if self.tolerates {
            return self.pending.push_back(Decoded::Malformed(Malformed { line, reason, record }));
        }
        self.failure = Some(Failure { line, reason, is_header: first == Some(FirstRecord::Header) });
    }
}

fn without_line_end(record: &[u8]) -> &[u8] {
    let record = record.strip_suffix(b"\n").unwrap_or(record);
    record.strip_suffix(b"\r").unwrap_or(record)
}
