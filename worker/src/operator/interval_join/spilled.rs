//! The spilled rows of one side, in LSM tables that are dropped whole when their last row expires.
//!
//! A row's key in a table is its key hash, a page and its id. The rows of most keys are in page 0. A key with
//! many rows in one spill gets pages by time, so that a lookup reads only those that can match.

use std::{ops::RangeInclusive, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch, UInt64Array},
    compute::interleave_record_batch,
    datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type},
};
use datafusion::error::Result;

use super::time_index::{HashedRows, TimeBounds, covering, overlap};
use crate::state::{
    local_disk::LocalDisk,
    lsm::{LsmTable, Updates},
};

const PAGE_ROWS: usize = 128;
/// One read loads at most the operator's memory share divided by this.
const READ_DIVISOR: usize = 4;

/// The rows of one or more spills.
pub(super) struct SpilledRows {
    table: LsmTable,
    schema: SchemaRef,
    /// From the earliest to the latest time.
    pub span: RangeInclusive<i64>,
    /// For each spill that has any, the pages other than 0, by hash and time.
    pages: Vec<Vec<SpilledPage>>,
    page_count: u64,
    /// An upper estimate of the largest page, of those with number 0 and of the others.
    page_bytes: [usize; 2],
    read_bytes: usize,
}

struct SpilledPage {
    hash: u64,
    first_ms: i64,
    last_ms: i64,
    number: u64,
}

/// A key hash and a page number.
pub(super) type PageKey = (u64, u64);

impl SpilledRows {
    /// Creates an empty table that will have a row at `time_ms`.
    pub fn create(disk: &LocalDisk, schema: &SchemaRef, time_ms: i64) -> Result<Self> {
        let keys = ["hash", "page", "id"].map(|name| Arc::new(Field::new(name, DataType::UInt64, false)));
        let fields: Vec<_> = keys.iter().chain(schema.fields()).cloned().collect();
        Ok(Self {
            table: LsmTable::numbered(disk, Arc::new(Schema::new(fields)), keys.len(), false)?,
            schema: Arc::clone(schema),
            span: time_ms..=time_ms,
            pages: Vec::new(),
            page_count: 0,
            page_bytes: [0; 2],
            read_bytes: disk.share_bytes() / READ_DIVISOR,
        })
    }

    /// Writes batches of `bytes` in all. Each comes with the id of its first row.
    pub fn write(&mut self, batches: &[(u64, HashedRows)], bytes: usize) -> Result<()> {
        let mut sorted: Vec<(u64, i64, u32, u32)> = Vec::new();
        for ((_, rows), batch) in batches.iter().zip(0..) {
            self.span = covering(&self.span, &rows.span);
            let keys = rows.hashes.iter().zip(rows.times.iter()).zip(0..);
            sorted.extend(keys.map(|((hash, time), row)| (*hash, *time, batch, row)));
        }
        sorted.sort_unstable();
        let row_bytes = bytes.div_ceil(sorted.len().max(1));
        let mut numbers = Vec::with_capacity(sorted.len());
        let mut pages = Vec::new();
        let mut key_rows_max = 0;
        for key in sorted.chunk_by(|one, other| one.0 == other.0) {
            if key.len() <= PAGE_ROWS {
                key_rows_max = key_rows_max.max(key.len());
                numbers.resize(numbers.len() + key.len(), 0);
                continue;
            }
            for page in key.chunks(PAGE_ROWS) {
                self.page_count += 1;
                let (hash, first_ms, ..) = page[0];
                pages.push(SpilledPage {
                    hash,
                    first_ms,
                    last_ms: page[page.len() - 1].1,
                    number: self.page_count,
                });
                numbers.resize(numbers.len() + page.len(), self.page_count);
            }
        }
        self.page_bytes[0] += key_rows_max * row_bytes;
        if !pages.is_empty() {
            self.page_bytes[1] = self.page_bytes[1].max(PAGE_ROWS * row_bytes);
            self.pages.push(pages);
        }
        let hashes = sorted.iter().map(|row| row.0).collect();
        let ids =
            sorted.iter().map(|(.., batch, row)| batches[*batch as usize].0 + u64::from(*row)).collect();
        let batches: Vec<&RecordBatch> = batches.iter().map(|(_, rows)| &rows.rows).collect();
        self.table.put(&[hashes, numbers, ids].map(column), |positions| {
            let rows = positions.iter().map(|position| sorted[*position as usize]);
            let rows: Vec<_> = rows.map(|(.., batch, row)| (batch as usize, row as usize)).collect();
            let values = interleave_record_batch(&batches, &rows)?.columns().to_vec();
            Ok(Updates { values, gone: vec![false; rows.len()] })
        })
    }

    /// Returns the pages that may match one of the `sorted` key hashes and times, divided into reads.
    pub fn reads(&self, sorted: &[(u64, i64)], bounds: TimeBounds) -> Vec<Vec<PageKey>> {
        let sought = sorted.iter().map(|(hash, time)| (*hash, bounds.matching(&(*time..=*time))));
        let sought = sought.filter(|(_, times)| overlap(times, &self.span));
        let mut keys: Vec<PageKey> = sought.clone().map(|(hash, _)| (hash, 0)).collect();
        keys.dedup();
        for pages in &self.pages {
            let mut rest = &pages[..];
            for (hash, times) in sought.clone() {
                rest =
                    &rest[rest.partition_point(|page| (page.hash, page.last_ms) < (hash, *times.start()))..];
                let count = rest.partition_point(|page| (page.hash, page.first_ms) <= (hash, *times.end()));
                keys.extend(rest[..count].iter().map(|page| (hash, page.number)));
                rest = &rest[count..];
            }
        }
        let page_bytes = self.page_bytes.into_iter().fold(1, usize::max);
        keys.chunks((self.read_bytes / page_bytes).max(1)).map(<[_]>::to_vec).collect()
    }

    /// Returns the rows of `pages`, and their ids.
    pub fn read(&self, pages: &[PageKey]) -> Result<(RecordBatch, UInt64Array)> {
        let (hashes, numbers): (Vec<u64>, Vec<u64>) = pages.iter().copied().unzip();
        let found = self.table.scan(&[hashes, numbers].map(column))?;
        let ids = found.numbers.as_primitive::<UInt64Type>().clone();
        Ok((RecordBatch::try_new(Arc::clone(&self.schema), found.values)?, ids))
    }

    /// Returns the memory of the list of pages.
    pub fn bytes(&self) -> usize {
        self.page_count as usize * size_of::<SpilledPage>()
    }
}

fn column(values: Vec<u64>) -> ArrayRef {
    Arc::new(UInt64Array::from(values))
}
