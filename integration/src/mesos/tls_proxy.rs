//! TLS in front of the test master, which serves only plain HTTP.

use std::path::{Path, PathBuf};

use anyhow::Result;
use thalweg_rpc::Security;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use crate::certificates::{Authority, Validity};

/// A port with a certificate from a new CA. It serves until the test's runtime ends.
#[derive(Debug)]
pub struct TlsProxy {
    pub address: String,
    /// The PEM file of the CA.
    pub ca: PathBuf,
}

impl TlsProxy {
    /// Relays to `target`, and keeps its files in `folder`.
    pub async fn start(target: &str, folder: &Path) -> Result<Self> {
        let files = Authority::new()?.issue(folder, Validity::Valid)?;
        let (security, target) = (Security::from_options(&files.options())?, target.to_owned());
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(security.clone(), client, target.clone()));
            }
        });
        Ok(Self { address, ca: files.ca })
    }
}

async fn relay(security: Security, client: TcpStream, target: String) -> Result<()> {
    let mut client = security.accept(Box::new(client)).await?.stream;
    copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await?;
    Ok(())
}
