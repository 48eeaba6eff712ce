//! The user's files for the containers' working directories. All are checked before any is uploaded.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::directory::Directory;
use crate::{
    error::Error,
    hdfs::{self, HdfsPath},
    launch::{BINARY, CONF_DIR, MANIFEST, Resource, Visibility, shell},
    site::Site,
};

/// Each file is an entry in every launch context, and a download on every node.
const FILES_MAX: usize = 1000;
const PARALLEL_UPLOADS: usize = 8;
const ARCHIVE_SUFFIXES: [&str; 5] = [".zip", ".jar", ".tar", ".tar.gz", ".tgz"];
/// What Thalweg and the NodeManager put in the working directory.
const RESERVED_NAMES: [&str; 6] =
    [BINARY, MANIFEST, CONF_DIR, "container_tokens", "launch_container.sh", "tmp"];

/// Files by their path in the working directory.
#[derive(Default)]
pub struct ShipFiles {
    files: BTreeMap<String, Source>,
}

enum Source {
    Local {
        path: PathBuf,
        is_archive: bool,
    },
    /// NodeManagers fetch it from where it is.
    Remote(Resource),
}

impl ShipFiles {
    /// Adds a file, directory or archive under its own name. `source` is a local path or an HDFS URL.
    pub async fn add(&mut self, site: &Site, source: &str, is_archive: bool) -> Result<(), Error> {
        if is_archive && !ARCHIVE_SUFFIXES.iter().any(|suffix| source.to_lowercase().ends_with(suffix)) {
            return Err(refusal(
                source,
                &format!("an archive must be one of {}", ARCHIVE_SUFFIXES.join(", ")),
            ));
        }
        if hdfs::is_url(source) {
            return self.add_remote(HdfsPath::new(site, source)?, is_archive).await;
        }
        let path = Path::new(source.strip_prefix("file://").unwrap_or(source));
        let name = path.file_name().ok_or_else(|| refusal(source, "write a path that ends in a name"))?;
        self.add_local(&name.to_string_lossy(), path, is_archive)
    }

    /// Adds a local file, or all files of a directory, as `name`.
    pub fn add_local(&mut self, name: &str, path: &Path, is_archive: bool) -> Result<(), Error> {
        self.check_name(name)?;
        let metadata = fs::metadata(path).map_err(Error::file("ship", path))?;
        if metadata.is_file() {
            let path = path.canonicalize().map_err(Error::file("ship", path))?;
            self.files.insert(name.into(), Source::Local { path, is_archive });
        } else if metadata.is_dir() && !is_archive {
            for entry in fs::read_dir(path).map_err(Error::file("ship", path))? {
                let entry = entry.map_err(Error::file("ship", path))?;
                self.add_local(
                    &format!("{name}/{}", entry.file_name().to_string_lossy()),
                    &entry.path(),
                    false,
                )?;
            }
        } else {
            return Err(refusal(&path.to_string_lossy(), "it is not a regular file"));
        }
        Ok(())
    }

    /// Returns the names of the top-level directories and of all files. YARN links each file on its own.
    pub fn names(&self) -> Vec<String> {
        let names = self.files.keys().flat_map(|name| [name.split('/').next().unwrap_or_default(), name]);
        BTreeSet::from_iter(names).into_iter().map(String::from).collect()
    }

    /// Returns whether a local file is shipped under any name.
    pub fn contains(&self, file: &Path) -> bool {
        let Ok(file) = file.canonicalize() else { return false };
        self.files.values().any(|source| matches!(source, Source::Local { path, .. } if *path == file))
    }

    /// Uploads the local files, and returns the resources of all files.
    pub async fn upload(
        self,
        directory: &Directory,
        replication: Option<u32>,
    ) -> Result<BTreeMap<String, Resource>, Error> {
        let upload = |(index, (name, source)): (usize, (String, Source))| async move {
            let (path, is_archive) = match source {
                Source::Local { path, is_archive } => (path, is_archive),
                Source::Remote(resource) => return Ok((name, resource)),
            };
            // The end of the name tells a NodeManager how to unpack an archive.
            let target =
                directory.path.join(format!("{index}-{}", name.rsplit('/').next().unwrap_or_default()));
            let file = tokio::fs::File::open(&path).await.map_err(Error::file("ship", &path))?;
            target.write(file, 0o600, replication).await?;
            let resource = Resource::new(&target, &target.existing().await?, Visibility::Application);
            Ok((name, Resource { is_archive, ..resource }))
        };
        stream::iter(self.files)
            .enumerate()
            .map(upload)
            .buffer_unordered(PARALLEL_UPLOADS)
            .try_collect()
            .await
    }

    async fn add_remote(&mut self, path: HdfsPath, is_archive: bool) -> Result<(), Error> {
        let mut pending = vec![(path.name().to_owned(), path.existing().await?, path)];
        while let Some((name, status, path)) = pending.pop() {
            self.check_name(&name)?;
            if !status.isdir {
                let resource = Resource { is_archive, ..Resource::new(&path, &status, Visibility::Private) };
                self.files.insert(name, Source::Remote(resource));
            } else if is_archive {
                return Err(refusal(&path.to_string(), "it is not a regular file"));
            } else {
                let entries = path.list().await?.into_iter();
                pending
                    .extend(entries.map(|(path, status)| (format!("{name}/{}", path.name()), status, path)));
            }
        }
        Ok(())
    }

    fn check_name(&self, name: &str) -> Result<(), Error> {
        let directory = format!("{name}/");
        let is_taken = self.files.keys().any(|other| other == name || other.starts_with(&directory));
        if !shell::is_file_name(name) {
            Err(refusal(
                name,
                "YARN cannot handle a character in its name; rename it or ship it in an archive",
            ))
        } else if is_taken || RESERVED_NAMES.contains(&name) {
            Err(refusal(name, "containers already have a file of that name; rename it"))
        } else if self.files.len() >= FILES_MAX {
            Err(refusal(name, &format!("there are more than {FILES_MAX} files; use `yarn.ship-archives`")))
        } else {
            Ok(())
        }
    }
}

fn refusal(file: &str, reason: &str) -> Error {
    Error::Invalid(format!("cannot ship `{file}`: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_keeps_its_structure_and_names_cannot_collide() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("2026/euro rates.csv");
        fs::create_dir(dir.path().join("2026")).unwrap();
        fs::write(&file, "").unwrap();
        let mut ship_files = ShipFiles::default();
        ship_files.add_local("data", dir.path(), false).unwrap();
        assert_eq!(ship_files.names(), ["data", "data/2026/euro rates.csv"]);
        assert!(ship_files.contains(&file));
        for name in ["data", "thalweg", "$HOME"] {
            assert!(ship_files.add_local(name, &file, false).unwrap_err().to_string().contains("rename it"));
        }
    }
}
