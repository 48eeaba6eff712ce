//! The file in which a user's commands find a cluster by its name. It holds the cluster's secrets.

use std::{
    env,
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::PathBuf,
};

use crate::{descriptor::ClusterDescriptor, error::Error};

/// Where one cluster's descriptor is kept. A task has no home, and needs no record.
#[derive(Debug)]
pub struct Record(Option<PathBuf>);

impl Record {
    /// `name` must be fit for a file.
    pub fn of(name: &str) -> Self {
        Self(env::home_dir().map(|home| home.join(".thalweg/mesos").join(format!("{name}.json"))))
    }

    pub fn read(&self) -> Result<Option<ClusterDescriptor>, Error> {
        let Some(path) = &self.0 else { return Ok(None) };
        match fs::read_to_string(path) {
            Ok(text) => ClusterDescriptor::decode(&text, format!("`{}`", path.display())).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(Error::File { action: "read", path: path.clone(), source }),
        }
    }

    /// Replaces the file atomically.
    pub fn write(&self, descriptor: &ClusterDescriptor) -> Result<(), Error> {
        let path = self.0.as_ref().ok_or(Error::NoHome)?;
        let write = || -> io::Result<()> {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(path.parent().expect("it is in a folder"))?;
            let draft = path.with_extension(format!("{:x}", rand::random::<u64>()));
            let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&draft)?;
            file.write_all(descriptor.encode().as_bytes())?;
            file.sync_all()?;
            fs::rename(draft, path)
        };
        write().map_err(|source| Error::File { action: "write", path: path.clone(), source })
    }

    /// Removes the records of the user's clusters that are gone. A detached application cannot remove its own.
    pub fn sweep(&self, is_gone: impl Fn(&ClusterDescriptor) -> bool) {
        let entries = self.0.as_ref().and_then(|path| fs::read_dir(path.parent()?).ok());
        for record in entries.into_iter().flatten().flatten().map(|entry| Self(Some(entry.path()))) {
            if let Ok(Some(descriptor)) = record.read()
                && is_gone(&descriptor)
            {
                record.forget(&descriptor);
            }
        }
    }

    /// Removes the file, unless it is of another cluster by now.
    pub fn forget(&self, descriptor: &ClusterDescriptor) {
        if let Some(path) = &self.0
            && self
                .read()
                .is_ok_and(|noted| noted.is_some_and(|noted| noted.framework == descriptor.framework))
        {
            // A stale record only leads to the answer that the cluster has ended.
            _ = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// Later versions read this, to reach clusters that are still running.
    const STORED: &str = r#"{"framework": "F", "options": {"a": "b"}, "ca_pem": null, "script": null,
        "seats": [{"id": "v", "member": 1, "agent": "S", "host": "::1", "port": 31000}]}"#;

    #[test]
    fn a_record_is_private_and_outlives_an_older_cluster_of_its_name() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("new/a.json");
        let (record, descriptor) =
            (Record(Some(path.clone())), ClusterDescriptor::decode(STORED, String::new()).unwrap());
        record.write(&descriptor).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        record.forget(&ClusterDescriptor { framework: "older".into(), ..descriptor.clone() });
        assert_eq!(record.read().unwrap().unwrap().reservations[0].address(), "[::1]:31000");
        record.forget(&descriptor);
        assert!(record.read().unwrap().is_none());

        record.write(&descriptor).unwrap();
        let other = Record(Some(path.with_file_name("b.json")));
        other.sweep(|_| false);
        assert!(path.exists());
        other.sweep(|_| true);
        assert!(!path.exists());
    }
}
