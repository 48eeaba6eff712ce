//! Hadoop's `Writable` encoding of lengths, bytes and text, which tokens and token files use.

/// Bytes that do not have the format they should have.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed data: {0}")]
pub struct Malformed(pub(crate) &'static str);

/// Lengths up to 127 take one byte. Others take the byte `MARKER - n`, then `n` big-endian bytes.
const MARKER: i8 = -112;

pub fn write_length(out: &mut Vec<u8>, length: usize) {
    let length = length as u64;
    if length <= 127 {
        return out.push(length as u8);
    }
    let digits = &length.to_be_bytes()[length.leading_zeros() as usize / 8..];
    out.push((MARKER - digits.len() as i8) as u8);
    out.extend_from_slice(digits);
}

pub fn write_bytes(out: &mut Vec<u8>, bytes: impl AsRef<[u8]>) {
    write_length(out, bytes.as_ref().len());
    out.extend_from_slice(bytes.as_ref());
}

pub fn read_length(input: &mut &[u8]) -> Result<usize, Malformed> {
    match take(input, 1)?[0] as i8 {
        length @ 0.. => Ok(length as usize),
        first @ -116..MARKER => {
            let digits = take(input, (MARKER - first) as usize)?;
            Ok(digits.iter().fold(0, |length, &digit| length << 8 | usize::from(digit)))
        }
        _ => Err(Malformed("a length is negative or above 32 bits")),
    }
}

pub fn read_bytes(input: &mut &[u8]) -> Result<Vec<u8>, Malformed> {
    let length = read_length(input)?;
    Ok(take(input, length)?.to_vec())
}

pub fn read_text(input: &mut &[u8]) -> Result<String, Malformed> {
    String::from_utf8(read_bytes(input)?).map_err(|_| Malformed("a name is not UTF-8"))
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], Malformed> {
    input.split_off(..length).ok_or(Malformed("it ends too early"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_encoded_as_in_hadoop() {
        let cases: [(usize, &[u8]); 5] = [
            (0, &[0]),
            (127, &[0x7f]),
            (128, &[0x8f, 0x80]),
            (256, &[0x8e, 1, 0]),
            (0x7fff_ffff, &[0x8c, 0x7f, 0xff, 0xff, 0xff]),
        ];
        for (length, mut encoded) in cases {
            let mut out = Vec::new();
            write_length(&mut out, length);
            assert_eq!(out, encoded);
            assert_eq!(read_length(&mut encoded), Ok(length));
        }
    }

    #[test]
    fn negative_and_excessive_lengths_are_refused() {
        for mut input in [&[0xff][..], &[0x87, 0x70], &[0x8c, 0x7f, 0xff, 0xff, 0xff, 0]] {
            assert!(read_bytes(&mut input).is_err());
        }
    }
}
