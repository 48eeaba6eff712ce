//! Puts the binary in HDFS once, named by its content.
//!
//! A staged binary is never changed, because NodeManagers cache it by path and timestamp. The modification
//! time of each entry of `lib` is its last use, which the sweep goes by.

use std::{
    fs::{self, File, Metadata},
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::Path,
};

use ring::digest::{self, SHA256};

use crate::{
    error::Error,
    hdfs::{HdfsPath, now_ms},
    launch::{BINARY, Resource, Visibility},
};

/// The directory of binaries under `.thalweg`.
pub const LIB: &str = "lib";

/// Finds the binary in one of the `provided` directories or under `root`, or uploads it there.
pub async fn stage(
    local: &Path,
    root: &HdfsPath,
    provided: &[HdfsPath],
    replication: Option<u32>,
    progress: &mut impl FnMut(&str),
) -> Result<Resource, Error> {
    // One handle serves for the digest and the upload, in case an upgrade replaces the file in between.
    let file = File::open(local).map_err(Error::file("read", local))?;
    let metadata = file.metadata().map_err(Error::file("read", local))?;
    let lib = root.join(LIB);
    let digest = remembered_digest(local, &file, &metadata, &lib).await?;
    for directory in provided {
        if let Some(resource) = find_provided(&directory.join(&digest).join(BINARY), metadata.len()).await? {
            return Ok(resource);
        }
    }
    let directory = lib.join(&digest);
    let binary = directory.join(BINARY);
    // Touching comes first: a concurrent sweep then either spares the binary or has already taken it.
    directory.touch(now_ms()).await?;
    if let Some(status) = binary.status().await? {
        return Ok(Resource::new(&binary, &status, Visibility::Private));
    }
    progress(&format!("uploading the binary ({} MB) to {binary}", metadata.len().div_ceil(1 << 20)));
    let draft = lib.join(format!("upload-{:016x}", rand::random::<u64>()));
    let upload = async {
        draft.write(tokio::fs::File::from_std(file), 0o755, replication).await?;
        directory.create_dir(0o755).await?;
        // Of concurrent uploads, the first wins and all use that one.
        draft.rename(&binary).await
    };
    let uploaded = upload.await;
    uploaded.and(draft.remove().await)?;
    Ok(Resource::new(&binary, &binary.existing().await?, Visibility::Private))
}

/// Returns the file's SHA-256. It is only read if no earlier submission has left a marker for it.
async fn remembered_digest(
    local: &Path,
    file: &File,
    metadata: &Metadata,
    lib: &HdfsPath,
) -> Result<String, Error> {
    let suffix = format!(".{:032x}", fingerprint(metadata));
    for (marker, _) in lib.list().await? {
        if let Some(digest) = marker.name().strip_suffix(&suffix) {
            marker.touch(now_ms()).await?;
            return Ok(digest.into());
        }
    }
    let file = file.try_clone();
    let digest = tokio::task::spawn_blocking(move || sha256(&file?)).await;
    let digest = digest.unwrap_or_else(|error| Err(error.into())).map_err(Error::file("read", local))?;
    // Unlike a file, a directory can be created by several submissions at once.
    lib.join(format!("{digest}{suffix}")).create_dir(0o755).await?;
    Ok(digest)
}

/// Identifies one version of a file on this host. Every write moves the change time.
fn fingerprint(metadata: &Metadata) -> u128 {
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let version =
        (host, metadata.dev(), metadata.ino(), metadata.len(), metadata.ctime(), metadata.ctime_nsec());
    xxhash_rust::xxh3::xxh3_128(format!("{version:?}").as_bytes())
}

fn sha256(file: &File) -> io::Result<String> {
    let mut context = digest::Context::new(&SHA256);
    let (mut buffer, mut offset) = (vec![0; 1 << 20], 0);
    loop {
        let count = file.read_at(&mut buffer, offset)?;
        if count == 0 {
            return Ok(context.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect());
        }
        context.update(&buffer[..count]);
        offset += count as u64;
    }
}

async fn find_provided(binary: &HdfsPath, size_bytes: u64) -> Result<Option<Resource>, Error> {
    let Some(status) = binary.status().await?.filter(|status| status.length as u64 == size_bytes) else {
        tracing::warn!("`yarn.provided.lib.dirs` has no copy of this binary at `{binary}`");
        return Ok(None);
    };
    // NodeManagers refuse a public resource unless everybody can reach and read it.
    let mut is_public = status.permission & 0o004 != 0;
    for directory in std::iter::successors(binary.parent(), HdfsPath::parent) {
        is_public = is_public && directory.existing().await?.permission & 0o001 != 0;
    }
    Ok(Some(Resource::new(binary, &status, if is_public { Visibility::Public } else { Visibility::Private })))
}
