//! The cluster secret: a string that all processes of a cluster share. It never crosses the network. A
//! process proves that it knows the secret with an HMAC.

use std::{fmt, fs, io, path::PathBuf, sync::Arc};

use ring::hmac::{self, HMAC_SHA256, Tag};
use thalweg_graph::{
    Options,
    options::{self, InvalidValue},
};

/// A shorter secret could be brute-forced from a recorded proof.
const SECRET_LENGTH_MIN: usize = 16;
/// At most this much of a secret file is read.
const SECRET_FILE_BYTES_MAX: u64 = 64 << 10;
/// The length of a proof, which is an HMAC-SHA256 tag.
pub const PROOF_BYTES: usize = 32;

/// The key with which the cluster's processes authenticate each other.
#[derive(Clone)]
pub struct ClusterSecret(Arc<hmac::Key>);

/// A failure to load the cluster secret.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the cluster's secret has fewer than {SECRET_LENGTH_MIN} characters; make one with `openssl rand -hex 32`"
    )]
    TooShort,
    #[error("cannot read the cluster's secret from `{}`", path.display())]
    File { path: PathBuf, source: io::Error },
    /// The file is world-readable.
    #[error("`{}` is readable by other users; run `chmod 600` on it", path.display())]
    Open { path: PathBuf },
    #[error(
        "the cluster's secret is given twice: set either `{}` or `{}`",
        options::CLUSTER_SECRET.name,
        options::CLUSTER_SECRET_FILE.name
    )]
    Twice,
    #[error(transparent)]
    Option(#[from] InvalidValue),
}

impl ClusterSecret {
    /// Creates the secret from `text`, ignoring surrounding whitespace. Fails if it is too short.
    pub fn new(text: &str) -> Result<Self, Error> {
        let text = text.trim();
        if text.len() < SECRET_LENGTH_MIN {
            return Err(Error::TooShort);
        }
        Ok(Self(Arc::new(hmac::Key::new(HMAC_SHA256, text.as_bytes()))))
    }

    /// Loads the secret that the options give inline or as a file. Returns `None` if neither is set.
    pub fn from_options(options: &Options) -> Result<Option<Self>, Error> {
        let inline = options.get(&options::CLUSTER_SECRET)?;
        let path = options.get(&options::CLUSTER_SECRET_FILE)?;
        match (inline.is_empty(), path.is_empty()) {
            (true, true) => Ok(None),
            (false, false) => Err(Error::Twice),
            (false, true) => Self::new(&inline).map(Some),
            (true, false) => Self::new(&read(path.into())?).map(Some),
        }
    }

    /// Returns the HMAC of `parts` under this secret.
    pub fn proof(&self, parts: &[&[u8]]) -> [u8; PROOF_BYTES] {
        let mut proof = [0; PROOF_BYTES];
        proof.copy_from_slice(self.tag(parts).as_ref());
        proof
    }

    /// Checks in constant time whether `proof` is the HMAC of `parts`.
    pub fn proves(&self, parts: &[&[u8]], proof: &[u8]) -> bool {
        hmac::verify(&self.0, &length_prefixed(parts), proof).is_ok()
    }

    fn tag(&self, parts: &[&[u8]]) -> Tag {
        hmac::sign(&self.0, &length_prefixed(parts))
    }
}

/// Concatenates the parts with length prefixes, so that `["ab", "c"]` differs from `["a", "bc"]`.
fn length_prefixed(parts: &[&[u8]]) -> Vec<u8> {
    let mut all = Vec::new();
    for part in parts {
        all.extend_from_slice(&(part.len() as u64).to_le_bytes());
        all.extend_from_slice(part);
    }
    all
}

/// Reads a secret file, which must not be world-readable.
fn read(path: PathBuf) -> Result<String, Error> {
    use std::{io::Read as _, os::unix::fs::PermissionsExt as _};
    let read = || -> io::Result<(u32, String)> {
        let file = fs::File::open(&path)?;
        let mode = file.metadata()?.permissions().mode();
        let mut text = String::new();
        file.take(SECRET_FILE_BYTES_MAX).read_to_string(&mut text)?;
        Ok((mode, text))
    };
    match read() {
        Ok((mode, _)) if mode & 0o004 != 0 => Err(Error::Open { path }),
        Ok((_, text)) => Ok(text),
        Err(source) => Err(Error::File { path, source }),
    }
}

/// Keeps the key out of debug output.
impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret")
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_secret_must_be_long_given_once_and_not_world_readable() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("secret");
        let name = path.display().to_string();
        let from = |pairs: &[(&str, &str)]| ClusterSecret::from_options(&pairs.iter().copied().collect());
        assert!(from(&[]).unwrap().is_none());
        assert!(matches!(from(&[("security.cluster.secret", "short")]), Err(Error::TooShort)));
        assert!(matches!(from(&[("security.cluster.secret-file", &name)]), Err(Error::File { .. })));
        fs::write(&path, "0123456789abcdef\n").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(matches!(from(&[("security.cluster.secret-file", &name)]), Err(Error::Open { .. })));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        let of_file = from(&[("security.cluster.secret-file", &name)]).unwrap().unwrap();
        let inline = from(&[("security.cluster.secret", "0123456789abcdef")]).unwrap().unwrap();
        assert_eq!(of_file.proof(&[b"a"]), inline.proof(&[b"a"]));
        let both =
            [("security.cluster.secret", "0123456789abcdef"), ("security.cluster.secret-file", &*name)];
        assert!(matches!(from(&both), Err(Error::Twice)));
        assert_eq!(format!("{inline:?}"), "ClusterSecret");
    }

    #[test]
    fn a_proof_depends_on_the_parts_and_the_secret() {
        let ours = ClusterSecret::new("0123456789abcdef").unwrap();
        let theirs = ClusterSecret::new("0123456789abcdeg").unwrap();
        let proof = ours.proof(&[b"ab", b"c"]);
        assert!(ours.proves(&[b"ab", b"c"], &proof));
        assert!(!ours.proves(&[b"a", b"bc"], &proof) && !theirs.proves(&[b"ab", b"c"], &proof));
        assert!(!ours.proves(&[b"ab", b"c"], &proof[1..]));
    }
}
