//! One scanner on one region server. It is of no use after an error.

use std::sync::Arc;

use bytes::Bytes;
use tokio::runtime::Handle;

use crate::{
    cluster::Cluster,
    error::{Error, Result},
    proto::{ScanRequest, ScanResponse},
};

pub struct RegionScanner {
    cluster: Arc<Cluster>,
    server: String,
    /// The next request. It has the scanner's id while the scanner is open.
    request: ScanRequest,
}

/// One response. That of a heartbeat may have no cells.
pub struct Page {
    pub cells: Bytes,
    /// Whether the next page may have more cells of this page's last row.
    pub ends_within_row: bool,
    pub is_last: bool,
}

impl RegionScanner {
    /// The first call of [`next`](Self::next) opens the scanner with `request`.
    pub fn new(cluster: &Arc<Cluster>, server: &str, request: ScanRequest) -> Self {
        let request = ScanRequest { next_call_seq: Some(0), ..request };
        Self { cluster: Arc::clone(cluster), server: server.to_owned(), request }
    }

    pub async fn next(&mut self) -> Result<Page> {
        let (response, cells): (ScanResponse, _) =
            self.cluster.call(&self.server, "Scan", &self.request, &[]).await?;
        // Taking the empty answer for a closed scanner as the region's end would lose rows.
        let Some(has_more) = response.more_results_in_region else {
            let server = self.server.clone();
            return Err(match self.request.scanner_id {
                None => Error::TooOld { server },
                Some(_) => Error::Unreachable { server, reason: "it has closed the scanner".to_owned() },
            });
        };
        let is_last = !has_more || response.more_results == Some(false) || self.request.close_scanner;
        let request = &mut self.request;
        (request.region, request.scan) = (None, None);
        request.scanner_id = request.scanner_id.or(response.scanner_id).filter(|_| !is_last);
        request.next_call_seq = request.next_call_seq.map(|number| number + 1);
        Ok(Page { cells, ends_within_row: response.partial_flag_per_result.last() == Some(&true), is_last })
    }
}

/// Closes a scanner that was not read to its end. The server would keep it until its lease expires.
impl Drop for RegionScanner {
    fn drop(&mut self) {
        let (Some(id), Ok(runtime)) = (self.request.scanner_id, Handle::try_current()) else { return };
        let (cluster, server) = (Arc::clone(&self.cluster), self.server.clone());
        let request = ScanRequest { scanner_id: Some(id), close_scanner: true, ..ScanRequest::default() };
        runtime.spawn(async move { cluster.call::<()>(&server, "Scan", &request, &[]).await.is_ok() });
    }
}
