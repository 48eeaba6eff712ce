//! Tests reads of a file that gets another ETag or time, and keeps its size.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use object_store::{ObjectStore, ObjectStoreExt as _, local::LocalFileSystem, path::Path};

use crate::{
    pinned::PinnedFile,
    version::{FileVersion, tag_of},
};

#[tokio::test]
async fn equal_bytes_are_read_and_others_refused() {
    for (url, may_grow, is_whole, accepts_equal) in [
        ("hdfs:///f.orc", false, false, true),
        ("s3://b/f.orc", false, false, true),
        ("s3://b/f.csv", true, true, true),
        ("s3://b/f.csv", true, false, false),
    ] {
        let file = tempfile::NamedTempFile::new().unwrap();
        // This store derives the ETag from the time.
        let store: Arc<dyn ObjectStore> = Arc::new(LocalFileSystem::new());
        let path = Path::from_filesystem_path(file.path()).unwrap();
        let write = |text: &str, seconds: u64| {
            std::fs::write(file.path(), text).unwrap();
            file.as_file().set_modified(UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
        };
        write("abcd", 1);
        let tag = tag_of(&store.head(&path).await.unwrap().e_tag.unwrap());
        let version = FileVersion { modified_ms: 1000, tag, tail: None };
        let pinned = PinnedFile::new(&store, url, 4, version, may_grow, is_whole);
        assert_eq!(pinned.get_range(&path, 2..4).await.unwrap(), "cd");
        write("abcd", 2);
        assert_eq!(pinned.get_range(&path, 0..1).await.is_ok(), accepts_equal, "{url}");
        write("abcx", 3);
        let error = pinned.get_range(&path, 1..2).await.unwrap_err();
        assert!(error.to_string().contains("changed or replaced"), "{url}: {error}");
    }
}

#[tokio::test]
async fn a_small_local_file_is_opened_once() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "abcd").unwrap();
    file.as_file().set_modified(UNIX_EPOCH + Duration::from_secs(1)).unwrap();
    let store: Arc<dyn ObjectStore> = Arc::new(LocalFileSystem::new());
    let path = Path::from_filesystem_path(file.path()).unwrap();
    let version = FileVersion { modified_ms: 1000, tag: 1, tail: None };
    let pin = |bytes| PinnedFile::new(&store, "file:///f.orc", bytes, version, false, true);
    assert!(pin(3).get_range(&path, 0..1).await.is_err());
    let pinned = pin(4);
    assert_eq!(pinned.get_range(&path, 2..4).await.unwrap(), "cd");
    drop(file);
    assert_eq!(pinned.get_ranges(&path, &[0..1, 1..3]).await.unwrap(), ["a", "bc"]);
}
