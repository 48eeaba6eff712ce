//! Token files: how tokens and secrets travel from a client to the containers of its application.

use std::{collections::BTreeMap, fmt, fs, io, path::Path};

use prost::Message;

use crate::{
    proto::common::CredentialsProto,
    token::Token,
    writable::{Malformed, read_bytes, read_length, read_text, write_bytes, write_length},
};

/// The environment variable in which a NodeManager names a container's token file.
pub const FILE_VARIABLE: &str = "HADOOP_TOKEN_FILE_LOCATION";

const MAGIC: &[u8] = b"HDTS";
const WRITABLE: u8 = 0;
const PROTOBUF: u8 = 1;

/// The tokens and secrets of a token file, by alias.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    pub tokens: BTreeMap<String, Token>,
    pub secrets: BTreeMap<String, Vec<u8>>,
}

impl Credentials {
    /// Reads a token file.
    pub fn read(path: &Path) -> io::Result<Self> {
        Self::decode(&fs::read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    /// Decodes either format. Trailing bytes are ignored, because the ResourceManager appends some.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        match bytes.strip_prefix(MAGIC) {
            Some([WRITABLE, body @ ..]) => Self::decode_writable(body),
            Some([PROTOBUF, body @ ..]) => Self::decode_protobuf(body),
            Some(_) => Err(Malformed("the token file has an unknown format version")),
            None => Err(Malformed("a token file must start with `HDTS`")),
        }
    }

    /// Encodes in the `Writable` format, which every Hadoop version reads.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = [MAGIC, &[WRITABLE]].concat();
        write_length(&mut out, self.tokens.len());
        for (alias, token) in &self.tokens {
            write_bytes(&mut out, alias);
            token.write(&mut out);
        }
        write_length(&mut out, self.secrets.len());
        for (alias, secret) in &self.secrets {
            write_bytes(&mut out, alias);
            write_bytes(&mut out, secret);
        }
        out
    }

    /// Returns the first token of a kind, such as `YARN_AM_RM_TOKEN`.
    pub fn token_of_kind(&self, kind: &str) -> Option<&Token> {
        self.tokens.values().find(|token| token.kind == kind)
    }

    fn decode_writable(mut body: &[u8]) -> Result<Self, Malformed> {
        let mut credentials = Self::default();
        for _ in 0..read_length(&mut body)? {
            credentials.tokens.insert(read_text(&mut body)?, Token::read(&mut body)?);
        }
        for _ in 0..read_length(&mut body)? {
            credentials.secrets.insert(read_text(&mut body)?, read_bytes(&mut body)?);
        }
        Ok(credentials)
    }

    fn decode_protobuf(body: &[u8]) -> Result<Self, Malformed> {
        let CredentialsProto { tokens, secrets } = CredentialsProto::decode_length_delimited(body)
            .map_err(|_| Malformed("the token file is not valid protobuf"))?;
        Ok(Self {
            tokens: tokens.into_iter().filter_map(|entry| Some((entry.alias, entry.token?))).collect(),
            secrets: secrets.into_iter().filter_map(|entry| Some((entry.alias, entry.secret?))).collect(),
        })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("tokens", &self.tokens)
            .field("secrets", &self.secrets.keys())
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AS_WRITABLE: &[u8] = b"HDTS\0\x01\x01t\x01i\x01p\x01K\x01S\x01\x01s\x01x";
    const AS_PROTOBUF: &[u8] = b"HDTS\x01\x1b\x0a\x11\x0a\x01t\x12\x0c\x0a\x01i\x12\x01p\x1a\x01K\x22\x01S\
        \x12\x06\x0a\x01s\x1a\x01x";

    fn example() -> Credentials {
        let token =
            Token { identifier: b"i".into(), password: b"p".into(), kind: "K".into(), service: "S".into() };
        Credentials { tokens: [("t".into(), token)].into(), secrets: [("s".into(), b"x".into())].into() }
    }

    #[test]
    fn files_are_written_as_writables() {
        assert_eq!(example().encode(), AS_WRITABLE);
    }

    #[test]
    fn both_formats_may_be_padded_but_not_truncated() {
        for file in [AS_WRITABLE, AS_PROTOBUF] {
            assert_eq!(Credentials::decode(&[file, &[0; 9]].concat()), Ok(example()));
            assert!((0..file.len()).all(|length| Credentials::decode(&file[..length]).is_err()));
        }
    }

    #[test]
    fn debug_output_has_no_secrets() {
        assert_eq!(
            format!("{:?}", example()),
            r#"Credentials { tokens: {"t": Token { kind: "K", service: "S", .. }}, secrets: ["s"] }"#
        );
    }
}
