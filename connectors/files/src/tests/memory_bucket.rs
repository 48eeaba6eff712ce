//! An object store in memory, whose requests are counted and fail on demand.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use object_store::{GetOptions, GetResult, GetResultPayload, ObjectMeta, PutPayload};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{
        FileStatus,
        objects::bucket::{Bucket, ListRequest, ObjectStores, Page, StorageSettings},
    },
};

use super::faulty::Faults;
use crate::files::object_meta;

/// Serves every bucket of `s3://` and `s3a://` from the same objects.
#[derive(Debug, Clone)]
pub struct MemoryBucket {
    pub faults: Arc<Faults>,
    pub part_bytes: usize,
    pub page_entries: usize,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
pub struct State {
    /// The content and the modification time of each object.
    pub objects: BTreeMap<String, (Bytes, i64)>,
    /// The path and the parts of each open upload, by its id.
    pub uploads: BTreeMap<String, (String, BTreeMap<usize, Bytes>)>,
    /// The number of requests of each kind.
    pub requests: BTreeMap<&'static str, usize>,
    pub denied_head: Option<&'static str>,
    clock: i64,
}

impl State {
    pub fn put(&mut self, path: &str, content: Bytes) {
        self.clock += 1;
        self.objects.insert(path.to_owned(), (content, 1_800_000_000_000 + self.clock));
    }

    fn status(&self, path: &str) -> Option<FileStatus> {
        let (content, modified_ms) = self.objects.get(path)?;
        let path = path.trim_end_matches('/').to_owned();
        let e_tag = Some(xxhash_rust::xxh3::xxh3_64(content).to_string());
        Some(FileStatus {
            path,
            is_dir: false,
            bytes: content.len() as u64,
            modified_ms: *modified_ms,
            e_tag,
        })
    }

    fn content(&self, path: &str) -> Result<Bytes> {
        Ok(self.objects.get(path).ok_or_else(|| not_found(path))?.0.clone())
    }
}

fn not_found(path: &str) -> Error {
    Error::NotFound { path: format!("s3://b{path}") }
}

impl MemoryBucket {
    pub fn new(faults: Arc<Faults>, part_bytes: usize, page_entries: usize) -> Self {
        Self { faults, part_bytes, page_entries, state: Arc::default() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    async fn request<T>(
        &self,
        kind: &'static str,
        path: &str,
        serve: impl FnOnce(&mut State) -> Result<T>,
    ) -> Result<T> {
        *self.state().requests.entry(kind).or_default() += 1;
        self.faults.call(kind, path, async { serve(&mut self.state()) }).await
    }
}

impl ObjectStores for MemoryBucket {
    fn root(&self, scheme: &str, authority: &str) -> Result<Option<String>> {
        Ok(matches!(scheme, "s3" | "s3a").then(|| format!("s3://{authority}")))
    }

    fn open(&self, _root: &str, _settings: &StorageSettings) -> Result<Box<dyn Bucket>> {
        Ok(Box::new(self.clone()))
    }
}

#[async_trait]
impl Bucket for MemoryBucket {
    async fn head(&self, path: &str) -> Result<Option<FileStatus>> {
        if self.state().denied_head == Some(path) {
            let (user, path, source) = ("the test".to_owned(), path.to_owned(), "AccessDenied".into());
            return Err(Error::PermissionDenied { user, action: "read", path, advice: "", source });
        }
        self.request("head", path, |state| Ok(state.status(path))).await
    }

    async fn get(&self, path: &str, options: GetOptions) -> Result<GetResult> {
        let found = |state: &mut State| Ok((state.content(path)?, state.status(path).unwrap()));
        let (content, status) = self.request("get", path, found).await?;
        let range = options.range.map_or(0..status.bytes, |range| range.as_range(status.bytes).unwrap());
        let content = content.slice(range.start as usize..range.end as usize);
        let payload = GetResultPayload::Stream(stream::iter([Ok(content)]).boxed());
        let meta = ObjectMeta { e_tag: status.e_tag.clone(), ..object_meta(&status)? };
        Ok(GetResult { payload, meta, range, attributes: Default::default() })
    }

    /// Every listing of more than one page has an empty page at its end, as S3 may have anywhere.
    async fn list(&self, request: ListRequest<'_>) -> Result<Page> {
        let ListRequest { prefix, is_delimited, entries_max, token } = request;
        let list = |state: &mut State| {
            let grouped = |path: &String| match path[prefix.len()..].find('/').filter(|_| is_delimited) {
                Some(slash) => (path[..=prefix.len() + slash].to_owned(), true),
                None => (path.clone(), false),
            };
            let mut entries: Vec<_> =
                state.objects.keys().filter(|path| path.starts_with(prefix)).map(grouped).collect();
            entries.dedup();
            entries.retain(|(path, _)| token.as_ref().is_none_or(|token| path > token));
            let mut page = Page::default();
            let limit = entries_max.unwrap_or(self.page_entries);
            if entries.len() > limit || (token.is_some() && !entries.is_empty()) {
                entries.truncate(limit);
                page.next = entries.last().map(|(path, _)| path.clone());
            }
            for (path, is_folder) in entries {
                match is_folder {
                    true => page.folders.push(path.trim_end_matches('/').to_owned()),
                    false => page.files.extend(state.status(&path)),
                }
            }
            Ok(page)
        };
        self.request("list", prefix, list).await
    }

    async fn put(&self, path: &str, content: PutPayload) -> Result<()> {
        let put = |state: &mut State| {
            state.put(path, content.into());
            Ok(())
        };
        self.request("put", path, put).await
    }

    async fn put_if_absent(&self, path: &str, content: Bytes) -> Result<()> {
        let put = |state: &mut State| {
            if state.objects.contains_key(path) {
                return Err(Error::AlreadyExists { path: path.to_owned() });
            }
            state.put(path, content);
            Ok(())
        };
        self.request("put_if_absent", path, put).await
    }

    async fn copy(&self, from: &str, to: &str) -> Result<()> {
        self.request("copy", to, |state| state.content(from).map(|content| state.put(to, content))).await
    }

    async fn delete(&self, paths: &[String]) -> Result<()> {
        assert!((1..=1000).contains(&paths.len()));
        let delete = |state: &mut State| {
            state.objects.retain(|path, _| !paths.contains(path));
            Ok(())
        };
        self.request("delete", &paths[0], delete).await
    }

    fn part_bytes(&self) -> usize {
        self.part_bytes
    }

    async fn start_upload(&self, path: &str) -> Result<String> {
        let start = |state: &mut State| {
            state.clock += 1;
            state.uploads.insert(state.clock.to_string(), (path.to_owned(), BTreeMap::new()));
            Ok(state.clock.to_string())
        };
        self.request("start_upload", path, start).await
    }

    async fn put_part(&self, path: &str, upload: &str, index: usize, content: PutPayload) -> Result<String> {
        assert!(index < 10_000 && content.content_length() > 0);
        let put = |state: &mut State| {
            state.uploads.get_mut(upload).ok_or_else(|| not_found(path))?.1.insert(index, content.into());
            Ok(format!("{upload}-{index}"))
        };
        self.request("put_part", path, put).await
    }

    async fn complete_upload(&self, path: &str, upload: &str, parts: &[String]) -> Result<()> {
        let complete = |state: &mut State| {
            let (target, stored) = state.uploads.remove(upload).ok_or_else(|| not_found(path))?;
            assert_eq!(target, path);
            assert_eq!(parts, Vec::from_iter(stored.keys().map(|index| format!("{upload}-{index}"))));
            assert!(stored.values().rev().skip(1).all(|part| part.len() >= self.part_bytes));
            state.put(path, Vec::from_iter(stored.into_values()).concat().into());
            Ok(())
        };
        self.request("complete_upload", path, complete).await
    }

    async fn abort_upload(&self, path: &str, upload: &str) -> Result<()> {
        let abort = |state: &mut State| {
            state
                .uploads
                .retain(|id, (target, _)| if upload.is_empty() { target != path } else { id != upload });
            Ok(())
        };
        self.request("abort_upload", path, abort).await
    }
}
