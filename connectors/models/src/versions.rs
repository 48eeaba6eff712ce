//! The folder that holds the versions of a trained model.
//!
//! A version is the file `v<number>-<job>.json`, which never changes. A job writes a hidden file and its
//! commit moves that file into place, so a reader sees a version whole. Other files in the folder are left
//! alone.

use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
    storage::{FileStatus, Location, registry::FileSystems},
};
use thalweg_graph::{JobId, table::TableDescriptor};
use thalweg_plan::model::{PATH, PROVIDER};

/// A model's folder, which need not exist yet.
#[derive(Debug, Clone)]
pub struct Versions(pub Location);

impl Versions {
    pub fn of(file_systems: &FileSystems, model: &TableDescriptor) -> Result<Self> {
        file_systems.locate(path_of(model)?).map(Self)
    }

    /// Returns the newest version, if there is any.
    pub async fn newest(&self) -> Result<Option<FileStatus>> {
        Ok(self.list().await?.pop().map(|(_, file)| file))
    }

    /// Refuses a folder that has only other files. Versions would break a table that reads the folder.
    pub async fn check_is_for_models(&self) -> Result<()> {
        let other = self.files().await?.into_iter().find(|file| !file.name().starts_with(['.', '_']));
        match other {
            Some(other) if self.newest().await?.is_none() => Err(Error::Invalid(format!(
                "`{}` holds other files, such as `{}`: give the model a `{PATH}` of its own",
                self.0.url(),
                other.name()
            ))),
            _ => Ok(()),
        }
    }

    /// Writes a version to a hidden file, and returns the name of the file.
    pub async fn stage(&self, job: JobId, json: String) -> Result<String> {
        let name = format!("{}{}", staged_prefix(job), uuid::Uuid::new_v4().simple());
        self.0.file_system.write_all(vec![(self.path(&name), vec![json.into()])]).await?;
        Ok(name)
    }

    /// Makes a staged version the newest. Does nothing if an earlier call has.
    pub async fn publish(&self, job: JobId, staged: &str) -> Result<()> {
        let number = self.list().await?.last().map_or(1, |(newest, _)| newest.saturating_add(1));
        let moved = (self.path(staged), self.path(&format!("v{number:08}{}", suffix(job))));
        match self.0.file_system.publish(vec![moved]).await?.pop().map(|refused| refused.error) {
            None | Some(Error::NotFound { .. }) => Ok(()),
            Some(error) => Err(error),
        }
    }

    /// Returns the paths of the versions that a job has published.
    pub async fn published_by(&self, job: JobId) -> Result<Vec<String>> {
        let paths = self.list().await?.into_iter().map(|(_, file)| file.path);
        Ok(paths.filter(|path| path.ends_with(&suffix(job))).collect())
    }

    /// Removes all versions but the `retained` newest.
    pub async fn remove_old(&self, retained: usize) -> Result<()> {
        let old = self.list().await?.into_iter().rev().skip(retained);
        self.0.file_system.delete_files(&Vec::from_iter(old.map(|(_, file)| file.path))).await
    }

    /// Removes what a job has staged and not published.
    pub async fn remove_staged(&self, job: JobId) -> Result<()> {
        let prefix = staged_prefix(job);
        let staged = self.files().await?.into_iter().filter(|file| file.name().starts_with(&prefix));
        self.0.file_system.delete_files(&Vec::from_iter(staged.map(|file| file.path))).await
    }

    /// Returns the versions with their numbers, oldest first. Jobs that commit at once may take the same
    /// number.
    async fn list(&self) -> Result<Vec<(u64, FileStatus)>> {
        let numbered = |file: FileStatus| {
            let (number, job) = file.name().strip_prefix('v')?.strip_suffix(".json")?.split_once('-')?;
            job.parse::<JobId>().ok()?;
            Some((number.parse().ok()?, file))
        };
        let mut versions: Vec<_> = self.files().await?.into_iter().filter_map(numbered).collect();
        versions.sort();
        Ok(versions)
    }

    async fn files(&self) -> Result<Vec<FileStatus>> {
        match self.0.file_system.list_lossy(&self.0.path).await {
            Err(Error::NotFound { .. }) => Ok(Vec::new()),
            listed => listed,
        }
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.0.path.trim_end_matches('/'))
    }
}

/// Returns the option `path`.
pub fn path_of(model: &TableDescriptor) -> Result<&str> {
    let path = model.options.get(PATH).filter(|path| !path.trim().is_empty());
    path.map(String::as_str).ok_or_else(|| {
        let advice = match TableOptions(&model.options).text(PROVIDER) {
            Some("onnx") => "which names the ONNX file",
            _ => "which names the folder of its versions; or give it a `provider`, or `AS SELECT`",
        };
        Error::InvalidOption(format!("model `{}` needs the option `{PATH}`, {advice}", model.path))
    })
}

fn staged_prefix(job: JobId) -> String {
    format!(".staged-{job}-")
}

fn suffix(job: JobId) -> String {
    format!("-{job}.json")
}
