//! Checks that each store answers the engine's requests as the trait `Bucket` says.

use bytes::Bytes;
use object_store::{GetOptions, GetRange};
use thalweg_connectors::{Error, storage::objects::bucket::ListRequest};
use thalweg_integration::object_stores::{Fault, Proxy, Store};

use super::{for_each_store, open_bucket};

for_each_store!(
    awkward_keys_are_written_read_listed_copied_and_deleted,
    the_deletion_of_a_directory_marker_spares_the_files_below_it,
    listings_come_in_pages,
    one_of_many_creators_wins,
    another_client_completes_or_aborts_an_upload,
);

const NAMES: [&str; 9] = ["a b", "50%", "%41", "k=v", "a+b", "😀é", "a&b<c>", "?#;'\"", " edges "];

async fn awkward_keys_are_written_read_listed_copied_and_deleted(store: &Store) {
    let bucket = open_bucket(store, &store.options);
    for name in NAMES {
        let (prefix, key) = (format!("/keys/{name}/"), format!("keys/{name}/{name}"));
        let (path, copy) = (format!("/{key}"), format!("/{key}.copy"));
        bucket.put(&path, Bytes::from("content").into()).await.unwrap();
        assert_eq!(store.get(&key).await.unwrap(), "content");
        assert_eq!(bucket.head(&path).await.unwrap().unwrap().bytes, 7);
        let options = GetOptions { range: Some(GetRange::Bounded(1..4)), ..Default::default() };
        assert_eq!(bucket.get(&path, options).await.unwrap().bytes().await.unwrap(), "ont");

        bucket.put(&copy, Bytes::new().into()).await.unwrap();
        bucket.copy(&path, &copy).await.unwrap();
        assert_eq!(store.get(&copy[1..]).await.unwrap(), "content");
        assert_eq!(list(store, &prefix, true).await, [path.as_str(), &copy]);
        assert!(list(store, &path, false).await.contains(&path), "{name}");
        assert!(list(store, "/keys/", true).await.contains(&format!("/keys/{name}")), "{name}");

        bucket.delete(&[path.clone(), format!("{path}.missing"), copy.clone()]).await.unwrap();
        assert_eq!(bucket.head(&path).await.unwrap(), None);
        assert!(matches!(bucket.copy(&path, &copy).await, Err(Error::NotFound { .. })));
        assert!(matches!(bucket.get(&path, GetOptions::default()).await, Err(Error::NotFound { .. })));
    }
    assert_eq!(store.keys("keys").await.unwrap(), [""; 0]);
}

async fn the_deletion_of_a_directory_marker_spares_the_files_below_it(store: &Store) {
    let proxy = Proxy::start(store, |_| Fault::None);
    let bucket = open_bucket(store, &proxy.options);
    for name in NAMES.into_iter().chain(["*~"]) {
        store.put(&format!("markers/{name}/f"), "x").await.unwrap();
        bucket.delete(&[format!("/markers/{name}/")]).await.unwrap();
    }
    assert_eq!(store.keys("markers").await.unwrap().len(), NAMES.len() + 1);
    let deletes_marker = proxy.seen().iter().any(|request| request.uri.path().ends_with("/markers/k%3Dv/"));
    assert_eq!(deletes_marker, !store.root.starts_with("abfs"));
}

async fn listings_come_in_pages(store: &Store) {
    let paths = ["/pages/a", "/pages/b/1", "/pages/b/2", "/pages/c", "/pages/d/1", "/pages/e", "/pages/f"];
    for path in paths {
        store.put(&path[1..], "x").await.unwrap();
    }
    assert_eq!(list(store, "/pages/", false).await, paths);
    assert_eq!(
        list(store, "/pages/", true).await,
        ["a", "b", "c", "d", "e", "f"].map(|name| format!("/pages/{name}"))
    );
    assert_eq!(list(store, "/pages/none/", true).await, [""; 0]);
}

async fn one_of_many_creators_wins(store: &Store) {
    let bucket = open_bucket(store, &store.options);
    let create = |number: u8| bucket.put_if_absent("/creators/lock", vec![number].into());
    let results = futures::future::join_all((0..8).map(create)).await;
    let winner = store.get("creators/lock").await.unwrap()[0];
    for (number, result) in (0..).zip(results) {
        match result {
            Ok(()) => assert_eq!(number, winner),
            Err(error) => {
                assert!(number != winner && matches!(error, Error::AlreadyExists { .. }), "{error}")
            }
        }
    }
}

async fn another_client_completes_or_aborts_an_upload(store: &Store) {
    let [writer, committer] = [(); 2].map(|()| open_bucket(store, &store.options));
    let (path, first) = ("/uploads/a b+😀", Bytes::from(vec![7; 5 << 20]));
    let id = writer.start_upload(path).await.unwrap();
    let last = writer.put_part(path, &id, 1, Bytes::from("end").into()).await.unwrap();
    let parts = [writer.put_part(path, &id, 0, first.clone().into()).await.unwrap(), last];
    assert_eq!(store.keys("uploads").await.unwrap(), [""; 0]);
    committer.complete_upload(path, &id, &parts).await.unwrap();
    committer.abort_upload(path, &id).await.unwrap();
    assert!(store.get(&path[1..]).await.unwrap() == [&first[..], b"end"].concat());

    let lost = writer.start_upload("/uploads/lost +%").await.unwrap();
    let other = writer.start_upload("/uploads/lost +%2").await.unwrap();
    committer.abort_upload("/uploads/lost +%", "").await.unwrap();
    let late = writer.put_part("/uploads/lost +%", &lost, 0, Bytes::from("late").into()).await;
    // Azure has no uploads to abort.
    assert!(lost.is_empty() || matches!(late, Err(Error::NotFound { .. })), "{late:?}");
    writer.put_part("/uploads/lost +%2", &other, 0, Bytes::from("kept").into()).await.unwrap();
}

/// Returns the files and folders, which it asks for two at a time.
async fn list(store: &Store, prefix: &str, is_delimited: bool) -> Vec<String> {
    let (bucket, mut paths, mut token) = (open_bucket(store, &store.options), Vec::new(), None);
    loop {
        let page =
            bucket.list(ListRequest { prefix, is_delimited, entries_max: Some(2), token }).await.unwrap();
        paths.extend(page.files.into_iter().map(|file| file.path).chain(page.folders));
        token = page.next;
        if token.is_none() {
            paths.sort();
            return paths;
        }
    }
}
