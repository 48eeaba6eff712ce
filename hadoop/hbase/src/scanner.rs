//! Reads ranges of keys from region to region, and returns whole rows.
//!
//! After a transient failure, a new scanner starts after the last row that was returned. That
//! covers a region that has moved or split, a server that has died, and a lease that has expired.

use std::{mem, sync::Arc};

use bytes::Bytes;

use crate::{
    cell::Cells,
    error::{Error, Result},
    key_range::KeyRange,
    meta::Region,
    proto::{RegionSpecifier, Scan, ScanRequest},
    region_scanner::{Page, RegionScanner},
    retry::Retry,
    selection::Selection,
    table::Table,
};

/// A scan of a table. Each row is read at one point in time, but different rows may be read at different times.
pub struct Scanner {
    table: Arc<Table>,
    /// The scan of all that is left. It is `None` at the end.
    rest: Option<Scan>,
    page_rows: u32,
    open: Option<(Arc<Region>, RegionScanner)>,
    assembler: RowAssembler,
    last_row: Bytes,
}

impl Scanner {
    /// Creates the scan of `ranges`, which are sorted and disjoint. A response has at most `page_rows`.
    pub fn new(table: Arc<Table>, selection: &Selection, ranges: &[KeyRange], page_rows: usize) -> Self {
        let settings = &table.cluster.settings;
        let rest = ranges.first().zip(ranges.last()).map(|(first, last)| Scan {
            column: selection.columns.clone(),
            start_row: first.start.clone(),
            stop_row: last.end.clone(),
            filter: selection.filter_within(ranges),
            // A scan of ranges would evict the blocks that online reads need from the server's cache.
            cache_blocks: Some(
                ranges.iter().all(|range| range.end.strip_suffix(b"\0") == Some(&range.start[..])),
            ),
            max_result_size: settings.scan_bytes,
            ..Scan::default()
        });
        let page_rows = page_rows.clamp(1, settings.scan_rows as usize) as u32;
        Self {
            table,
            rest,
            page_rows,
            open: None,
            assembler: RowAssembler::default(),
            last_row: Bytes::new(),
        }
    }

    /// Returns the next rows in order, as cell blocks. A row may continue from one of the blocks into the next.
    pub async fn next(&mut self) -> Result<Option<Vec<Bytes>>> {
        let mut retry = Retry::default();
        while self.rest.is_some() {
            match self.read_page().await {
                // A region without rows is progress too.
                Ok(blocks) if blocks.is_empty() && self.open.is_none() => retry = Retry::default(),
                Ok(blocks) if blocks.is_empty() => {}
                Ok(blocks) => return Ok(Some(blocks)),
                Err(error) => {
                    if let Some((region, _)) = self.open.take() {
                        self.table.forget(&region, &error);
                    }
                    self.assembler = RowAssembler::default();
                    retry.after(error, &self.table.cluster).await?;
                }
            }
        }
        Ok(None)
    }

    /// Returns the rows that the next response completes.
    async fn read_page(&mut self) -> Result<Vec<Bytes>> {
        let Some(rest) = &mut self.rest else { return Ok(Vec::new()) };
        let (region, scanner) = match &mut self.open {
            Some(open) => open,
            None => {
                let region = self.table.locate(&rest.start_row).await?;
                let request = ScanRequest {
                    region: Some(RegionSpecifier::named(region.name.clone())),
                    scan: Some(rest.clone()),
                    number_of_rows: self.page_rows,
                    client_handles_partials: true,
                    client_handles_heartbeats: true,
                    ..ScanRequest::default()
                };
                let scanner = RegionScanner::new(&self.table.cluster, &region.server, request);
                self.open.insert((region, scanner))
            }
        };
        let page = scanner.next().await?;
        // A server before HBase 1.4 ignores `include_start_row`.
        if Cells(&page.cells).next().transpose()?.is_some_and(|cell| *cell.row == self.last_row[..]) {
            if rest.include_start_row.take().is_none() {
                return Err(Error::Protocol("a resumed scanner repeats a row".to_owned()));
            }
            rest.start_row = [&self.last_row[..], &[0u8][..]].concat().into();
            self.rest.take_if(|rest| rest.start_row == rest.stop_row);
            self.open = None;
            self.assembler = RowAssembler::default();
            return Ok(Vec::new());
        }
        let (blocks, last_row) = self.assembler.add(&page)?;
        if let Some(row) = last_row {
            (rest.start_row, rest.include_start_row) = (row.clone(), Some(false));
            self.last_row = row;
        }
        if page.is_last {
            (rest.start_row, rest.include_start_row) = (region.keys.end.clone(), None);
            let is_before_stop = rest.stop_row.is_empty() || rest.start_row < rest.stop_row;
            if rest.start_row.is_empty() || !is_before_stop {
                self.rest = None;
            }
            self.open = None;
        }
        Ok(blocks)
    }
}

/// Holds back the cells of a row until the row is complete.
#[derive(Default)]
struct RowAssembler {
    partial: Vec<Bytes>,
    partial_row: Option<Bytes>,
}

impl RowAssembler {
    /// Returns the blocks of the rows that are now complete, and the key of the last of these rows.
    fn add(&mut self, page: &Page) -> Result<(Vec<Bytes>, Option<Bytes>)> {
        let partial_row = self.partial_row.take();
        // The last row so far, where its cells start in this page, and the row before it.
        let (mut last, mut start, mut previous) = (partial_row.as_deref(), 0, None);
        let (mut cells, mut offset) = (Cells(&page.cells), 0);
        while let Some(cell) = cells.next().transpose()? {
            if last != Some(cell.row) {
                (previous, last, start) = (last, Some(cell.row), offset);
            }
            offset = page.cells.len() - cells.0.len();
        }
        // A heartbeat without cells says nothing about the row that is held.
        let is_partial = !page.is_last && (page.ends_within_row || page.cells.is_empty());
        let (complete_row, end) = if is_partial { (previous, start) } else { (last, page.cells.len()) };
        let mut blocks = Vec::new();
        if complete_row.is_some() {
            blocks = mem::take(&mut self.partial);
            blocks.push(page.cells.slice(..end));
        }
        if end < page.cells.len() {
            self.partial.push(page.cells.slice(end..));
        }
        self.partial_row = last.filter(|_| is_partial).map(Bytes::copy_from_slice);
        Ok((blocks, complete_row.map(Bytes::copy_from_slice)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cell::{Cell, Kind};

    /// Each letter of a page is a cell of that row. A `+` marks the last row as partial, and a `.` the region's
    /// end. Returns for each page the cells that it completes, and the key to resume after.
    fn assembled(pages: &[&str]) -> Vec<String> {
        let mut assembler = RowAssembler::default();
        let add = |text: &&str| {
            let mut block = Vec::new();
            for row in text.trim_end_matches(['+', '.']).as_bytes().chunks(1) {
                Cell { row, family: b"f", qualifier: b"q", value: b"" }.write(Kind::Put, &mut block);
            }
            let page = Page {
                cells: block.into(),
                ends_within_row: text.contains('+'),
                is_last: text.contains('.'),
            };
            let (blocks, last) = assembler.add(&page).unwrap();
            let rows: Vec<u8> = Cells(&blocks.concat()).map(|cell| cell.unwrap().row[0]).collect();
            format!("{}>{}", rows.escape_ascii(), last.unwrap_or_default().escape_ascii())
        };
        pages.iter().map(add).collect()
    }

    #[test]
    fn a_row_is_returned_only_when_it_is_complete() {
        assert_eq!(assembled(&["aab+", "b+", "", "bc", "d."]), ["aa>a", ">", ">", "bbbc>c", "d>d"]);
    }

    #[test]
    fn a_partial_row_also_ends_with_another_row_or_with_the_region() {
        assert_eq!(assembled(&["a+", "b+", "."]), [">", "a>a", "b>b"]);
        assert_eq!(assembled(&["", "a+."]), [">", "a>a"]);
    }
}
