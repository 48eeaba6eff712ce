//! Uploads the executable of a program to a session cluster, unless the cluster has it.

use std::{io, path::Path};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use serde::Deserialize;
use serde_json::Value;
use thalweg_graph::program_protocol;
use thalweg_scheduler::{
    artifact_store::{Error, executables::id_of},
    digest::{Digest, Hasher},
};
use tokio::{fs::File, io::AsyncReadExt as _};

use super::{http::Streamed, rest::Rest};

const CHUNK_BYTES: usize = 1 << 20;

/// The response of `GET /jars`.
#[derive(Deserialize)]
struct Artifacts {
    /// The URL of the leader.
    address: String,
    files: Vec<Artifact>,
    executables: Limits,
}

#[derive(Deserialize)]
struct Artifact {
    id: String,
    url: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Limits {
    size_max: u64,
    refusal: Option<String>,
}

impl Artifacts {
    fn url_of(&self, id: &str) -> Option<String> {
        self.files.iter().find(|file| file.id == id)?.url.clone()
    }
}

impl Rest {
    /// Makes sure that the cluster has the executable at `path`, which is of this build. Returns its URL there
    /// and its digest. `progress` is told when an upload starts.
    #[doc(hidden)]
    pub async fn upload_executable(
        &self,
        path: &Path,
        progress: impl FnOnce(&str),
    ) -> Result<(String, Digest)> {
        self.check_protocol().await?;
        let artifacts: Artifacts = self.get("/jars").await?;
        if let Some(refusal) = &artifacts.executables.refusal {
            bail!("{refusal}");
        }
        let unreadable = || format!("cannot read the executable `{}`", path.display());
        let (digest, bytes) = digest_and_size(path).await.with_context(unreadable)?;
        let id = id_of(digest, &path.file_name().unwrap_or_default().to_string_lossy())?;
        if let Some(url) = artifacts.url_of(&id) {
            return Ok((url, digest));
        }
        let max = artifacts.executables.size_max;
        ensure!(bytes <= max, Error::LargeExecutable { max });
        let (_, name) = id.split_once('_').unwrap_or_default();
        progress(&format!("uploading `{name}` ({} MB)", bytes.div_ceil(1 << 20)));
        let form = form(name, File::open(path).await.with_context(unreadable)?, bytes);
        let (_, leader) = artifacts.address.split_once("://").unwrap_or_default();
        let uploaded = self.post_streamed(leader, "/jars/upload", form).await;
        let uploaded = uploaded.with_context(|| format!("cannot upload `{name}`"))?;
        ensure!(uploaded["filename"] == id, "`{}` has changed during its upload", path.display());
        let url = self.get::<Artifacts>("/jars").await?.url_of(&id);
        Ok((url.with_context(|| format!("`{name}` was removed right after its upload; try again"))?, digest))
    }

    /// The planner refuses a newer program too, but only after the upload, and only if it knows of programs.
    async fn check_protocol(&self) -> Result<()> {
        let environment: Value = self.get("/jobmanager/environment").await?;
        // A cluster that states no version runs only the programs of its own build.
        let cluster = u32::deserialize(&environment["process"]["programProtocol"]).unwrap_or(0);
        program_protocol::check(program_protocol::VERSION, cluster).map_err(anyhow::Error::msg)
    }
}

async fn digest_and_size(path: &Path) -> io::Result<(Digest, u64)> {
    let (mut chunks, mut hasher, mut bytes) = (chunks(File::open(path).await?).boxed(), Hasher::default(), 0);
    while let Some(chunk) = chunks.try_next().await? {
        hasher.update(&chunk);
        bytes += chunk.len() as u64;
    }
    Ok((hasher.finish(), bytes))
}

fn chunks(file: File) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
    stream::try_unfold(file, |mut file| async move {
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        let bytes = file.read_buf(&mut chunk).await?;
        Ok((bytes > 0).then(|| (chunk.freeze(), file)))
    })
}

/// Wraps a file in `multipart/form-data`. The boundary is random, because the file holds this function's texts.
fn form(name: &str, file: File, bytes: u64) -> Streamed {
    let boundary = thalweg_adapters::job_id::random();
    let head = format!(
        "--{boundary}\r\ncontent-disposition: form-data; name=\"jarfile\"; filename=\"{name}\"\r\n\r\n"
    );
    let tail = format!("\r\n--{boundary}--\r\n");
    let text = |text: String| stream::iter([Ok(Bytes::from(text))]);
    Streamed {
        media_type: format!("multipart/form-data; boundary={boundary}"),
        bytes: bytes + (head.len() + tail.len()) as u64,
        chunks: text(head).chain(chunks(file)).chain(text(tail)).boxed(),
    }
}
