//! The round-trip check that fuzz targets share: any value that decodes must survive encoding and decoding.

use std::fmt::Debug;

/// Decodes `bytes` and checks that the value round-trips. Returns `None` if the bytes do not decode.
///
/// Two encodings of the value are compared, because most of the types lack `PartialEq`. `bytes` is not one of
/// the two, because it may be a non-canonical encoding.
pub fn check<T, E: Debug>(
    bytes: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, E>,
    encode: impl Fn(&T) -> Result<Vec<u8>, E>,
) -> Option<T> {
    let value = decode(bytes).ok()?;
    let encoded = encode(&value).expect("what was decoded can be encoded");
    let again = decode(&encoded).expect("what was encoded can be decoded");
    assert_eq!(encode(&again).expect("what was decoded can be encoded"), encoded);
    Some(value)
}
