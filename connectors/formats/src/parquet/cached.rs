//! Reads parts of a local file on the calling thread, if the kernel has them in its page cache.
//!
//! The object store's way hands each read to another thread, and zeroes its buffer first. That is a tenth of
//! a scan. These reads never wait for a disk, and whatever they cannot do is left to the store.

use std::{fs::File, ops::Range, time::UNIX_EPOCH};

use bytes::Bytes;
use object_store::{local::LocalFileSystem, path::Path};

/// A smaller read does not pay for opening the file.
const BYTES_MIN: u64 = 64 << 10;

/// A local file, which is opened for its first large read.
pub struct CachedFile {
    location: Path,
    file: Option<File>,
}

impl CachedFile {
    /// Remembers where the file is.
    pub fn new(location: Path) -> Self {
        Self { location, file: None }
    }

    /// Returns the bytes of all ranges, or `None` if one is not in memory or anything fails.
    pub async fn read(&mut self, ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
        if self.file.is_none() && ranges.iter().map(|range| range.end - range.start).sum::<u64>() >= BYTES_MIN
        {
            let path = LocalFileSystem::new().path_to_filesystem(&self.location).ok()?;
            self.file = Some(tokio::fs::File::open(path).await.ok()?.into_std().await);
        }
        let file = self.file.as_ref()?;
        ranges.iter().map(|range| without_waiting(file, range).map(Bytes::from)).collect()
    }

    /// Returns the size and the modification time in milliseconds, once the file is open.
    pub fn status(&self) -> Option<(u64, i64)> {
        let metadata = self.file.as_ref()?.metadata().ok()?;
        Some((metadata.len(), metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_millis() as i64))
    }
}

#[cfg(target_os = "linux")]
fn without_waiting(file: &File, range: &Range<u64>) -> Option<Vec<u8>> {
    use std::os::fd::AsRawFd as _;

    let (offset, length) =
        (libc::c_long::try_from(range.start).ok()?, usize::try_from(range.end - range.start).ok()?);
    let mut bytes = Vec::<u8>::with_capacity(length);
    let target = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: length };
    // SAFETY: the target is the vector's capacity. The length is set only if the kernel has filled all of it.
    unsafe {
        // glibc has no function for this call before 2.26. The argument after the offset is its upper half.
        let [file, count, upper, flags] = [file.as_raw_fd(), 1, 0, libc::RWF_NOWAIT].map(libc::c_long::from);
        let read = libc::syscall(libc::SYS_preadv2, file, &raw const target, count, offset, upper, flags);
        (usize::try_from(read) == Ok(length)).then(|| bytes.set_len(length))?;
    }
    Some(bytes)
}

#[cfg(not(target_os = "linux"))]
fn without_waiting(_: &File, _: &Range<u64>) -> Option<Vec<u8>> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_read_gives_the_right_bytes_or_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let (path, bytes) =
            (folder.path().join("a b%.parquet"), Vec::from_iter((0..200_000u32).map(|at| (at % 251) as u8)));
        std::fs::write(&path, &bytes).unwrap();
        let mut file = CachedFile::new(Path::from_filesystem_path(&path).unwrap());
        assert_eq!(file.read(&[0..100]).await, None);
        let read = file.read(&[7..100_000, 150_000..200_000]).await;
        assert!(file.file.is_some());
        // Some file systems, such as tmpfs, cannot read without waiting.
        let kind = std::process::Command::new("stat").arg("-fc%T").arg(&path).output().unwrap().stdout;
        assert!(read.is_some() || !matches!(&kind[..], b"ext2/ext3\n" | b"xfs\n"));
        assert!(read.is_none_or(|read| read == [&bytes[7..100_000], &bytes[150_000..]]));
        assert_eq!(file.read(&[100_000..200_001]).await, None);
    }
}
