//! Lists a table's files recursively, by path or glob pattern, skipping hidden files and directories.
//!
//! A `ListingFilter` keeps the listing out of directories that the caller does not need.

use futures::{StreamExt, TryStreamExt, stream};

use super::{
    Contents, FileStatus, FileSystem, Location,
    abandoned::warn_if_abandoned,
    file_name,
    flat_listing::FlatListing,
    glob::{Glob, expand_braces, is_glob},
};
use crate::{
    error::{Error, Result},
    guarantees::warn,
};

/// The maximum number of directories listed concurrently.
pub const CONCURRENCY: usize = 16;
/// A directory of fewer entries is always listed whole, which takes ten calls to a NameNode or a store.
const WHOLE_ENTRIES_MAX: usize = 10_000;

/// Returns whether readers skip this name. Staging directories, success files and checksums are hidden,
/// and so is a file that `hdfs dfs -put` is still writing.
pub fn is_hidden(name: &str) -> bool {
    name.starts_with(['.', '_']) || name.ends_with("._COPYING_")
}

/// Returns whether Flume's HDFS sink is still writing the file with this name, such as
/// `FlumeData.1767225600000.gz.tmp`. The number tells the name from that of any other `.tmp` file.
pub fn is_in_use(name: &str) -> bool {
    // The sink counts up from the time in milliseconds.
    let is_counter = |part: &str| part.bytes().take_while(u8::is_ascii_digit).count() == 13;
    name.ends_with(".tmp") && name.split('.').skip(1).any(is_counter)
}

/// Decides which directories a listing enters. By default, all.
pub trait ListingFilter: Sync {
    /// Returns whether [`choose`](Self::choose) may leave out directories.
    fn is_selective(&self) -> bool {
        false
    }

    /// Returns whether [`name`](Self::name) is worth asking.
    fn may_name(&self) -> bool {
        false
    }

    /// Given the `first` subdirectories of a large directory, names all that are needed of it.
    fn name(&self, _first: &[String]) -> Option<&[String]> {
        None
    }

    /// Removes the directories that are not needed. All are below `base`, at the same depth.
    fn choose(&self, _base: &str, _folders: &mut Vec<String>) {}

    /// Called for each hidden entry that the listing skips.
    fn handle_hidden(&self, _path: &str) {}
}

/// The filter that leaves nothing out.
pub struct NoFilter;

impl ListingFilter for NoFilter {}

/// The file or directory at which the listing of a path or pattern starts.
pub struct Root {
    pub status: FileStatus,
    glob: Option<Glob>,
    /// Whether the path ends in `.tmp`, and so asks for files that are [in use](is_in_use).
    wants_in_use: bool,
}

impl Root {
    /// Fails with `NotFound` if there is none. A path that exists literally is not treated as a pattern, unless
    /// it lists other paths that exist: whoever delivers a file `{a,b}` must not thereby replace `a` and `b`.
    pub async fn of(location: &Location) -> Result<Self> {
        let Location { file_system, path } = location;
        let (mut status, mut glob) = (file_system.status(path).await?, None);
        if is_glob(path) && (status.is_none() || lists_existing_paths(location).await?) {
            status = file_system.status(&glob.insert(Glob::new(path)).base).await?;
        }
        let status = status.ok_or_else(|| Error::NotFound { path: location.url() })?;
        let wants_in_use = path.ends_with(".tmp") && (glob.is_some() || !status.is_dir);
        Ok(Self { status, glob, wants_in_use })
    }

    /// Returns whether the path has wildcards that select files below the root.
    pub fn is_pattern(&self) -> bool {
        self.glob.is_some()
    }

    /// Returns whether a file below the root belongs to the table.
    pub fn includes(&self, file: &FileStatus) -> bool {
        let matches = self.glob.as_ref().is_none_or(|glob| glob.matches(&file.path));
        if matches && !self.wants_in_use && is_in_use(file.name()) {
            warn_if_abandoned(file);
            return false;
        }
        matches
    }

    /// Returns whether an entry whose name is not UTF-8 could be a directory with files of the table.
    fn may_hide_files(&self, entry: &FileStatus) -> bool {
        entry.bytes == 0 && entry.path.contains(char::REPLACEMENT_CHARACTER) && self.leads_into(&entry.path)
    }

    /// Returns whether a directory below the root may hold files of the table. `*.csv` does not search a whole
    /// home directory.
    pub fn leads_into(&self, folder: &str) -> bool {
        self.glob.as_ref().is_none_or(|glob| glob.may_match_below(folder))
    }
}

/// Lists the files under a path or pattern, sorted by path.
///
/// Fails with `NotFound` if the path does not exist or the pattern matches nothing.
pub async fn list_files(location: &Location) -> Result<Vec<FileStatus>> {
    list_filtered(location, &NoFilter).await
}

/// Like [`list_files`], without the directories that `filter` leaves out.
pub async fn list_filtered(location: &Location, filter: &dyn ListingFilter) -> Result<Vec<FileStatus>> {
    let (root, file_system) = (Root::of(location).await?, location.file_system.as_ref());
    if !root.status.is_dir {
        return Ok(vec![root.status]);
    }
    let mut files = walk(file_system, &root, filter).await?;
    if files.is_empty() && root.is_pattern() && walk(file_system, &root, &NoFilter).await?.is_empty() {
        return Err(Error::NotFound { path: location.url() });
    }
    files.sort_unstable();
    Ok(files)
}

async fn walk(
    file_system: &dyn FileSystem,
    root: &Root,
    filter: &dyn ListingFilter,
) -> Result<Vec<FileStatus>> {
    let base = root.status.path.as_str();
    let (mut files, mut level) = (Vec::new(), vec![base.to_owned()]);
    let mut flat = FlatListing::new(file_system, base);
    while !level.is_empty() {
        flat.prepare(if filter.is_selective() || root.is_pattern() { level.len() } else { usize::MAX })
            .await?;
        let flat = &flat;
        let mut listed = file_system.contents_of_all(&level).await.unwrap_or_default().into_iter();
        let folders: Vec<_> = level.drain(..).map(|folder| (folder, listed.next())).collect();
        let listings = stream::iter(folders).map(|(folder, listed)| async move {
            let contents = match listed {
                Some(contents) => contents.map(|contents| visible(contents, filter)),
                None if flat.is_complete() => {
                    flat.list(&folder).await.map(|entries| visible(entries.into_iter().collect(), filter))
                }
                None => needed_contents(file_system, &folder, filter).await,
            };
            match contents {
                // The directory was deleted after its parent was listed.
                Err(Error::NotFound { .. }) if folder != base => Ok(Contents::default()),
                contents => contents,
            }
        });
        let mut listings = listings.buffered(CONCURRENCY);
        while let Some(contents) = listings.try_next().await? {
            files.extend(
                contents.files.into_iter().filter(|file| root.includes(file) || root.may_hide_files(file)),
            );
            level.extend(contents.folders.into_iter().filter(|folder| root.leads_into(folder)));
        }
        if !level.is_empty() {
            filter.choose(base, &mut level);
        }
    }
    // A name that is not UTF-8 is listed with U+FFFD. It is an error only if the file belongs to the table.
    for file in files.iter().filter(|file| file.path.contains(char::REPLACEMENT_CHARACTER)) {
        if file_system.status(&file.path).await?.is_none() {
            return Err(Error::Invalid(format!("the name of `{}` is not UTF-8: rename it", file.path)));
        }
    }
    Ok(files)
}

/// Stops after the first pages if the filter can name what it needs, and all of that exists. A missing
/// directory may have another spelling, which only the whole listing shows.
async fn needed_contents(
    file_system: &dyn FileSystem,
    folder: &str,
    filter: &dyn ListingFilter,
) -> Result<Contents> {
    let enough = if filter.may_name() { WHOLE_ENTRIES_MAX } else { usize::MAX };
    let first = visible(file_system.contents(folder, enough).await?, filter);
    if !first.is_partial {
        return Ok(first);
    }
    if first.files.is_empty()
        && !first.folders.is_empty()
        && let Some(names) = filter.name(&first.folders)
    {
        let paths: Vec<_> = names.iter().map(|name| [folder.trim_end_matches('/'), name].join("/")).collect();
        let statuses = stream::iter(paths).map(|path| async move { file_system.status(&path).await });
        let statuses: Vec<_> = statuses.buffered(CONCURRENCY).try_collect().await?;
        if let Some(named) = statuses.into_iter().collect() {
            warn(&format!(
                "`{}` has {WHOLE_ENTRIES_MAX} entries or more, so its partitions are looked up by name, which \
                 may miss a second directory that spells the same value differently; filter by a range to list all",
                file_system.url(folder)
            ));
            return Ok(visible(named, filter));
        }
    }
    Ok(visible(file_system.contents(folder, usize::MAX).await?, filter))
}

async fn lists_existing_paths(Location { file_system, path }: &Location) -> Result<bool> {
    for listed in expand_braces(path).iter().filter(|listed| *listed != path) {
        if file_system.status(listed).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn visible(mut contents: Contents, filter: &dyn ListingFilter) -> Contents {
    for file in contents.files.extract_if(.., |file| is_hidden(file.name())) {
        filter.handle_hidden(&file.path);
    }
    for folder in contents.folders.extract_if(.., |folder| is_hidden(file_name(folder))) {
        filter.handle_hidden(&folder);
    }
    contents
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::registry::FileSystems;

    fn folder_of(files: &[&str]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for file in files {
            let path = folder.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "x").unwrap();
        }
        folder
    }

    async fn names(folder: &tempfile::TempDir, pattern: &str) -> Result<Vec<String>> {
        let all = FileSystems::default();
        let base = folder.path().display().to_string();
        let files = list_files(&all.locate(&format!("{base}/{pattern}"))?).await?;
        Ok(files.into_iter().map(|file| file.path[base.len() + 1..].to_owned()).collect())
    }

    #[tokio::test]
    async fn hidden_names_are_skipped_at_every_depth() {
        let folder = folder_of(&["a/1", "a/_SUCCESS", ".staging-1/0/2", "b/.x", "b/4._COPYING_", "b/c/3"]);
        assert_eq!(names(&folder, "").await.unwrap(), ["a/1", "b/c/3"]);
    }

    #[tokio::test]
    async fn the_files_that_flume_has_in_use_are_listed_only_if_asked_for() {
        let in_use = ["a/FlumeData.1767225600001.tmp", "a/web-1.example.1767225600002.log.gz.tmp"];
        let others = ["a/1767225600003.tmp", "a/FlumeData.1767225600000", "a/orders.2026.tmp"];
        let folder = folder_of(&[&in_use[..], &others].concat());
        assert_eq!(names(&folder, "").await.unwrap(), others);
        assert_eq!(names(&folder, "a/*").await.unwrap(), others);
        assert_eq!(names(&folder, "a/Flume*.tmp").await.unwrap(), [in_use[0]]);
        assert_eq!(names(&folder, in_use[1]).await.unwrap(), [in_use[1]]);
    }

    #[tokio::test]
    async fn patterns_choose_files_and_folders() {
        let folder = folder_of(&["y=1/a.csv", "y=2/b.csv", "y=2/c.txt", "z/d.csv"]);
        assert_eq!(names(&folder, "y=*").await.unwrap(), ["y=1/a.csv", "y=2/b.csv", "y=2/c.txt"]);
        assert_eq!(names(&folder, "{y=2,z}/*.csv").await.unwrap(), ["y=2/b.csv", "z/d.csv"]);
        assert_eq!(names(&folder, "**/d.csv").await.unwrap(), ["z/d.csv"]);
        assert!(matches!(names(&folder, "*.orc").await, Err(Error::NotFound { .. })));
    }

    #[tokio::test]
    async fn a_file_that_is_named_like_a_list_does_not_replace_the_listed_files() {
        let folder = folder_of(&["a", "b", "{a,b}", "{c,d}", "[a]"]);
        assert_eq!(names(&folder, "{a,b}").await.unwrap(), ["a", "b"]);
        assert_eq!(names(&folder, "{c,d}").await.unwrap(), ["{c,d}"]);
        assert_eq!(names(&folder, "[a]").await.unwrap(), ["[a]"]);
    }

    #[tokio::test]
    async fn a_missing_path_is_named() {
        let folder = folder_of(&["a/1"]);
        let error = names(&folder, "none").await.unwrap_err().to_string();
        assert!(error.contains("/none` does not exist"), "{error}");
        assert_eq!(names(&folder, "a/1").await.unwrap(), ["a/1"]);
    }
}
