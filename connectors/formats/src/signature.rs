//! Recognises a binary file in a CSV or JSON table by its first bytes or its extension.

use thalweg_connector_core::error::{Error, Result};

/// The first bytes of a kind of file, its name, and what to do with it. No text begins like one of these.
const SIGNATURES: &[(&[u8], &str, &str)] = &[
    (b"\x1f\x8b", "gzip", "end its name with `.gz`"),
    (b"BZh91AY&SY", "bzip2", "end its name with `.bz2`"),
    (b"\x28\xb5\x2f\xfd", "zstd", "end its name with `.zst`"),
    (b"\xfd7zXZ\0", "xz", "end its name with `.xz`"),
    (b"\x04\x22\x4d\x18", "LZ4", "decompress it"),
    (b"\x89LZO\0", "LZO", "decompress it"),
    (b"PK\x03\x04", "ZIP or Excel", "unpack it, or save it as text"),
    (b"PAR1\x15", "Parquet", "set `format` to `parquet`, or move the file"),
    (b"Obj\x01", "Avro", "set `format` to `avro`, or move the file"),
    (b"SEQ\x06", "SequenceFile", "set `format` to `sequence-file`, or move the file"),
];

/// The extensions of Hadoop's codecs that are not supported, with their names. `LzoCodec` writes no signature.
const EXTENSIONS: &[(&str, &str)] = &[(".lzo_deflate", "LZO"), (".4mc", "4mc"), (".4mz", "4mz")];

/// Fails if `head`, the start of a file after decompression, is not text.
pub fn check(url: &str, head: &[u8]) -> Result<()> {
    if let Some((_, kind)) = EXTENSIONS.iter().find(|(extension, _)| url.ends_with(extension)) {
        return Err(Error::Invalid(format!("`{url}` holds {kind} data, not text; decompress it")));
    }
    match SIGNATURES.iter().find(|(start, ..)| head.starts_with(start)) {
        Some((_, kind, advice)) => {
            Err(Error::Invalid(format!("`{url}` holds {kind} data, not text; {advice}")))
        }
        None => Ok(()),
    }
}
