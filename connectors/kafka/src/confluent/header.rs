//! The bytes before a record's datum.

/// The first byte of every record.
pub const MAGIC: u8 = 0;

/// Splits a record into the id of its schema and its datum.
pub fn split_header(record: &[u8]) -> Result<(u32, &[u8]), String> {
    match record {
        [MAGIC, a, b, c, d, datum @ ..] => Ok((u32::from_be_bytes([*a, *b, *c, *d]), datum)),
        [] | [MAGIC, ..] => Err(format!("its {} bytes are too few for the id of a schema", record.len())),
        [other, ..] => Err(format!(
            "it begins with the byte 0x{other:02x} instead of the magic byte 0x00, so it was not written \
             through a schema registry"
        )),
    }
}
