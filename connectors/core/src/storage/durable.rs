//! Makes the names of local files and directories survive a power cut.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    path::Path,
};

/// Creates a directory and its parents, and syncs the name of each new one.
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    let missing = path.ancestors().take_while(|ancestor| !ancestor.exists()).count();
    fs::create_dir_all(path)?;
    path.ancestors().take(missing).try_for_each(sync_parent)
}

/// Syncs the directory in which `path` was created, renamed or deleted.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), sync_directory)
}

/// Syncs the names in a directory.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    let synced = File::open(Path::new(".").join(path)).and_then(|directory| directory.sync_all());
    synced.or_else(|error| match error.kind() {
        // The directory was deleted meanwhile, is write-only, or is on a file system that cannot sync one.
        ErrorKind::NotFound
        | ErrorKind::PermissionDenied
        | ErrorKind::InvalidInput
        | ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}
