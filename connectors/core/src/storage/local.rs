//! The `FileSystem` implementation for local disks. Renames are atomic: they use `renameat2` on
//! Linux, and `renameatx_np` on macOS.
//!
//! Every change also syncs the directories that it touches. Syncing a file does not make its name survive a
//! power cut.

use std::{
    collections::BTreeSet, io, os::unix::fs::MetadataExt as _, path::Path, sync::Arc, time::UNIX_EPOCH,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use object_store::{ObjectStore, local::LocalFileSystem};
use rustix::{
    fs::{Access, CWD, RenameFlags, access, renameat_with},
    io::Errno,
};
use tokio::{fs, net::UnixStream, task::spawn_blocking};

use super::{
    BlockHosts, Contents, FileStatus, FileSystem, FileWriter, RefusedMove, STICKY_BIT,
    allowed::Allowed,
    durable,
    glob::is_glob,
    local_writer::{self, LocalWriter},
    parent, temporary_path,
};
use crate::error::{Error, Result};

/// The number of threads that sync at once. A disk serves them with one flush of its cache.
const SYNC_THREADS: usize = 16;
/// Renames between directories take turns in the kernel, so more threads would only spin.
const RENAME_THREADS: usize = 2;
/// The number of threads that list at once, for a cold disk or a network mount.
const LIST_THREADS: usize = 16;
/// A thread lists this many directories in a row, because to change threads costs more than to list a small
/// one.
const LISTED_FOLDERS_MAX: usize = 64;

/// The file system of this machine.
#[derive(Debug)]
pub struct Local {
    store: Arc<dyn ObjectStore>,
    /// The allowlist for symbolic link targets. `None` allows any target.
    allowed: Option<Arc<Allowed>>,
}

impl Default for Local {
    fn default() -> Self {
        Self { store: Arc::new(LocalFileSystem::new()), allowed: None }
    }
}

impl Local {
    /// Creates a file system whose operations fail on a symbolic link that points outside `allowed`.
    pub fn within(allowed: Arc<Allowed>) -> Self {
        Self { allowed: Some(allowed), ..Self::default() }
    }

    /// Checks the links in paths, which connectors may have built from a table's path. A rename or a delete
    /// does not follow a link in the last component, so those check the parent.
    async fn check(&self, paths: &[&str]) -> Result<()> {
        let Some(allowed) = self.allowed.clone() else { return Ok(()) };
        let paths: BTreeSet<String> = paths.iter().copied().map(String::from).collect();
        let checked =
            spawn_blocking(move || paths.iter().try_for_each(|path| allowed.check_links(path))).await;
        checked.map_err(|error| Error::Internal(error.to_string()))?
    }

    /// Reads a directory in one go.
    async fn entries(&self, folder: &str, listing: Listing) -> Result<Vec<FileStatus>> {
        let (owned, allowed) = (folder.to_owned(), self.allowed.clone());
        let entries = spawn_blocking(move || entries(&owned, allowed.as_deref(), listing)).await;
        entries.map_err(|error| Error::from_io("list", folder, error.into()))?
    }
}

/// Which of [`FileSystem`]'s listings is wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listing {
    Strict,
    Lossy,
    /// Subdirectories have no modification time.
    Contents,
}

fn entries(folder: &str, allowed: Option<&Allowed>, listing: Listing) -> Result<Vec<FileStatus>> {
    let failed = |error| Error::from_io("list", folder, error);
    let check = |path: &str| allowed.map_or(Ok(()), |allowed| allowed.check_links(path));
    check(folder)?;
    let mut statuses = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name();
        let path = [folder.trim_end_matches('/'), &name.to_string_lossy()].join("/");
        if name.to_str().is_none() {
            if listing == Listing::Strict {
                let why = format!("the name {name:?} is not UTF-8");
                return Err(failed(io::Error::new(io::ErrorKind::InvalidData, why)));
            }
            let status = entry.metadata().map(|metadata| file_status(&path, &metadata));
            statuses.extend(status.map(|status| FileStatus { is_dir: false, ..status }));
            continue;
        }
        let metadata = match entry.file_type() {
            Ok(kind) if kind.is_dir() && listing == Listing::Contents => {
                statuses.push(FileStatus::folder(path));
                continue;
            }
            Ok(kind) if kind.is_symlink() => {
                check(&path)?;
                std::fs::metadata(&path)
            }
            kind => kind.and_then(|_| entry.metadata()),
        };
        match metadata {
            Ok(metadata) => statuses.push(file_status(&path, &metadata)),
            // The file was deleted during the listing.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) if listing == Listing::Lossy && is_broken_link(&error) => {}
            Err(error) => return Err(Error::from_io("look at", &path, error)),
        }
    }
    Ok(statuses)
}

fn is_broken_link(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::LOOP | Errno::NOTDIR))
}

fn file_status(path: &str, metadata: &std::fs::Metadata) -> FileStatus {
    let modified = metadata.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    FileStatus {
        e_tag: None,
        path: path.to_owned(),
        is_dir: metadata.is_dir(),
        bytes: if metadata.is_dir() { 0 } else { metadata.len() },
        modified_ms: modified.map_or(0, |since| since.as_millis() as i64),
    }
}

#[async_trait]
impl FileSystem for Local {
    fn root(&self) -> &str {
        "file://"
    }

    fn object_store(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.store)
    }

    fn check_links(&self, path: &str) -> Result<()> {
        self.allowed.as_ref().map_or(Ok(()), |allowed| allowed.check_links(path))
    }

    async fn status(&self, path: &str) -> Result<Option<FileStatus>> {
        self.check(&[path]).await?;
        match fs::metadata(path).await {
            Ok(metadata) => Ok(Some(file_status(path, &metadata))),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Ok(None)
            }
            // A pattern that lists many alternatives is longer than any name.
            Err(error) if error.kind() == io::ErrorKind::InvalidFilename && is_glob(path) => Ok(None),
            Err(error) => Err(Error::from_io("look at", path, error)),
        }
    }

    async fn list(&self, folder: &str) -> Result<Vec<FileStatus>> {
        let mut statuses = self.entries(folder, Listing::Strict).await?;
        statuses.sort();
        Ok(statuses)
    }

    async fn list_lossy(&self, folder: &str) -> Result<Vec<FileStatus>> {
        let mut statuses = self.entries(folder, Listing::Lossy).await?;
        statuses.sort();
        Ok(statuses)
    }

    async fn create(&self, path: &str) -> Result<Box<dyn FileWriter>> {
        self.check(&[path]).await?;
        Ok(Box::new(LocalWriter::create(path).await?))
    }

    async fn create_dirs(&self, path: &str) -> Result<()> {
        self.check(&[path]).await?;
        let owned = path.to_owned();
        let created = blocking(move || durable::create_dir_all(Path::new(&owned))).await;
        created.map_err(|error| match error.kind() {
            io::ErrorKind::NotADirectory => Error::Invalid(format!(
                "cannot create folder `{path}`, because a part of that path is a file: name a directory"
            )),
            _ => Error::from_io("create folder", path, error),
        })
    }

    async fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.check(&[parent(from), parent(to)]).await?;
        rename_synced(from, to).await.map_err(|error| rename_error(from, to, error))
    }

    async fn create_exclusively(&self, path: &str, content: Bytes) -> Result<()> {
        let temporary = temporary_path(path);
        self.write_all(vec![(temporary.clone(), vec![content])]).await?;
        let (from, to) = (temporary.clone(), path.to_owned());
        let placed = blocking(move || {
            match renameat_with(CWD, &from, CWD, &to, RenameFlags::NOREPLACE).map_err(io::Error::from) {
                // NFS lacks the flag, but has links.
                Err(error) if is_unsupported(&error) => std::fs::hard_link(&from, &to)?,
                renamed => renamed?,
            }
            durable::sync_parent(Path::new(&to))
        });
        let placed = placed.await;
        self.delete(&temporary).await?;
        placed.map_err(|error| match is_unsupported(&error) || Errno::from_io_error(&error) == Some(Errno::PERM) {
            true => Error::Unsupported(format!(
                "the file system of `{path}` cannot create a file only if it is absent, so concurrent commits \
                 could be lost; use a local disk, NFS, HDFS or an object store"
            )),
            false => rename_error(&temporary, path, error),
        })
    }

    async fn delete(&self, path: &str) -> Result<()> {
        self.check(&[parent(path)]).await?;
        let mut tries = DELETE_TRIES;
        loop {
            let removed = match fs::symlink_metadata(path).await {
                Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path).await,
                Ok(_) => fs::remove_file(path).await,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                Err(error) => Err(error),
            };
            tries -= 1;
            match removed {
                Ok(()) => {
                    return sync_parent(path).await.map_err(|error| Error::from_io("delete", path, error));
                }
                // The directory was modified concurrently. Retry to delete the rest.
                Err(error) if tries > 0 && is_race(&error) => {}
                Err(error) => return Err(Error::from_io("delete", path, error)),
            }
        }
    }

    async fn delete_if_empty(&self, folder: &str) -> Result<()> {
        self.check(&[parent(folder)]).await?;
        match fs::remove_dir(folder).await {
            Err(error) if is_race(&error) => Ok(()),
            removed => removed.map_err(|error| Error::from_io("delete", folder, error)),
        }
    }

    async fn check_writable(&self, folder: &str, leaving: &[String]) -> Result<()> {
        self.check(&[folder]).await?;
        let (owned, has_leaving) = (folder.to_owned(), !leaving.is_empty());
        let sticky_owner = blocking(move || {
            access(&owned, Access::WRITE_OK | Access::EXEC_OK)?;
            let metadata = has_leaving.then(|| std::fs::metadata(&owned)).transpose()?;
            Ok(metadata.filter(|metadata| metadata.mode() & STICKY_BIT != 0).map(|metadata| metadata.uid()))
        });
        let failed = |error| Error::from_io("write to", folder, error);
        let Some(owner) = sticky_owner.await.map_err(failed)? else { return Ok(()) };
        let user = user_id().map_err(failed)?;
        for path in leaving.iter().filter(|_| user != 0 && user != owner) {
            if fs::symlink_metadata(path).await.is_ok_and(|entry| entry.uid() != user) {
                let reason = "it belongs to another user, and its directory has the sticky bit";
                return Err(Error::from_io(
                    "replace",
                    path,
                    io::Error::new(io::ErrorKind::PermissionDenied, reason),
                ));
            }
        }
        Ok(())
    }

    async fn read(&self, path: &str) -> Result<Bytes> {
        self.check(&[path]).await?;
        fs::read(path).await.map(Bytes::from).map_err(|error| Error::from_io("read", path, error))
    }

    async fn block_hosts(&self, _path: &str) -> Result<Vec<BlockHosts>> {
        Ok(Vec::new())
    }

    async fn contents(&self, folder: &str, _enough: usize) -> Result<Contents> {
        Ok(self.entries(folder, Listing::Contents).await?.into_iter().collect())
    }

    async fn contents_of_all(&self, folders: &[String]) -> Option<Vec<Result<Contents>>> {
        let mut all = Vec::new();
        for round in folders.chunks(LIST_THREADS * LISTED_FOLDERS_MAX) {
            let mut tasks = Vec::new();
            for share in round.chunks(round.len().div_ceil(LIST_THREADS)) {
                let share = share.to_vec();
                let allowed = self.allowed.clone();
                let list = move |folder: String| {
                    entries(&folder, allowed.as_deref(), Listing::Contents).map(Contents::from_iter)
                };
                tasks.push(spawn_blocking(move || share.into_iter().map(list).collect::<Vec<_>>()));
            }
            for task in tasks {
                all.extend(task.await.ok()?);
            }
        }
        Some(all)
    }

    async fn link_target(&self, path: &str) -> Option<String> {
        let target = fs::canonicalize(path).await.ok()?;
        target.to_str().filter(|target| *target != path).map(str::to_owned)
    }

    async fn dates_changes(&self, folder: &str) -> bool {
        let folder = folder.to_owned();
        spawn_blocking(move || has_reliable_times(&folder)).await.unwrap_or(false)
    }

    async fn write_all(&self, files: Vec<(String, Vec<Bytes>)>) -> Result<()> {
        let paths: Vec<&str> = files.iter().map(|(path, _)| path.as_str()).collect();
        self.check(&paths).await?;
        in_shares(files, SYNC_THREADS, local_writer::write_files).await.map(drop)
    }

    /// Syncs each directory once, at the end. That includes those of refused moves, because an earlier
    /// process may have died between such a move and its sync.
    async fn publish(&self, moves: Vec<(String, String)>) -> Result<Vec<RefusedMove>> {
        let folders: Vec<&str> = moves.iter().flat_map(|(from, to)| [parent(from), parent(to)]).collect();
        self.check(&folders).await?;
        let mut touched = BTreeSet::new();
        for (from, to) in &moves {
            touched.insert(Path::new(parent(from)));
            for folder in Path::new(to).ancestors().skip(1) {
                touched.insert(folder);
                if Path::new(from).starts_with(folder) {
                    break;
                }
            }
        }
        let touched: Vec<_> = touched.into_iter().map(Path::to_owned).collect();
        let refused = in_shares(moves, RENAME_THREADS, rename_unsynced).await?;
        in_shares(touched, SYNC_THREADS, |folders| {
            folders.iter().try_for_each(|folder| {
                let synced = durable::sync_directory(folder);
                synced.map_err(|error| Error::from_io("move a file to", &folder.to_string_lossy(), error))
            })
        })
        .await?;
        Ok(refused.into_iter().flatten().collect())
    }
}

/// Divides the items among blocking threads, and waits for all of those even if one fails.
async fn in_shares<T: Send + Sync + 'static, R: Send + 'static>(
    items: Vec<T>,
    threads: usize,
    work: fn(&[T]) -> Result<R>,
) -> Result<Vec<R>> {
    let (share, items) = (items.len().div_ceil(threads).max(1), Arc::new(items));
    let shares = (0..items.len()).step_by(share).map(|start| {
        let items = Arc::clone(&items);
        spawn_blocking(move || work(&items[start..items.len().min(start + share)]))
    });
    let outcomes = join_all(shares).await.into_iter();
    outcomes.map(|outcome| outcome.map_err(|error| Error::Internal(error.to_string()))?).collect()
}

fn rename_unsynced(moves: &[(String, String)]) -> Result<Vec<RefusedMove>> {
    let mut refused = Vec::new();
    for siblings in moves.chunk_by(|one, other| parent(&one.1) == parent(&other.1)) {
        let folder = parent(&siblings[0].1);
        std::fs::create_dir_all(folder).map_err(|error| Error::from_io("create folder", folder, error))?;
        for (from, to) in siblings {
            let renamed = rename(from, to).map_err(|error| rename_error(from, to, error));
            refused.extend(RefusedMove::of(renamed, from, to)?);
        }
    }
    Ok(refused)
}

fn rename_error(from: &str, to: &str, error: io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::AlreadyExists | io::ErrorKind::DirectoryNotEmpty => {
            Error::AlreadyExists { path: to.to_owned() }
        }
        io::ErrorKind::NotFound => Error::NotFound { path: from.to_owned() },
        // The refusal may come from either directory.
        io::ErrorKind::PermissionDenied => Error::from_io("move", &format!("{from}` to `{to}"), error),
        _ => Error::from_io("move a file to", to, error),
    }
}

/// Returns whether `path` is on a file system that is known to keep the times of directories. Network and
/// FUSE file systems may cache a directory's time or make it up.
#[cfg(target_os = "linux")]
fn has_reliable_times(path: &str) -> bool {
    /// The `statfs` types of ext2 to ext4, XFS, Btrfs, ZFS, F2FS, tmpfs and overlayfs.
    const TYPES: [u32; 7] =
        [0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0xf2f5_2010, 0x0102_1994, 0x794c_7630];
    rustix::fs::statfs(path).is_ok_and(|found| TYPES.contains(&(found.f_type as u32)))
}

#[cfg(not(target_os = "linux"))]
fn has_reliable_times(_path: &str) -> bool {
    false
}

/// How many times to try deleting a directory that is being modified concurrently.
const DELETE_TRIES: u32 = 20;

fn is_race(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::DirectoryNotEmpty)
}

/// Returns the effective user id, which the standard library does not offer.
fn user_id() -> io::Result<u32> {
    Ok(UnixStream::pair()?.0.peer_cred()?.uid())
}

/// Renames unless `to` exists. If the file system lacks `NOREPLACE`, falls back to a non-atomic check and
/// rename.
fn rename(from: &str, to: &str) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE).map_err(io::Error::from) {
        Err(error) if is_unsupported(&error) => {
            if Path::new(to).exists() {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            std::fs::rename(from, to)
        }
        result => result,
    }
}

async fn rename_synced(from: &str, to: &str) -> io::Result<()> {
    let (from, to) = (from.to_owned(), to.to_owned());
    blocking(move || {
        rename(&from, &to)?;
        durable::sync_parent(Path::new(&to))?;
        if parent(&from) == parent(&to) { Ok(()) } else { durable::sync_parent(Path::new(&from)) }
    })
    .await
}

async fn sync_parent(path: &str) -> io::Result<()> {
    let path = path.to_owned();
    blocking(move || durable::sync_parent(Path::new(&path))).await
}

async fn blocking<T: Send + 'static>(call: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    spawn_blocking(call).await?
}

/// Returns whether a rename failed because the kernel or the file system lacks its flag.
fn is_unsupported(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn write(fs: &dyn FileSystem, path: &str, text: &str) {
        let mut writer = fs.create(path).await.unwrap();
        writer.write(Bytes::from(text.to_owned())).await.unwrap();
        writer.close().await.unwrap();
    }

    #[tokio::test]
    async fn a_rename_never_replaces() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", folder.path().display());
        let fs = Local::default();
        write(&fs, &path("a"), "1").await;
        write(&fs, &path("b"), "2").await;
        assert!(matches!(fs.rename(&path("a"), &path("b")).await, Err(Error::AlreadyExists { .. })));
        fs.rename(&path("a"), &path("c")).await.unwrap();
        assert!(matches!(fs.rename(&path("a"), &path("d")).await, Err(Error::NotFound { .. })));
        assert_eq!(fs.read(&path("c")).await.unwrap(), "1");
    }

    #[tokio::test]
    async fn pieces_of_any_size_arrive_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let path = format!("{}/new/file", folder.path().display());
        let pieces = [1, 0, 3 << 20, 6 << 20, 7].map(|bytes: usize| vec![(bytes % 251) as u8; bytes]);
        let mut writer = Local::default().create(&path).await.unwrap();
        for piece in &pieces {
            writer.write(piece.clone().into()).await.unwrap();
        }
        writer.close().await.unwrap();
        assert!(std::fs::read(&path).unwrap() == pieces.concat());
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_failed_write_is_reported_by_the_next_call() {
        let mut writer = Local::default().create("/dev/full").await.unwrap();
        writer.write(Bytes::from_static(b"1")).await.unwrap();
        let error = writer.close().await.unwrap_err();
        assert!(matches!(error, Error::DiskFull { .. }), "{error:?}");
        assert_eq!(error.kind(), thalweg_graph::FailureKind::ResourceExhausted);
    }

    #[tokio::test]
    async fn many_files_are_written_and_moved() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: String| format!("{}/{name}", folder.path().display());
        let (from, to) = (|n| path(format!("staged/{n}")), |n| path(format!("a={}/b={}/{n}", n / 9, n / 3)));
        let fs = Local::default();
        let file = |n: u8| (from(n), vec![Bytes::from(vec![n]), Bytes::from_static(b"!")]);
        fs.write_all((0..50).map(file).collect()).await.unwrap();
        let refused = fs.publish((0..51).map(|n| (from(n), to(n))).collect()).await.unwrap();
        assert!(
            matches!(&refused[..], [RefusedMove { error: Error::NotFound { path }, .. }] if *path == from(50))
        );
        (0..50).for_each(|n| assert_eq!(std::fs::read(to(n)).unwrap(), [n, b'!']));
    }

    #[tokio::test]
    async fn many_directories_are_listed_in_order() {
        let root = tempfile::tempdir().unwrap();
        let folders: Vec<_> = (0..1100).map(|n| format!("{}/{n}", root.path().display())).collect();
        folders.iter().step_by(7).for_each(|folder| std::fs::create_dir_all(format!("{folder}/a")).unwrap());
        let all = Local::default().contents_of_all(&folders).await.unwrap();
        assert_eq!(all.len(), folders.len());
        for (n, contents) in all.into_iter().enumerate() {
            match n % 7 {
                0 => assert_eq!(contents.unwrap().folders, [format!("{}/a", folders[n])]),
                _ => assert!(matches!(contents, Err(Error::NotFound { .. }))),
            }
        }
    }

    #[tokio::test]
    async fn a_lossy_listing_leaves_out_broken_links() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", folder.path().display());
        let fs = Local::default();
        write(&fs, &path("file"), "1").await;
        for (link, target) in [("loop", "loop"), ("dangling", "missing"), ("below", "file/x")] {
            std::os::unix::fs::symlink(target, path(link)).unwrap();
        }
        assert_eq!(fs.list_lossy(&path("")).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn a_directory_below_a_file_is_a_permanent_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let created = Local::default().create_dirs(&format!("{}/x", file.path().display())).await;
        assert!(matches!(created, Err(Error::Invalid(_))));
    }

    #[tokio::test]
    async fn only_an_empty_directory_is_deleted_as_empty() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", folder.path().display());
        let fs = Local::default();
        write(&fs, &path("full/part"), "1").await;
        fs.create_dirs(&path("empty")).await.unwrap();
        for name in ["full", "empty", "missing"] {
            fs.delete_if_empty(&path(name)).await.unwrap();
        }
        assert!(Path::new(&path("full/part")).exists() && !Path::new(&path("empty")).exists());
    }

    #[tokio::test]
    async fn a_file_is_created_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = format!("{}/manifest", folder.path().display());
        let fs: &dyn FileSystem = &Local::default();
        fs.create_if_absent(&path, Bytes::from_static(b"1")).await.unwrap();
        let again = fs.create_if_absent(&path, Bytes::from_static(b"2")).await;
        assert!(matches!(again, Err(Error::AlreadyExists { .. })));
        assert_eq!(fs.list(folder.path().to_str().unwrap()).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn concurrent_deletes_of_a_directory_succeed() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/a/{name}", folder.path().display());
        for number in 0..300 {
            std::fs::create_dir_all(path(&format!("{}", number % 10))).unwrap();
            std::fs::write(path(&format!("{}/{number}", number % 10)), "x").unwrap();
        }
        let fs = Local::default();
        let below: Vec<String> = (0..10).map(|number| path(&number.to_string())).collect();
        let whole = path("");
        let removals = [whole.as_str(), whole.as_str()].into_iter().chain(below.iter().map(String::as_str));
        futures::future::try_join_all(removals.map(|path| fs.delete(path))).await.unwrap();
        assert!(!Path::new(&whole).exists());
    }

    #[tokio::test]
    async fn deleting_nothing_is_fine() {
        let folder = tempfile::tempdir().unwrap();
        Local::default().delete(&format!("{}/none", folder.path().display())).await.unwrap();
    }
}
