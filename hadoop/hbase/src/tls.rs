//! The client's side of TLS, which HBase has since 2.6, from the `hbase.rpc.tls.*` properties.

use std::{path::Path, sync::Arc};

use rustls::ClientConfig;
use thalweg_hadoop::conf::Conf;
use thalweg_net::{
    KeyStore,
    tls::{self, Trust},
};

use crate::error::{Error, Result};

pub const TRUSTSTORE: &str = "hbase.rpc.tls.truststore.location";
pub const KEYSTORE: &str = "hbase.rpc.tls.keystore.location";

/// Reads the stores. Returns `None` if TLS is off.
pub fn client_config(conf: &Conf) -> Result<Option<Arc<ClientConfig>>> {
    if !conf.flag("hbase.client.netty.tls.enabled") {
        return Ok(None);
    }
    let trust = match conf.get("hbase.client.netty.tls.verify.server.hostname") {
        Some(flag) if flag.eq_ignore_ascii_case("false") => Trust::Authority,
        _ => Trust::AuthorityAndHost,
    };
    let stores = [TRUSTSTORE, KEYSTORE]
        .map(|name| (format!("`{name}`"), conf.get(name), conf.get(&name.replace("location", "password"))));
    let [authorities, identity] = stores.each_ref().map(|(setting, path, password)| {
        path.as_deref().map(|path| KeyStore::new(Path::new(path), setting).with_password(password.as_deref()))
    });
    let config = tls::client_config(trust, authorities, identity.zip(identity));
    Ok(Some(Arc::new(config.map_err(|error| Error::Settings(error.to_string()))?)))
}
