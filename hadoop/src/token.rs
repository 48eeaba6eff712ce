//! Hadoop's bearer tokens: whoever has the identifier and the password acts as the token's owner.

use std::fmt;

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};

pub use crate::proto::common::TokenProto as Token;
use crate::writable::{Malformed, read_bytes, read_text, write_bytes};

impl Token {
    /// Returns the form that REST APIs use. It contains the password.
    pub fn to_url_string(&self) -> String {
        let mut bytes = Vec::new();
        self.write(&mut bytes);
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Parses the form that REST APIs use.
    pub fn from_url_string(text: &str) -> Result<Self, Malformed> {
        let bytes = BASE64_URL_SAFE_NO_PAD
            .decode(text.trim().trim_end_matches('='))
            .map_err(|_| Malformed("a token is not URL-safe base64"))?;
        Self::read(&mut bytes.as_slice())
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        write_bytes(out, &self.identifier);
        write_bytes(out, &self.password);
        write_bytes(out, &self.kind);
        write_bytes(out, &self.service);
    }

    pub(crate) fn read(input: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self {
            identifier: read_bytes(input)?,
            password: read_bytes(input)?,
            kind: read_text(input)?,
            service: read_text(input)?,
        })
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token")
            .field("kind", &self.kind)
            .field("service", &self.service)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_strings_are_unpadded_url_safe_base64() {
        let token =
            Token { identifier: vec![0xff, 0xfe], password: vec![7], kind: "K".into(), service: "".into() };
        assert_eq!(token.to_url_string(), "Av_-AQcBSwA");
        assert_eq!(Token::from_url_string("Av_-AQcBSwA=\n"), Ok(token));
        assert!(Token::from_url_string("Av_-").is_err());
        assert!(Token::from_url_string("not a token").is_err());
    }
}
