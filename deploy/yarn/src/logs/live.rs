//! The logs of a running application, from the REST API of its NodeManagers.

use http::{Method, StatusCode};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};

use super::heading;
use crate::{
    application::Client,
    error::Error,
    http::{Response, unavailable},
    id::ContainerId,
    launch::LOG_FILES,
};

/// A NodeManager puts a preamble before a file, and more text after it.
const PREAMBLE_END: &[u8] = b"LogContents:\n";
const PREAMBLE_BYTES_MAX: usize = 4096;

/// Copies a container's logs from the NodeManager at `address`. Returns whether that node has them.
pub async fn copy(
    client: &Client,
    container: ContainerId,
    address: &str,
    out: &mut (impl AsyncWrite + Unpin),
) -> Result<bool, Error> {
    let mut url = client.site().web_server(address)?;
    let mut is_found = false;
    for file in LOG_FILES {
        url.set_path(&format!("/ws/v1/node/containers/{container}/logs/{file}"));
        let mut response = client.resource_manager().http().send(&Method::GET, url.clone(), "").await?;
        let status = response.status;
        match status {
            StatusCode::OK => is_found = true,
            // A redirect leads to the log server, for logs that the node no longer has.
            StatusCode::NOT_FOUND | StatusCode::TEMPORARY_REDIRECT => continue,
            _ if response.text().await?.contains("not authorized") => {
                return Err(Error::Invalid(format!(
                    "user `{}` may not read the logs of `{container}`; its owner can allow that with \
                     `yarn.view.acls`",
                    client.user()
                )));
            }
            _ => return Err(unavailable(&url, status)),
        }
        copy_file(response, &heading(container, url.host_str().unwrap_or_default(), file), out).await?;
    }
    Ok(is_found)
}

async fn copy_file(
    mut response: Response,
    heading: &str,
    out: &mut (impl AsyncWrite + Unpin),
) -> Result<(), Error> {
    let mut start = Vec::new();
    while start.len() < PREAMBLE_BYTES_MAX
        && let Some(chunk) = response.chunk().await?
    {
        start.extend_from_slice(&chunk);
    }
    let (mut bytes_left, content) = split_preamble(&start).unwrap_or((usize::MAX, &start));
    if bytes_left == 0 {
        return Ok(());
    }
    out.write_all(heading.as_bytes()).await.map_err(Error::Output)?;
    let mut next = Some(bytes::Bytes::copy_from_slice(content));
    while bytes_left > 0
        && let Some(mut chunk) = next
    {
        chunk.truncate(bytes_left);
        bytes_left -= chunk.len();
        out.write_all(&chunk).await.map_err(Error::Output)?;
        next = response.chunk().await?;
    }
    out.write_all(b"\n").await.and(out.flush().await).map_err(Error::Output)
}

/// Returns the file's length and what follows the preamble.
fn split_preamble(start: &[u8]) -> Option<(usize, &[u8])> {
    let end = start.windows(PREAMBLE_END.len()).position(|window| window == PREAMBLE_END)?;
    let length = std::str::from_utf8(&start[..end]).ok()?.rsplit_once("LogLength:")?.1.trim().parse().ok()?;
    Some((length, &start[end + PREAMBLE_END.len()..]))
}
