//! Finds what has changed in a watched directory, without listing what has not.
//!
//! A directory's modification time moves when it gains or loses an entry. So a look lists only directories
//! whose time has moved, and otherwise checks just what can change unseen: subdirectories and empty files.

use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{
        FileStatus, FileSystem, Location,
        flat_listing::FlatListing,
        listing::{CONCURRENCY, Root, is_hidden},
    },
};

use crate::{
    bucket::{FileId, version_of},
    scan_listing::{is_below, is_of_writer},
    table_formats::above_partitions,
};

/// A change within one tick of the file system's clock leaves the time as it is. So a listing counts as final
/// only if it began this long after the time was first seen.
const TICK_MAX: Duration = Duration::from_secs(2);
/// A time that is this old by our clock is over by the file system's clock too.
const SKEW_MAX: Duration = Duration::from_secs(3600);
/// An append does not move the directory's time. So a directory is listed until its new files are this old.
const WRITER_PAUSE_MAX: Duration = Duration::from_secs(30);
/// Everything is listed this often, for changes that leave no trace, such as a time that was set back.
const FULL_LISTING_INTERVAL: Duration = Duration::from_secs(600);
/// A call costs about as much as this many entries of a listing.
const CALL_EFFORT: usize = 32;
/// An entry takes a few microseconds, so this pause for each keeps the looks below 1 % of a core.
const PAUSE_PER_EFFORT: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The outcome of a look.
#[derive(Debug)]
pub enum ListingOutcome {
    /// Files have come, changed or gone. Empty files count as absent.
    Changed {
        existing: HashSet<FileId>,
        /// Includes every file that the previous look did not find in this version.
        new: Vec<FileStatus>,
    },
    /// The next look may wait for `pause`, which grows with the cost of a look and the time without a change.
    Unchanged { pause: Duration },
}

impl ListingOutcome {
    /// Adds the outcome of the next look.
    pub fn merge(&mut self, next: Self) {
        let Self::Changed { existing, mut new } = next else { return };
        if let Self::Changed { new: earlier, .. } = self {
            let newer: HashSet<_> = new.iter().map(|file| FileId::of(&file.path)).collect();
            earlier.retain(|file| {
                let id = FileId::of(&file.path);
                existing.contains(&id) && !newer.contains(&id)
            });
            new.append(earlier);
        }
        *self = Self::Changed { existing, new };
    }
}

/// What the last look found.
pub struct Tree {
    location: Location,
    root: String,
    folders: HashMap<String, Folder>,
    listed_all: Instant,
    changed: Instant,
    effort: usize,
}

struct Folder {
    modified_ms: i64,
    /// When that time was first seen.
    since: Instant,
    /// Whether any change since the listing must have moved the time.
    is_final: bool,
    /// Whether it has a lock or the staging directory of a job.
    has_writer: bool,
    entries: usize,
    /// The files with data and their versions, sorted.
    files: Vec<(FileId, u64)>,
    /// The subdirectories and the empty files.
    restless: Vec<String>,
}

/// What a look finds in one directory.
#[derive(Default)]
struct Visit {
    /// `None` if it was deleted.
    folder: Option<(String, Folder)>,
    subfolders: Vec<FileStatus>,
    new: Vec<FileStatus>,
    has_changed: bool,
    effort: usize,
}

impl Tree {
    /// Creates a tree that knows nothing yet.
    pub fn new(location: Location, now: Instant) -> Self {
        Self {
            location,
            root: String::new(),
            folders: HashMap::new(),
            listed_all: now,
            changed: now,
            effort: 0,
        }
    }

    /// Returns the directories of the tables to which a job may have been committing one of the `new` files.
    pub fn written_tables(&self, new: &[FileStatus]) -> Vec<String> {
        let written =
            self.folders.iter().filter(|(_, folder)| folder.has_writer).map(|(path, _)| path.as_str());
        // The listing of a partition does not show the writers of its table.
        let table = Some(above_partitions(&self.root)).filter(|table| *table != self.root);
        written
            .chain(table)
            .filter(|table| new.iter().any(|file| is_below(&file.path, table)))
            .map(str::to_owned)
            .collect()
    }

    /// Fails with `NotFound` if the path does not exist or the pattern matches nothing. After any failure,
    /// the next look reports all files as new.
    pub async fn look(&mut self, now: Instant) -> Result<ListingOutcome> {
        let mut known = std::mem::take(&mut self.folders);
        let root = Root::of(&self.location).await?;
        if !root.status.is_dir {
            let new = Vec::from_iter(Some(root.status).filter(|file| file.bytes > 0));
            return Ok(ListingOutcome::Changed {
                existing: new.iter().map(|file| FileId::of(&file.path)).collect(),
                new,
            });
        }
        if std::mem::replace(&mut self.root, root.status.path.clone()) != self.root {
            known.clear();
        }
        if now - self.listed_all >= FULL_LISTING_INTERVAL {
            self.listed_all = now;
            known.values_mut().for_each(|folder| folder.is_final = false);
        }
        let (mut has_changed, mut new, mut effort) = (known.is_empty(), Vec::new(), 0);
        let mut folders = HashMap::with_capacity(known.len());
        let file_system = self.location.file_system.as_ref();
        let mut listing = FlatListing::new(file_system, &root.status.path);
        let mut level = vec![root.status.clone()];
        while !level.is_empty() {
            listing.prepare(if root.is_pattern() { level.len() } else { usize::MAX }).await?;
            let visitor = Visitor { file_system, listing: &listing, root: &root };
            let visits = stream::iter(std::mem::take(&mut level)).map(|status| {
                let known = known.remove(&status.path);
                visitor.visit(status, known)
            });
            let mut visits = visits.buffer_unordered(CONCURRENCY);
            while let Some(visit) = visits.try_next().await? {
                folders.extend(visit.folder);
                level.extend(visit.subfolders.into_iter().filter(|folder| root.leads_into(&folder.path)));
                new.extend(visit.new);
                has_changed |= visit.has_changed;
                effort += visit.effort;
            }
        }
        self.folders = folders;
        // One full listing between cheap looks is no reason to pause.
        let effort = std::mem::replace(&mut self.effort, effort).min(effort);
        if !has_changed && known.values().all(|gone| gone.files.is_empty()) {
            let earned = PAUSE_PER_EFFORT.saturating_mul(effort.try_into().unwrap_or(u32::MAX));
            return Ok(ListingOutcome::Unchanged {
                pause: earned.min((now - self.changed) / 4).min(PAUSE_MAX),
            });
        }
        self.changed = now;
        let existing: HashSet<_> =
            self.folders.values().flat_map(|folder| &folder.files).map(|(id, _)| *id).collect();
        match root.is_pattern() && existing.is_empty() {
            true => Err(Error::NotFound { path: self.location.url() }),
            false => Ok(ListingOutcome::Changed { existing, new }),
        }
    }
}

struct Visitor<'a> {
    file_system: &'a dyn FileSystem,
    listing: &'a FlatListing<'a>,
    root: &'a Root,
}

impl Visitor<'_> {
    async fn visit(&self, status: FileStatus, known: Option<Folder>) -> Result<Visit> {
        if let Some(folder) = &known
            && folder.is_final
            && folder.modified_ms == status.modified_ms
            && let effort = folder.restless.len() * CALL_EFFORT
            && effort <= folder.entries
            && let Some(subfolders) = self.subfolders(folder).await?
        {
            let folder = known.map(|folder| (status.path, folder));
            return Ok(Visit { folder, subfolders, effort, ..Visit::default() });
        }
        self.list(status, known).await
    }

    /// Looks up a directory's restless entries. Returns `None` if one is gone or has gained data.
    async fn subfolders(&self, folder: &Folder) -> Result<Option<Vec<FileStatus>>> {
        let mut subfolders = Vec::new();
        for path in &folder.restless {
            match self.file_system.status(path).await? {
                Some(status) if status.is_dir => subfolders.push(status),
                Some(status) if status.bytes == 0 => {}
                _ => return Ok(None),
            }
        }
        Ok(Some(subfolders))
    }

    async fn list(&self, status: FileStatus, known: Option<Folder>) -> Result<Visit> {
        let FileStatus { path, modified_ms, .. } = status;
        let seen = known.as_ref().filter(|known| known.modified_ms == modified_ms).map(|known| known.since);
        let is_over = match age(modified_ms) {
            Some(age) => age >= SKEW_MAX || seen.is_some_and(|since| since.elapsed() >= TICK_MAX),
            // HDFS does not move a time backwards.
            None => false,
        };
        let since = seen.unwrap_or_else(Instant::now);
        let entries = match self.listing.list(&path).await {
            Err(Error::NotFound { .. }) if path != self.root.status.path => {
                return Ok(Visit { has_changed: true, ..Visit::default() });
            }
            entries => entries?,
        };
        let is_final = is_over && self.file_system.dates_changes(&path).await;
        let (files, restless) = (Vec::new(), Vec::new());
        let has_writer = entries.iter().any(|entry| is_of_writer(&entry.path));
        let mut folder =
            Folder { modified_ms, since, is_final, has_writer, entries: entries.len(), files, restless };
        let calls = usize::from(!self.listing.is_complete());
        let mut visit = Visit { effort: calls * CALL_EFFORT + entries.len(), ..Visit::default() };
        let before = known.map(|known| known.files).unwrap_or_default();
        for entry in entries.into_iter().filter(|entry| !is_hidden(entry.name())) {
            if entry.is_dir {
                folder.restless.push(entry.path.clone());
                visit.subfolders.push(entry);
            } else if self.root.includes(&entry) && entry.bytes == 0 {
                folder.restless.push(entry.path);
            } else if self.root.includes(&entry) {
                let file = (FileId::of(&entry.path), version_of(&entry));
                folder.is_final &=
                    age(modified_ms) >= Some(SKEW_MAX) || age(entry.modified_ms) >= Some(WRITER_PAUSE_MAX);
                folder.files.push(file);
                visit.new.extend(before.binary_search(&file).is_err().then_some(entry));
            }
        }
        folder.files.sort_unstable();
        Ok(Visit { has_changed: folder.files != before, folder: Some((path, folder)), ..visit })
    }
}

/// Returns `None` for a time in the future.
pub fn age(modified_ms: i64) -> Option<Duration> {
    let modified = UNIX_EPOCH.checked_add(Duration::from_millis(modified_ms.try_into().ok()?))?;
    SystemTime::now().duration_since(modified).ok()
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf, sync::Arc};

    use thalweg_connector_core::storage::local::Local;

    use super::*;

    const LONG_AGO: Duration = Duration::from_secs(1_700_000_000);

    struct Watched {
        folder: tempfile::TempDir,
        tree: Tree,
        start: Instant,
    }

    impl Watched {
        /// Uses `/dev/shm`, because the usual temporary directory may be on any kind of file system.
        fn new(pattern: &str) -> Self {
            let (folder, start) = (tempfile::tempdir_in("/dev/shm").unwrap(), Instant::now());
            let path = format!("{}{pattern}", folder.path().display());
            let location = Location { file_system: Arc::new(Local::default()), path };
            Self { folder, tree: Tree::new(location, start), start }
        }

        fn path(&self, name: &str) -> PathBuf {
            self.folder.path().join(name)
        }

        fn write(&self, name: &str, content: &str) {
            fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
            fs::write(self.path(name), content).unwrap();
        }

        fn set_time(&self, name: &str, time: SystemTime) {
            fs::File::open(self.path(name)).unwrap().set_modified(time).unwrap();
        }

        async fn look(&mut self, seconds: u64) -> ListingOutcome {
            self.tree.look(self.start + Duration::from_secs(seconds)).await.unwrap()
        }

        /// Returns the number of files and the names of the new ones, if something has changed.
        async fn change(&mut self, seconds: u64) -> Option<(usize, String)> {
            let ListingOutcome::Changed { existing, new } = self.look(seconds).await else { return None };
            let mut names: Vec<_> = new.iter().map(FileStatus::name).collect();
            names.sort_unstable();
            Some((existing.len(), names.join(" ")))
        }
    }

    #[tokio::test]
    async fn changes_below_a_directory_at_rest_are_found() {
        // With many files, the subdirectory and the empty file are looked up instead of listed.
        for old in [0, 100] {
            let mut watched = Watched::new("");
            (0..old).for_each(|number| watched.write(&format!("old-{number}"), "1"));
            watched.write("a/b/first", "1");
            watched.write("empty", "");
            for name in ["", "a", "a/b"] {
                watched.set_time(name, UNIX_EPOCH + LONG_AGO);
            }
            assert_eq!(watched.change(0).await.unwrap().0, old + 1);
            assert_eq!(watched.change(1).await, None);
            watched.write("a/b/second", "1");
            assert_eq!(watched.change(2).await, Some((old + 2, "second".to_owned())));
            watched.write("empty", "1");
            assert_eq!(watched.change(3).await, Some((old + 3, "empty".to_owned())));
            fs::remove_dir_all(watched.path("a/b")).unwrap();
            assert_eq!(watched.change(4).await, Some((old + 1, String::new())));
        }
    }

    #[tokio::test]
    async fn a_file_that_leaves_the_time_as_it_was_is_found() {
        let now = SystemTime::now();
        // Only a directory at rest is not listed again, until the next full listing.
        for (time, is_at_rest) in [(now, false), (now + SKEW_MAX, false), (UNIX_EPOCH + LONG_AGO, true)] {
            let mut watched = Watched::new("");
            watched.set_time("", time);
            watched.look(0).await;
            watched.write("new", "1");
            watched.set_time("", time);
            if is_at_rest {
                assert_eq!(watched.change(1).await, None);
            }
            let seconds = if is_at_rest { FULL_LISTING_INTERVAL.as_secs() } else { 1 };
            assert_eq!(watched.change(seconds).await, Some((1, "new".to_owned())));
        }
    }

    #[tokio::test]
    async fn only_costly_looks_pause_and_only_while_nothing_changes() {
        for (separator, expected_ms) in [("-", [0, 0]), ("/", [1000, 2032])] {
            let mut watched = Watched::new("");
            for number in 0..2000 {
                watched.write(&format!("{number}{separator}file"), "1");
            }
            for entry in fs::read_dir(watched.path("")).unwrap() {
                watched.set_time(entry.unwrap().file_name().to_str().unwrap(), UNIX_EPOCH + LONG_AGO);
            }
            watched.set_time("", UNIX_EPOCH + LONG_AGO);
            watched.look(0).await;
            for (seconds, expected_ms) in [4, 100].into_iter().zip(expected_ms) {
                let ListingOutcome::Unchanged { pause } = watched.look(seconds).await else {
                    panic!("a change")
                };
                assert_eq!(pause.as_millis(), expected_ms);
            }
        }
    }

    #[tokio::test]
    async fn a_pattern_finds_only_its_files() {
        let mut watched = Watched::new("/*/*.csv");
        watched.write("a/1.txt", "1");
        assert!(matches!(watched.tree.look(watched.start).await, Err(Error::NotFound { .. })));
        watched.write("a/2.csv", "1");
        watched.write("_b/3.csv", "1");
        assert_eq!(watched.change(1).await, Some((1, "2.csv".to_owned())));
    }
}
