//! Warns of a sink in a bucket that is mounted as a file system. Commits to local paths need an atomic rename.

use std::path::{Path, absolute};

use thalweg_graph::table::TableDescriptor;

use crate::guarantees::LossPolicy;

/// A driver names itself as the source of its mounts, or in their type.
const DRIVERS: [&str; 7] = ["s3fs", "mountpoint-s3", "goofys", "gcsfuse", "blobfuse", "blobfuse2", "rclone"];

/// Reads only the list of mounts, because a call to a mount may hang.
pub(crate) fn warn(table: &TableDescriptor) {
    let Some(path) = table.options.get("path").or(table.options.get("warehouse")) else { return };
    let path = path.strip_prefix("file:").unwrap_or(path);
    if !path.contains("://")
        && let Ok(path) = absolute(path)
        && let Ok(mounts) = std::fs::read_to_string("/proc/self/mounts")
        && let Some(driver) = driver_of(&path, &mounts)
    {
        LossPolicy::of(table).possible(format!(
            "its bucket is mounted with {driver}, whose renames may not be atomic, so a failure during a commit \
             may lose or repeat rows; name the bucket by its URL"
        ));
    }
}

fn driver_of(path: &Path, mounts: &str) -> Option<&'static str> {
    let above = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ');
        let mount = [fields.next()?, fields.next()?, fields.next()?];
        path.starts_with(mount[1].replace("\\040", " ")).then_some(mount)
    });
    let [source, _, kind] = above.max_by_key(|mount| mount[1].len())?;
    DRIVERS.into_iter().find(|driver| source == *driver || kind.strip_prefix("fuse.") == Some(*driver))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_decides() {
        let mounts =
            "sda / ext4 rw\nlake /a fuse.gcsfuse rw\nsdb /a/b xfs rw\nmountpoint-s3 /c\\040d fuse rw";
        let found = ["/a/t", "/ab", "/a/b/t", "/c d/t"].map(|path| driver_of(Path::new(path), mounts));
        assert_eq!(found, [Some("gcsfuse"), None, None, Some("mountpoint-s3")]);
    }
}
