//! Reads a small local file whole, on the calling thread if the kernel has its path and its content in
//! memory.
//!
//! The object store opens the file and changes threads for every range and for every check of its version,
//! which costs more than to decode a small file.

use std::{fs::File, ops::Range, os::unix::fs::FileExt as _, sync::LazyLock};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use object_store::{GetOptions, GetResult, GetResultPayload, ObjectMeta, local::LocalFileSystem, path::Path};

/// To copy this much takes about as long as one more request.
pub const BYTES_MAX: u64 = 128 << 10;

/// The content of a file.
#[derive(Debug)]
pub struct SmallFile {
    /// Taken after the read, so that it shows a write during the read.
    pub meta: ObjectMeta,
    content: Bytes,
}

impl SmallFile {
    /// Returns `None` if the file's size is not `size`, or on an error, which is left for the store to
    /// report.
    pub async fn read(location: Path, size: u64) -> Option<Self> {
        static STORE: LazyLock<LocalFileSystem> = LazyLock::new(LocalFileSystem::new);
        let path = STORE.path_to_filesystem(&location).ok()?;
        let mut content = vec![0; size as usize];
        tokio::task::consume_budget().await;
        #[cfg(target_os = "linux")]
        if let Some(file) = read_cached(&path, &mut content) {
            return Self::new(&file, location, content);
        }
        let read = move || {
            let file = File::open(path).ok()?;
            file.read_exact_at(&mut content, 0).ok()?;
            Self::new(&file, location, content)
        };
        tokio::runtime::Handle::try_current().ok()?.spawn_blocking(read).await.ok()?
    }

    fn new(file: &File, location: Path, content: Vec<u8>) -> Option<Self> {
        let size = content.len() as u64;
        let status = file.metadata().ok().filter(|status| status.len() == size)?;
        let last_modified = status.modified().ok()?.into();
        let meta = ObjectMeta { location, last_modified, size, e_tag: None, version: None };
        Some(Self { meta, content: content.into() })
    }

    /// Answers a request, if it is valid.
    pub fn get(&self, options: &GetOptions) -> Option<GetResult> {
        options.check_preconditions(&self.meta).ok()?;
        let range = match &options.range {
            Some(range) => range.as_range(self.meta.size).ok()?,
            None => 0..self.meta.size,
        };
        let payload = GetResultPayload::Stream(stream::iter([Ok(self.slice(&range)?)]).boxed());
        Some(GetResult { payload, meta: self.meta.clone(), range, attributes: Default::default() })
    }

    /// Returns a range, if it is within the file.
    pub fn slice(&self, range: &Range<u64>) -> Option<Bytes> {
        self.content.get(range.start as usize..range.end as usize).map(|part| self.content.slice_ref(part))
    }
}

/// Fills `content` from the start of a file, unless that would wait for a disk.
#[cfg(target_os = "linux")]
fn read_cached(path: &std::path::Path, content: &mut [u8]) -> Option<File> {
    use std::{
        io::IoSliceMut,
        sync::atomic::{AtomicBool, Ordering::Relaxed},
    };

    use rustix::{
        fs::{CWD, Mode, OFlags, ResolveFlags, openat2},
        io::{Errno, ReadWriteFlags, preadv2},
    };

    // A file system without such reads may ask a server to open a file, so the first one ends the attempts.
    static IS_UNSUPPORTED: AtomicBool = AtomicBool::new(false);
    if IS_UNSUPPORTED.load(Relaxed) {
        return None;
    }
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let file = openat2(CWD, path, flags, Mode::empty(), ResolveFlags::CACHED).ok()?;
    let read = preadv2(&file, &mut [IoSliceMut::new(content)], 0, ReadWriteFlags::NOWAIT);
    if read == Err(Errno::OPNOTSUPP) {
        IS_UNSUPPORTED.store(true, Relaxed);
    }
    (read == Ok(content.len())).then(|| file.into())
}
