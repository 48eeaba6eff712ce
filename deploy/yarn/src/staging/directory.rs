//! One application's staging directory, through which clients and JobManagers find each other.

use std::cmp::Reverse;

use crate::{
    error::Error,
    hdfs::HdfsPath,
    id::ContainerId,
    launch::{MANIFEST, Manifest},
    site::Site,
};

const MEMBERS: &str = "members";

/// The staging directory of an application.
#[derive(Debug, Clone)]
pub struct Directory {
    pub(crate) path: HdfsPath,
}

/// A JobManager that has announced itself. It may have died since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub container: ContainerId,
    /// Its control port, as `host:port`.
    pub address: String,
}

impl Directory {
    /// Refers to the directory at `url`, without connecting yet.
    pub fn open(site: &Site, url: &str) -> Result<Self, Error> {
        Ok(Self { path: HdfsPath::new(site, url)? })
    }

    /// Publishes a JobManager's address. Fails if the directory has been removed.
    pub async fn announce(&self, member: &Member) -> Result<(), Error> {
        self.announcement(member).write(tokio::io::empty(), 0o600, None).await
    }

    /// Removes an announcement, if it exists.
    pub async fn unregister(&self, member: &Member) -> Result<(), Error> {
        self.announcement(member).remove().await
    }

    /// Returns the announced JobManagers, newest first.
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        let member = |name: &str| {
            let (container, address) = name.split_once('@')?;
            Some(Member { container: container.parse().ok()?, address: address.replace('+', ":") })
        };
        let files = self.path.join(MEMBERS).list().await?;
        let mut members: Vec<_> = files.iter().filter_map(|(file, _)| member(file.name())).collect();
        members.sort_by_key(|member| Reverse(member.container));
        Ok(members)
    }

    /// Reads the application's manifest.
    pub async fn manifest(&self) -> Result<Manifest, Error> {
        self.find_manifest().await?.ok_or_else(|| {
            Error::Invalid(format!(
                "found no Thalweg application in `{}`; check the id, and use the account and the \
                 `yarn.staging-directory` that it was submitted with",
                self.path
            ))
        })
    }

    /// Removes the directory, if it exists.
    pub async fn remove(&self) -> Result<(), Error> {
        self.path.remove().await
    }

    pub(crate) async fn create(&self) -> Result<(), Error> {
        self.path.create_dir(0o700).await?;
        self.path.join(MEMBERS).create_dir(0o700).await
    }

    pub(crate) async fn find_manifest(&self) -> Result<Option<Manifest>, Error> {
        self.path.join(MANIFEST).read().await?.map(|bytes| Manifest::decode(&bytes)).transpose()
    }

    /// Stages the manifest atomically, and fills in its size.
    pub(crate) async fn write_manifest(
        &self,
        manifest: &mut Manifest,
        replication: Option<u32>,
    ) -> Result<(), Error> {
        let bytes = serde_json::to_vec(manifest).expect("all keys are strings");
        manifest.size_bytes = bytes.len() as u64;
        let draft = self.path.join(format!("draft-{}", manifest.timestamp_ms));
        draft.write(&bytes[..], 0o600, replication).await?;
        draft.touch(manifest.timestamp_ms).await?;
        draft.rename(&self.path.join(MANIFEST)).await
    }

    /// The address is in the name, so that no DataNode is involved. HDFS allows no colon there.
    fn announcement(&self, member: &Member) -> HdfsPath {
        self.path.join(format!("{MEMBERS}/{}@{}", member.container, member.address.replace(':', "+")))
    }
}
