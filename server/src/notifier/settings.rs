//! Reads the kinds of options that the notifier's channels share: lists, secrets and CA certificates.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::PermissionsExt as _,
};

use anyhow::{Context as _, Result, bail, ensure};
use rustls::pki_types::CertificateDer;
use thalweg_graph::{
    Options,
    options::{ALERTS_CA, Key},
};
use thalweg_net::tls;

/// At most this much of a secret's file is read.
const SECRET_BYTES_MAX: u64 = 64 << 10;

/// Returns the entries of a comma-separated option.
pub(super) fn list(options: &Options, key: &Key<String>) -> Result<Vec<String>> {
    let text = options.get(key)?;
    Ok(text.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(str::to_owned).collect())
}

/// Returns a secret that is given either as an option or in a file that another option names.
pub(super) fn secret(options: &Options, inline: &Key<String>, file: &Key<String>) -> Result<Option<String>> {
    let (text, path) = (options.get(inline)?, options.get(file)?);
    if path.is_empty() {
        return Ok(Some(text).filter(|text| !text.is_empty()));
    }
    ensure!(text.is_empty(), "set either `{}` or `{}`, not both", inline.name, file.name);
    let read = || -> io::Result<(u32, String)> {
        let (file, mut text) = (File::open(&path)?, String::new());
        let mode = file.metadata()?.permissions().mode();
        file.take(SECRET_BYTES_MAX).read_to_string(&mut text)?;
        Ok((mode, text))
    };
    let (mode, text) =
        read().with_context(|| format!("cannot read `{path}`, which `{}` names", file.name))?;
    ensure!(mode & 0o004 == 0, "`{path}` is readable by other users; run `chmod 600` on it");
    match text.trim_end_matches(['\r', '\n']) {
        "" => bail!("`{path}`, which `{}` names, is empty", file.name),
        secret => Ok(Some(secret.to_owned())),
    }
}

/// Returns the operator's CA certificates, or else the system's. Each is usable, and there is at least one.
pub(super) fn authorities(options: &Options) -> Result<Vec<CertificateDer<'static>>> {
    let (name, path) = (ALERTS_CA.name, options.get(&ALERTS_CA)?);
    let (holder, certificates) = if path.is_empty() {
        ("this machine".to_owned(), tls::system_authorities())
    } else {
        let pem = fs::read(&path).with_context(|| format!("cannot read `{path}`, which `{name}` names"))?;
        (format!("`{path}`"), tls::pem_authorities(&pem))
    };
    ensure!(!certificates.is_empty(), "{holder} has no CA certificate; set `{name}` to a PEM file with some");
    Ok(certificates)
}
