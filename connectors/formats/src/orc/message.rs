//! Just enough of Protocol Buffers to inspect, amend and write the footers of ORC files.

use thalweg_connector_core::error::Cause;

use crate::varint;

/// One field of an encoded message.
#[derive(Debug, Clone, Copy)]
pub struct Field<'a> {
    pub number: u64,
    /// The value of an integer field.
    pub integer: u64,
    /// The value of a string, a message or a packed list. For an integer, its encoding.
    pub bytes: &'a [u8],
    /// The whole field, including its key.
    pub encoded: &'a [u8],
}

const MALFORMED: &str = "a footer is malformed";

/// Splits a message into its fields.
pub fn fields(mut rest: &[u8]) -> Result<Vec<Field<'_>>, Cause> {
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let start = rest;
        let key = take_varint(&mut rest)?;
        let (integer, length) = match key & 7 {
            0 => {
                let mut after = rest;
                (take_varint(&mut after)?, rest.len() - after.len())
            }
            1 => (0, 8),
            2 => (0, take_varint(&mut rest)? as usize),
            5 => (0, 4),
            _ => return Err(MALFORMED.into()),
        };
        let bytes = rest.split_off(..length).ok_or(MALFORMED)?;
        fields.push(Field { number: key >> 3, integer, bytes, encoded: &start[..start.len() - rest.len()] });
    }
    Ok(fields)
}

/// Returns a field that is not repeated.
pub fn find<'a>(fields: &[Field<'a>], number: u64) -> Option<Field<'a>> {
    fields.iter().rfind(|field| field.number == number).copied()
}

/// Returns the values of a repeated integer field, packed or not.
pub fn integers(fields: &[Field<'_>], number: u64) -> Option<Vec<u64>> {
    let mut values = Vec::new();
    for &Field { mut bytes, .. } in fields.iter().filter(|field| field.number == number) {
        while !bytes.is_empty() {
            values.push(varint::take(&mut bytes)?);
        }
    }
    Some(values)
}

/// Returns the value of an integer field, which is 0 if it is absent.
pub fn integer(fields: &[Field<'_>], number: u64) -> u64 {
    find(fields, number).map_or(0, |field| field.integer)
}

/// Returns the value of a string field, which is empty if it is absent.
pub fn bytes<'a>(fields: &[Field<'a>], number: u64) -> &'a [u8] {
    find(fields, number).map_or(&[], |field| field.bytes)
}

/// Yields the fields of each message in a repeated field. A malformed one has none.
pub fn nested<'a>(outer: &[Field<'a>], number: u64) -> impl Iterator<Item = Vec<Field<'a>>> {
    let messages = outer.iter().filter(move |field| field.number == number);
    messages.map(|field| fields(field.bytes).unwrap_or_default())
}

/// Removes a variable-length integer from the front of `bytes`.
fn take_varint(bytes: &mut &[u8]) -> Result<u64, Cause> {
    Ok(varint::take(bytes).ok_or(MALFORMED)?)
}

/// Appends an integer field. It overrides an earlier field of that number.
pub fn put_integer(message: &mut Vec<u8>, number: u64, value: u64) {
    varint::put(message, number << 3);
    varint::put(message, value);
}

/// Appends a floating-point field.
pub fn put_double(message: &mut Vec<u8>, number: u64, value: f64) {
    varint::put(message, number << 3 | 1);
    message.extend(value.to_le_bytes());
}

/// Appends a list of integers, unless it is empty.
pub fn put_packed(message: &mut Vec<u8>, number: u64, values: impl Iterator<Item = u64>) {
    let mut packed = Vec::new();
    values.for_each(|value| varint::put(&mut packed, value));
    if !packed.is_empty() {
        put_bytes(message, number, &packed);
    }
}

/// Appends a string or a message.
pub fn put_bytes(message: &mut Vec<u8>, number: u64, bytes: &[u8]) {
    varint::put(message, number << 3 | 2);
    varint::put(message, bytes.len() as u64);
    message.extend_from_slice(bytes);
}
