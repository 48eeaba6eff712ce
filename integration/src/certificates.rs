//! Generates certificates for test clusters that use TLS, and sends REST requests to such clusters.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use serde_json::Value;
use thalweg_graph::{Options, options};
use thalweg_rpc::{Security, call};

/// A certificate authority (CA) for the processes of a test cluster.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// The PEM files that a process needs for TLS.
#[derive(Debug, Clone)]
pub struct TlsFiles {
    pub ca: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// Whether to issue a valid or an expired certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Validity {
    Valid,
    Expired,
}

impl Authority {
    /// Creates a self-signed CA with a fresh key.
    pub fn new() -> Result<Self> {
        let mut params = CertificateParams::new([])?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // The CA needs a distinct name, or the certificates that it issues would look self-signed.
        params.distinguished_name.push(DnType::CommonName, "authority");
        Ok(Self(CertifiedIssuer::self_signed(params, KeyPair::generate()?)?))
    }

    /// Issues a certificate for localhost. Creates `folder` and writes the certificate, its key and the CA
    /// certificate there.
    pub fn issue(&self, folder: &Path, validity: Validity) -> Result<TlsFiles> {
        fs::create_dir_all(folder)?;
        let mut params = CertificateParams::new(["127.0.0.1".to_owned(), "localhost".to_owned()])?;
        params.distinguished_name.push(DnType::CommonName, "process");
        if validity == Validity::Expired {
            (params.not_before, params.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 1, 1));
        }
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.0)?;
        let file = |name| folder.join(name);
        let files =
            TlsFiles { ca: file("ca.pem"), certificate: file("certificate.pem"), key: file("key.pem") };
        fs::write(&files.ca, self.0.pem())?;
        fs::write(&files.certificate, certificate.pem())?;
        fs::write(&files.key, key.serialize_pem())?;
        fs::set_permissions(&files.key, fs::Permissions::from_mode(0o600))?;
        Ok(files)
    }
}

impl TlsFiles {
    /// Returns the options that enable TLS with these files.
    pub fn options(&self) -> Options {
        let [ca, certificate, key] =
            [&self.ca, &self.certificate, &self.key].map(|path| path.display().to_string());
        [
            (options::SSL_ENABLED.name, "true"),
            (options::SSL_CA.name, &ca),
            (options::SSL_CERTIFICATE.name, &certificate),
            (options::SSL_KEY.name, &key),
        ]
        .into_iter()
        .collect()
    }
}

/// Sends a GET request to the REST API with the TLS settings in `options`. A redirect is an error.
pub async fn get(options: &Options, address: &str, path: &str) -> Result<Value> {
    let security = Security::from_options(options)?;
    let response = call::call(address, &security, reqwest::Method::GET, path, Default::default()).await?;
    ensure!(response.status.is_success(), "`{address}{path}` answered {}", response.status);
    serde_json::from_slice(&response.body).with_context(|| format!("invalid JSON from `{address}{path}`"))
}
