//! Plans a final commit: finds what it replaces and creates, and checks that the file system will allow it.
//! Nothing here changes the table.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_connector_core::{
    error::{Error, Result},
    storage::{
        FileStatus, FileSystem, Location, concurrently, file_name, flat_listing::FlatListing,
        listing::is_hidden,
    },
};
use thalweg_graph::table::SinkDescriptor;
use thalweg_plan::table_as;

use super::{
    aliases,
    committable::StagedFiles,
    manifest::{Manifest, Overwrite, folder_of},
};
use crate::{
    job_folders::{entries, inside},
    options::FilesystemOptions,
    partition,
    table_formats::{self, OwningTable},
};

/// A name relative to the table, and whether it is a directory.
type Entry = (String, bool);

/// Returns the manifest of an INSERT, for [`write_manifest`].
pub async fn of_insert(table: &Location, sink: &SinkDescriptor, staged: &[StagedFiles]) -> Result<Manifest> {
    let FilesystemOptions { default_partition_name, success_file, .. } = FilesystemOptions::of(&sink.table)?;
    let mut files_by_partition = BTreeMap::<String, Vec<_>>::new();
    for file in staged.iter().flat_map(|staged| &staged.files) {
        files_by_partition.entry(file.partition.clone()).or_default().push(file.clone());
    }
    let keys = &sink.table.partition_keys;
    let overwrite = match sink.overwrite {
        false => Overwrite::Nothing,
        true if keys.is_empty() || table_as::replaces_table(sink) => Overwrite::Table,
        true => Overwrite::Partitions,
    };
    // A static partition, or a table without partitions, is overwritten even if the query produced no rows.
    let values: Option<Vec<_>> = keys.iter().map(|key| sink.static_partition.get(key).cloned()).collect();
    if let Some(values) = values.filter(|_| sink.overwrite && files_by_partition.is_empty()) {
        files_by_partition.entry(partition::folder(keys, &values, &default_partition_name)).or_default();
    }
    if overwrite == Overwrite::Partitions {
        let partitions: Vec<_> = files_by_partition.keys().cloned().collect();
        for alias in aliases::find(table, &sink.table, &default_partition_name, &partitions).await? {
            files_by_partition.entry(alias).or_default();
        }
    }
    Ok(Manifest { files_by_partition, overwrite, success_file, ..Manifest::default() })
}

/// Completes the manifest that `plan` returns, and writes it into a sink's staging directory. The caller must
/// hold the table's lock.
pub async fn write_manifest(
    table: &Location,
    of_sink: &str,
    plan: impl Future<Output = Result<Manifest>>,
) -> Result<()> {
    complete(table, plan.await?).await?.write(table.file_system.as_ref(), of_sink).await
}

/// Adds the directories that the commit creates and the entries that it overwrites, and checks the result.
async fn complete(table: &Location, mut manifest: Manifest) -> Result<Manifest> {
    manifest.files_by_partition.keys().try_for_each(|name| partition::check_length(name))?;
    let needed: BTreeSet<_> =
        manifest.files_by_partition.keys().flat_map(|name| with_parents(name)).collect();
    let mut listing = FlatListing::new(table.file_system.as_ref(), &table.path);
    if table.file_system.is_object_store() {
        match manifest.overwrite {
            Overwrite::Nothing => listing.prepare(manifest.replaced.len()).await?,
            Overwrite::Partitions => listing.prepare(needed.len()).await?,
            Overwrite::Table => listing.complete().await?,
        }
        let found =
            needed.iter().chain(&[""]).map(|folder| replaced_in(table, &listing, &manifest, &needed, folder));
        let mut found = concurrently(found.collect()).await?.concat();
        found.extend(manifest.replaced.iter().map(|name| (name.clone(), true)));
        manifest.replaced = files_of(table, &listing, found).await?;
        check_owner(table, &manifest).await?;
        return Ok(manifest);
    }
    let missing = concurrently(needed.iter().map(|name| missing(table, name)).collect()).await?;
    let missing: BTreeSet<_> = missing.into_iter().flatten().collect();
    let existing = needed.iter().copied().filter(|name| !missing.contains(name)).chain([""]);
    let found = existing.map(|folder| replaced_in(table, &listing, &manifest, &needed, folder));
    let mut found = concurrently(found.collect()).await?.concat();
    found.sort();
    let folders = found.iter().filter(|(_, is_dir)| *is_dir).map(|(name, _)| inside(&table.path, name));
    check_deletable(table.file_system.as_ref(), folders.collect()).await?;
    let named = manifest.replaced.iter().map(|name| check_named(table, name));
    concurrently(named.collect()).await?;
    manifest.created = missing.into_iter().map(str::to_owned).collect();
    manifest.replaced.extend(found.into_iter().map(|(name, _)| name));
    check_owner(table, &manifest).await?;
    check_permissions(table, &manifest).await?;
    check_quotas(table, &manifest).await?;
    Ok(manifest)
}

async fn check_owner(table: &Location, manifest: &Manifest) -> Result<()> {
    if manifest.replaced.iter().all(|name| manifest.is_success_file(name)) {
        return Ok(());
    }
    table_formats::refuse_deleting(table, &manifest.replaced).await
}

/// Returns the names of the files among some entries, and below those that are directories. They include the
/// markers of other tools, which would keep a directory in existence.
async fn files_of(table: &Location, listing: &FlatListing<'_>, mut level: Vec<Entry>) -> Result<Vec<String>> {
    let mut files = Vec::new();
    while !level.is_empty() {
        for (name, is_dir) in &level {
            if !is_hidden(file_name(name)) && listing.may_have_marker(&inside(&table.path, name), *is_dir) {
                files.push(format!("{name}/"));
            }
        }
        files.extend(level.extract_if(.., |(_, is_dir)| !*is_dir).map(|(name, _)| name));
        let listings = level.iter().map(|(folder, _)| async move {
            let found = listed(listing, &inside(&table.path, folder)).await?;
            // A statement may have named a file.
            if found.is_empty() {
                return Ok(vec![(folder.clone(), false)]);
            }
            Ok(Vec::from_iter(found.iter().map(|entry| (format!("{folder}/{}", entry.name()), entry.is_dir))))
        });
        level = concurrently(listings.collect()).await?.concat();
    }
    files.sort();
    files.dedup();
    Ok(files)
}

async fn listed(listing: &FlatListing<'_>, folder: &str) -> Result<Vec<FileStatus>> {
    match listing.list(folder).await {
        Err(Error::NotFound { .. }) => Ok(Vec::new()),
        entries => entries,
    }
}

/// Returns a directory and its parents below the table.
fn with_parents(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |name| Some(folder_of(name))).take_while(|name| !name.is_empty())
}

async fn missing<'a>(table: &Location, name: &'a str) -> Result<Option<&'a str>> {
    match table.file_system.status(&inside(&table.path, name)).await? {
        Some(FileStatus { is_dir: false, path, .. }) => Err(Error::Invalid(format!(
            "`{}` is a file, but a partition needs a directory of this name; move the file away",
            table.file_system.url(&path)
        ))),
        status => Ok(status.is_none().then_some(name)),
    }
}

/// Returns the entries of an existing directory that the commit replaces. The `needed` directories stay, and
/// so keep their owner, mode, ACL, quota and storage policy.
async fn replaced_in(
    table: &Location,
    listing: &FlatListing<'_>,
    manifest: &Manifest,
    needed: &BTreeSet<&str>,
    folder: &str,
) -> Result<Vec<Entry>> {
    let (file_system, path) = (table.file_system.as_ref(), inside(&table.path, folder));
    let files = manifest.files_by_partition.get(folder);
    let found = match &manifest.success_file {
        _ if manifest.overwrites(folder) => listed(listing, &path).await?,
        Some(name) if files.is_some() => Vec::from_iter(file_system.status(&inside(&path, name)).await?),
        _ => return Ok(Vec::new()),
    };
    // The job's own files are in the table already if another leader has moved them.
    let own: BTreeSet<_> = files.into_iter().flatten().map(|file| file_name(&file.staged)).collect();
    // A partition's hidden files, such as checksums, describe its old files. Hidden directories and the
    // table's own hidden files may be in use by other writers.
    let is_partition = files.is_some() && !folder.is_empty();
    let is_old = |entry: &&FileStatus| match entry.name() {
        name if is_hidden(name) => !entry.is_dir && (is_partition || manifest.is_success_file(name)),
        name => !own.contains(name),
    };
    let separator = if folder.is_empty() { "" } else { "/" };
    let old = found
        .iter()
        .filter(is_old)
        .map(|entry| (format!("{folder}{separator}{}", entry.name()), entry.is_dir));
    Ok(old.filter(|(name, _)| !needed.contains(name.as_str())).collect())
}

/// Checks an entry that a statement drops by name.
async fn check_named(table: &Location, name: &str) -> Result<()> {
    let status = table.file_system.status(&inside(&table.path, name)).await?;
    let folder = status.filter(|status| status.is_dir).map(|status| status.path);
    check_deletable(table.file_system.as_ref(), Vec::from_iter(folder)).await
}

/// A directory leaves the table by one rename, which needs no right to its contents. Without this check, the
/// files of other users would stay in the job's hidden directory for ever.
async fn check_deletable(file_system: &dyn FileSystem, mut folders: Vec<String>) -> Result<()> {
    while !folders.is_empty() {
        let checks = folders.iter().map(|folder| async move {
            let found = entries(file_system, folder).await?;
            let paths: Vec<_> = found.iter().map(|entry| entry.path.clone()).collect();
            if let Some(owner) = paths.iter().find_map(|path| OwningTable::of_entry(path)) {
                return Err(owner.refusal(file_system));
            }
            if !paths.is_empty() {
                check_writable(file_system, folder, &paths).await?;
            }
            Ok(found.into_iter().filter(|entry| entry.is_dir).map(|entry| entry.path).collect::<Vec<_>>())
        });
        folders = concurrently(checks.collect()).await?.concat();
    }
    Ok(())
}

async fn check_writable(file_system: &dyn FileSystem, folder: &str, leaving: &[String]) -> Result<()> {
    match file_system.check_writable(folder, leaving).await {
        // Another job has dropped the parent of a partition that this one drops.
        Err(Error::NotFound { .. }) => Ok(()),
        checked => checked,
    }
}

async fn check_permissions(table: &Location, manifest: &Manifest) -> Result<()> {
    let partitions = manifest.files_by_partition.iter();
    let written = partitions.filter(|(_, files)| !files.is_empty() || manifest.success_file.is_some());
    let gaining =
        written.map(|(name, _)| name.as_str()).chain(manifest.created.iter().map(|name| folder_of(name)));
    let mut leaving_by_folder: BTreeMap<_, _> = gaining.map(|folder| (folder, Vec::new())).collect();
    for name in &manifest.replaced {
        leaving_by_folder.entry(folder_of(name)).or_default().push(inside(&table.path, name));
    }
    for name in &manifest.created {
        leaving_by_folder.remove(name.as_str());
    }
    let checks = leaving_by_folder.into_iter().map(|(folder, leaving)| async move {
        check_writable(table.file_system.as_ref(), &inside(&table.path, folder), &leaving).await
    });
    concurrently(checks.collect()).await.map(drop)
}

/// Refuses to replace files that an undo could not move back. A commit that only deletes may free the space.
async fn check_quotas(table: &Location, manifest: &Manifest) -> Result<()> {
    if manifest.overwrite == Overwrite::Nothing || manifest.files_by_partition.values().all(Vec::is_empty) {
        return Ok(());
    }
    let folders: BTreeSet<_> =
        manifest.replaced.iter().flat_map(|name| with_parents(folder_of(name))).collect();
    let checks = folders.into_iter().map(|folder| async move {
        let path = inside(&table.path, folder);
        if !table.file_system.exceeds_quota(&path).await {
            return Ok(());
        }
        let source = "the directory holds more than its quota already".into();
        Err(Error::QuotaExceeded { path: table.file_system.url(&path), source })
    });
    concurrently(checks.collect()).await.map(drop)
}
