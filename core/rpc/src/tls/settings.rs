//! Reads the `security.ssl.*` options and the PEM files that they name.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use rustls::{
    RootCertStore,
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject as _},
    },
};
use thalweg_graph::{
    Options,
    options::{self, ClientAuthentication, InvalidValue, Key},
};

/// At most this much of a PEM file is read. A system's whole CA bundle is about 200 KiB.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// A failure to set up TLS from the options and files.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Option(#[from] InvalidValue),
    #[error("`{}` is on: set `{needed}` to a PEM file, too", options::SSL_ENABLED.name)]
    Missing { needed: &'static str },
    #[error("cannot read `{}` of `{option}`", path.display())]
    File { path: PathBuf, option: &'static str, source: io::Error },
    /// The private key file is world-readable.
    #[error("`{}` is readable by other users; run `chmod 600` on it", path.display())]
    Open { path: PathBuf },
    #[error("`{}` of `{option}` has no {expected} in PEM", path.display())]
    Pem {
        path: PathBuf,
        option: &'static str,
        expected: &'static str,
        /// The parse error, if the file is malformed.
        source: Option<pem::Error>,
    },
    #[error("the certificate of `{}` cannot be used with the key of `{}`", options::SSL_CERTIFICATE.name, options::SSL_KEY.name)]
    Identity(#[source] rustls::Error),
    #[error("the certificates of `{}` cannot be used as CA certificates", options::SSL_CA.name)]
    Authorities(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// The parsed `security.ssl.*` options.
pub(super) struct Settings {
    ca: PathBuf,
    /// The paths of the certificate and of its key.
    identity: Option<(PathBuf, PathBuf)>,
    pub verifies_names: bool,
    pub authentication: ClientAuthentication,
}

/// The inode, length and modification time of each file, to detect that it was replaced or modified.
pub(super) type Versions = Vec<Option<(u64, u64, i64, i64)>>;

impl Settings {
    /// Parses the options. Returns `None` if TLS is disabled.
    pub fn from_options(options: &Options) -> Result<Option<Self>, Error> {
        if !options.get(&options::SSL_ENABLED)? {
            return Ok(None);
        }
        let file = |key: &Key<String>| -> Result<Option<PathBuf>, InvalidValue> {
            let path = options.get(key)?;
            Ok((!path.is_empty()).then(|| path.into()))
        };
        let identity = match (file(&options::SSL_CERTIFICATE)?, file(&options::SSL_KEY)?) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, Some(_)) => return Err(Error::Missing { needed: options::SSL_CERTIFICATE.name }),
            (Some(_), None) => return Err(Error::Missing { needed: options::SSL_KEY.name }),
        };
        Ok(Some(Self {
            ca: file(&options::SSL_CA)?.ok_or(Error::Missing { needed: options::SSL_CA.name })?,
            identity,
            verifies_names: options.get(&options::SSL_VERIFY_HOSTNAME)?,
            authentication: options.get(&options::SSL_CLIENT_AUTHENTICATION)?,
        }))
    }

    pub fn check_serves(&self) -> Result<(), Error> {
        match self.identity {
            Some(_) => Ok(()),
            None => Err(Error::Missing { needed: options::SSL_CERTIFICATE.name }),
        }
    }

    pub fn versions(&self) -> Versions {
        let identity = self.identity.iter().flat_map(|(certificate, key)| [certificate, key]);
        let version = |path: &PathBuf| {
            let file = fs::metadata(path).ok()?;
            Some((file.ino(), file.len(), file.mtime(), file.mtime_nsec()))
        };
        std::iter::once(&self.ca).chain(identity).map(version).collect()
    }

    /// Reads the trusted CA certificates.
    pub fn roots(&self) -> Result<RootCertStore, Error> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&self.ca, options::SSL_CA.name)? {
            roots.add(certificate).map_err(|error| Error::Authorities(error.into()))?;
        }
        Ok(roots)
    }

    /// Reads the certificate chain and the private key, if they are configured.
    pub fn identity(&self) -> Result<Option<Identity>, Error> {
        let Some((certificate, key)) = &self.identity else { return Ok(None) };
        let chain = certificates(certificate, options::SSL_CERTIFICATE.name)?;
        Ok(Some(Identity { chain, key: private_key(key)? }))
    }
}

/// A process's certificate chain, leaf first, and its private key.
pub(super) struct Identity {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

fn certificates(path: &Path, option: &'static str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let (_, bytes) = read(path, option)?;
    let failed = |source| Error::Pem { path: path.to_owned(), option, expected: "certificate", source };
    let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&bytes).collect();
    let read = read.map_err(|error| failed(Some(error)))?;
    if read.is_empty() { Err(failed(None)) } else { Ok(read) }
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Error> {
    let option = options::SSL_KEY.name;
    let (mode, bytes) = read(path, option)?;
    if mode & 0o004 != 0 {
        return Err(Error::Open { path: path.to_owned() });
    }
    PrivateKeyDer::from_pem_slice(&bytes).map_err(|error| Error::Pem {
        path: path.to_owned(),
        option,
        expected: "unencrypted private key",
        source: Some(error),
    })
}

fn read(path: &Path, option: &'static str) -> Result<(u32, Vec<u8>), Error> {
    let read = || -> io::Result<(u32, Vec<u8>)> {
        let file = File::open(path)?;
        let mode = file.metadata()?.permissions().mode();
        let mut bytes = Vec::new();
        file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        Ok((mode, bytes))
    };
    read().map_err(|source| Error::File { path: path.to_owned(), option, source })
}
