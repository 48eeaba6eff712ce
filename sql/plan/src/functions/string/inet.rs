//! Conversions between IPv4 addresses and integers.

use arrow::{array::ArrayRef, datatypes::Int64Type};
use datafusion::common::Result;

use crate::functions::{
    argument::{Call, numbers, texts},
    numerals::push_integer,
};

/// Implements `INET_ATON(address)`. Returns NULL for an invalid address. In a short address, the last part is
/// the last byte: `127.1` means `127.0.0.1`.
pub fn to_number(call: &Call) -> Result<ArrayRef> {
    let addresses = call.text(0)?;
    numbers::<Int64Type>(call.rows, |row| Ok(addresses.get(row).and_then(number)))
}

fn number(address: &str) -> Option<i64> {
    let (mut bytes, mut parts) = ([0; 4], address.split('.'));
    bytes[3] = parts.next_back()?.parse().ok()?;
    for (index, part) in parts.enumerate() {
        *bytes[..3].get_mut(index)? = part.parse().ok()?;
    }
    Some(i64::from(u32::from_be_bytes(bytes)))
}

/// Implements `INET_NTOA(number)`. Returns NULL unless the number is an unsigned 32-bit value.
pub fn to_address(call: &Call) -> Result<ArrayRef> {
    let numbers = call.integers(0)?;
    texts(call.rows, |row, out| {
        let Some(number) = numbers.get(row).and_then(|number| u32::try_from(number).ok()) else {
            return Ok(None);
        };
        for byte in number.to_be_bytes() {
            push_integer(byte, out);
            out.push('.');
        }
        out.pop();
        Ok(Some(()))
    })
}
