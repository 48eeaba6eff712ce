//! Reads the regions of a table, and its state, from `hbase:meta`. Nothing here retries.
//!
//! A region's row has the key `table,start key,id`, which is also the region's name.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use crate::{
    cell::{Cell, Cells},
    cluster::Cluster,
    error::{Error, Result},
    key_range::KeyRange,
    proto::{Column, MAGIC, RegionInfo, RegionSpecifier, Scan, ScanRequest, TableState},
    region_scanner::RegionScanner,
    socket::host_of,
};

pub const META_REGION: Bytes = Bytes::from_static(b"hbase:meta,,1");

/// The rows that a search for one key reads. Parents of splits may lie between the key and its region.
const NEARBY_ROWS: u32 = 16;
const LISTED_ROWS: u32 = 5_000;
/// Leaves room for the table's name and the id within the longest key of `hbase:meta`.
const SEARCHED_BYTES_MAX: usize = 32_000;
/// A value of `TableState.State`.
const DISABLED: u32 = 1;

/// A region of a table.
#[derive(Debug, Clone)]
pub struct Region {
    pub(crate) name: Bytes,
    pub keys: KeyRange,
    /// `host:port`. It is empty if the region is not open.
    pub(crate) server: String,
}

impl Region {
    /// Returns the host of the region's server, if the region is open.
    pub fn host(&self) -> Option<&str> {
        Some(host_of(&self.server)).filter(|host| !host.is_empty())
    }

    /// Returns `None` for a row that describes no region, or one that was split.
    fn decode(row: &[Cell<'_>]) -> Result<Option<Self>> {
        let value =
            |qualifier: &[u8]| row.iter().find(|cell| cell.qualifier == qualifier).map(|cell| cell.value);
        let Some(info) = value(b"regioninfo").and_then(|info| info.strip_prefix(MAGIC)) else {
            return Ok(None);
        };
        let info = RegionInfo::decode(info)?;
        let server = value(b"server").filter(|_| value(b"state") != Some(b"CLOSED")).unwrap_or_default();
        Ok((!info.split && !info.offline).then(|| Self {
            name: Bytes::copy_from_slice(row[0].row),
            keys: KeyRange { start: info.start_key, end: info.end_key },
            server: String::from_utf8_lossy(server).into_owned(),
        }))
    }
}

/// Returns all regions of a table, by start key.
pub async fn regions(cluster: &Arc<Cluster>, table: &str) -> Result<Vec<Region>> {
    let (start_row, stop_row) = (format!("{table},,").into(), format!("{table} ,,").into());
    read_regions(cluster, Scan { start_row, stop_row, ..Scan::default() }, None).await
}

/// Returns the region that starts closest before `key`, and some before it.
pub async fn regions_up_to(cluster: &Arc<Cluster>, table: &str, key: &[u8]) -> Result<Vec<Region>> {
    let key = &key[..key.len().min(SEARCHED_BYTES_MAX)];
    let start_row = [table.as_bytes(), b",", key, b",99999999999999"].concat().into();
    let scan = Scan { start_row, stop_row: format!("{table},,").into(), reversed: true, ..Scan::default() };
    read_regions(cluster, scan, Some(NEARBY_ROWS)).await
}

pub async fn is_disabled(cluster: &Arc<Cluster>, table: &str) -> Result<bool> {
    let row = Bytes::copy_from_slice(table.as_bytes());
    let column = vec![column("table", &["state"])];
    let scan =
        Scan { column, start_row: row.clone(), stop_row: row, include_stop_row: true, ..Scan::default() };
    let block = match read(cluster, scan, Some(1)).await {
        // HBase 1 has the states of tables in ZooKeeper.
        Err(error) if error.is("NoSuchColumnFamilyException") => return Ok(false),
        block => block?,
    };
    let Some(cell) = Cells(&block).next().transpose()? else { return Ok(false) };
    Ok(TableState::decode(cell.value)?.state == DISABLED)
}

async fn read_regions(cluster: &Arc<Cluster>, scan: Scan, rows: Option<u32>) -> Result<Vec<Region>> {
    let column = vec![column("info", &["regioninfo", "server", "state"])];
    let block = read(cluster, Scan { column, ..scan }, rows).await?;
    let cells = Cells(&block).collect::<Result<Vec<_>>>()?;
    if cells.is_empty() {
        return Err(Error::NoTable);
    }
    cells.chunk_by(|a, b| a.row == b.row).filter_map(|row| Region::decode(row).transpose()).collect()
}

/// Returns the cells of the first `rows`, or of all rows.
async fn read(cluster: &Arc<Cluster>, scan: Scan, rows: Option<u32>) -> Result<Vec<u8>> {
    let request = ScanRequest {
        region: Some(RegionSpecifier::named(META_REGION)),
        scan: Some(scan),
        number_of_rows: rows.unwrap_or(LISTED_ROWS),
        close_scanner: rows.is_some(),
        ..ScanRequest::default()
    };
    let mut scanner = RegionScanner::new(cluster, &cluster.registry().await?.meta_server, request);
    let mut block = Vec::new();
    loop {
        let page = scanner.next().await.inspect_err(|_| cluster.forget_meta_server())?;
        block.extend_from_slice(&page.cells);
        if page.is_last {
            return Ok(block);
        }
    }
}

fn column(family: &'static str, qualifiers: &[&'static str]) -> Column {
    Column { family: family.into(), qualifier: qualifiers.iter().copied().map(Bytes::from).collect() }
}
