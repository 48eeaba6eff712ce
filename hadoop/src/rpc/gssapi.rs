//! The client side of SASL GSSAPI (RFC 4752), with which Hadoop authenticates Kerberos users.
//!
//! The client sends a ticket, the server proves that it could read it, and the two agree on a level of
//! protection in signed messages.

use std::{io, net::IpAddr};

use tokio::net::lookup_host;

use super::{
    error::Fault,
    protection::{BUFFER_BYTES, Protection, SecurityLayer, Wrapper},
};
use crate::{
    kerberos::{self, Context},
    proto::common::SaslAuth,
};

/// Checks the principal that a server claims. Otherwise the holder of any keytab could pose as the server.
///
/// `_HOST` stands for any name of the dialled host, because an address is often an alias.
pub async fn check_principal(
    offer: &SaslAuth,
    expected: Option<&str>,
    address: &str,
    peer: IpAddr,
) -> Result<(), Fault> {
    let (service, host) = (offer.protocol(), offer.server_id());
    let expected = expected.map_or_else(|| format!("{service}/_HOST"), String::from);
    let name = expected.split_once('@').map_or(expected.as_str(), |(name, _realm)| name);
    let matches = match name.strip_prefix(&format!("{service}/")) {
        Some("_HOST") => is_dialled(host, address, peer).await,
        Some(expected_host) => expected_host.eq_ignore_ascii_case(host),
        None => false,
    };
    if !matches {
        return Err(Fault::Authentication(format!(
            "the server's principal is `{service}/{host}`, not `{expected}`; check the address and the \
             principal in Hadoop's configuration"
        )));
    }
    Ok(())
}

async fn is_dialled(host: &str, address: &str, peer: IpAddr) -> bool {
    address.rsplit_once(':').is_some_and(|(dialled, _port)| dialled.eq_ignore_ascii_case(host))
        || lookup_host((host, 0)).await.is_ok_and(|mut found| found.any(|found| found.ip() == peer))
}

/// Answers the server's offer, which has one bit per level and then its buffer size in three bytes.
pub fn choose_protection(
    mut context: Context,
    offer: &[u8],
    wanted: &[Protection],
) -> Result<(Vec<u8>, Option<SecurityLayer>), Fault> {
    if !context.is_established() {
        return Err(Fault::impostor());
    }
    let [offered, a, b, c] = context.unwrap(offer, false)?[..] else {
        return Err(Fault::Protocol("malformed GSSAPI offer".into()));
    };
    let level = Protection::negotiate(wanted, |level| offered & bit(level) != 0)?;
    if level == Protection::Authentication {
        return Ok((context.wrap(&[bit(level), 0, 0, 0], false)?, None));
    }
    let choice = context.wrap(&(u32::from(bit(level)) << 24 | BUFFER_BYTES).to_be_bytes(), false)?;
    let wrapper = GssapiWrapper { context, encrypted: level == Protection::Privacy };
    Ok((choice, Some(SecurityLayer::new(wrapper, u32::from_be_bytes([0, a, b, c]))?)))
}

fn bit(level: Protection) -> u8 {
    match level {
        Protection::Authentication => 1,
        Protection::Integrity => 2,
        Protection::Privacy => 4,
    }
}

struct GssapiWrapper {
    context: Context,
    encrypted: bool,
}

impl Wrapper for GssapiWrapper {
    fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Fault> {
        Ok(self.context.wrap(message, self.encrypted)?)
    }

    fn unwrap(&mut self, token: &[u8]) -> Result<Vec<u8>, Fault> {
        Ok(self.context.unwrap(token, self.encrypted)?)
    }
}

impl From<kerberos::Error> for Fault {
    fn from(error: kerberos::Error) -> Self {
        if error.is_transient() {
            return Self::Io(io::ErrorKind::Other, error.to_string());
        }
        Self::Authentication(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn accepts(claimed: &str, expected: Option<&str>) -> bool {
        let (service, host) = claimed.split_once('/').unwrap();
        let offer =
            SaslAuth { protocol: Some(service.into()), server_id: Some(host.into()), ..Default::default() };
        check_principal(&offer, expected, "Master:8032", [127, 0, 0, 1].into()).await.is_ok()
    }

    #[tokio::test]
    async fn a_server_must_have_the_configured_principal() {
        assert!(accepts("rm/shared", Some("rm/shared@REALM")).await);
        assert!(accepts("rm/master", Some("rm/_HOST@REALM")).await);
        assert!(accepts("rm/localhost", Some("rm/_HOST@REALM")).await);
        assert!(accepts("nn/master", None).await);

        assert!(!accepts("rm/master", Some("rm/shared@REALM")).await);
        assert!(!accepts("nm/master", Some("rm/_HOST@REALM")).await);
        assert!(!accepts("rm/127.0.0.2", Some("rm/_HOST@REALM")).await);
        assert!(!accepts("rm/127.0.0.2", None).await);
    }
}
