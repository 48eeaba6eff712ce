//! Serves the binary to the agents' fetchers where no control port does: before a cluster runs, and when it
//! ends.

use std::{io, path::Path, sync::Arc, time::Duration};

use tokio::{
    fs::File,
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    error::Error,
    launcher::{Launcher, address},
    settings::Settings,
};

const REQUEST_BYTES_MAX: u64 = 16 << 10;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(600);

/// A launcher whose tasks can get the binary for as long as this lives.
pub struct Artifact {
    pub launcher: Launcher,
    _server: JoinSet<()>,
}

impl Artifact {
    /// Serves `binary` under the name `host`, unless the settings say where the agents get it.
    pub async fn serve(
        settings: Arc<Settings>,
        binary: &Path,
        host: &str,
        bind_host: &str,
    ) -> Result<Self, Error> {
        let (mut server, mut url) = (JoinSet::new(), String::new());
        if settings.binary.is_none() {
            let failed =
                |source| Error::Serve { address: address(bind_host, settings.artifact_port), source };
            let listener = TcpListener::bind((bind_host, settings.artifact_port)).await.map_err(failed)?;
            let path = format!("/thalweg-{:032x}", rand::random::<u128>());
            url = format!("http://{}{path}", address(host, listener.local_addr().map_err(failed)?.port()));
            server.spawn(accept(listener, path.into(), binary.into()));
        }
        Ok(Self { launcher: Launcher::new(settings, &url), _server: server })
    }
}

async fn accept(listener: TcpListener, path: Arc<str>, binary: Arc<Path>) {
    let mut downloads = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                _ = downloads.spawn(timeout(DOWNLOAD_TIMEOUT, answer(stream, path.clone(), binary.clone())))
            }
            // Most likely there is no file descriptor left.
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
        while downloads.try_join_next().is_some() {}
    }
}

async fn answer(mut stream: TcpStream, path: Arc<str>, binary: Arc<Path>) -> io::Result<()> {
    let mut lines = BufReader::new((&mut stream).take(REQUEST_BYTES_MAX)).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
    let head = |status, length| {
        format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n")
    };
    match request.split(' ').collect::<Vec<_>>()[..] {
        // A fetcher asks for the size before it downloads into its cache.
        [method @ ("GET" | "HEAD"), target, _] if target == &*path => {
            let file = File::open(&binary).await?;
            stream.write_all(head("200 OK", file.metadata().await?.len()).as_bytes()).await?;
            if method == "GET" {
                tokio::io::copy_buf(&mut BufReader::with_capacity(1 << 20, file), &mut stream).await?;
            }
        }
        _ => stream.write_all(head("404 Not Found", 0).as_bytes()).await?,
    }
    stream.shutdown().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_binary_is_served() {
        let binary = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&binary, "program").unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(accept(listener, "/x".into(), binary.path().into()));
        for (request, status, body) in [("GET /x", 200, "program"), ("HEAD /x", 200, ""), ("GET /y", 404, "")]
        {
            let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
            stream.write_all(format!("{request} HTTP/1.1\r\nHost: h\r\n\r\n").as_bytes()).await.unwrap();
            stream.read_to_string(&mut answer).await.unwrap();
            assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
            assert_eq!(answer.contains("Content-Length: 7\r\n"), status == 200, "{answer}");
            assert_eq!(answer.split_once("\r\n\r\n").unwrap().1, body);
        }
    }
}
