//! Completes the EC keys that Java generates. They lack the public key, without which `ring` refuses them.

use super::der::{at, values};

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;
/// The tag of `publicKey` in RFC 5915.
const PUBLIC_KEY: u8 = 0xa1;

/// Adds the certificate's public key to a key in PKCS #8. Returns `None` for keys that need no change.
pub fn with_public_key(key: &[u8], certificate: &[u8]) -> Option<Vec<u8>> {
    let algorithm = at(key, &[0, 1]).ok()?;
    let fields = at(key, &[0, 2, 0]).ok()?;
    let [[1], _private] = values(fields).ok()?[..] else { return None };
    let signed = values(at(certificate, &[0, 0]).ok()?).ok()?;
    let info = signed.into_iter().find(|field| at(field, &[0]).is_ok_and(|found| found == algorithm))?;
    let public = encode(PUBLIC_KEY, &encode(BIT_STRING, at(info, &[1]).ok()?)?)?;
    let private = encode(OCTET_STRING, &encode(SEQUENCE, &[fields, &public].concat())?)?;
    encode(SEQUENCE, &[encode(INTEGER, &[0])?, encode(SEQUENCE, algorithm)?, private].concat())
}

/// Encodes a value of up to 255 bytes, which is enough for P-521.
fn encode(tag: u8, contents: &[u8]) -> Option<Vec<u8>> {
    Some(match u8::try_from(contents.len()).ok()? {
        length @ 0..=0x7f => [&[tag, length], contents].concat(),
        length => [&[tag, 0x81, length], contents].concat(),
    })
}
