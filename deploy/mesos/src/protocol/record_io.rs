//! RecordIO, the framing of the event stream: a decimal length, a newline, and that many bytes.

use bytes::{Buf, Bytes, BytesMut};

use super::encoding::Malformed;

/// The digits of the largest `u64`.
const DIGITS_MAX: usize = 20;

/// Cuts a stream of bytes into records, wherever its chunks end.
#[derive(Debug)]
pub struct Records {
    buffer: BytesMut,
    record_bytes_max: usize,
}

impl Records {
    /// A record that announces more than `record_bytes_max` is refused before it is read.
    pub fn new(record_bytes_max: usize) -> Self {
        Self { buffer: BytesMut::new(), record_bytes_max }
    }

    /// Appends bytes of the stream, which may end inside a record.
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// Returns the next record, or `None` until all of it has been pushed.
    pub fn pop(&mut self) -> Result<Option<Bytes>, Malformed> {
        let digits = self.buffer.iter().take(DIGITS_MAX).take_while(|byte| byte.is_ascii_digit()).count();
        match self.buffer.get(digits) {
            None => return Ok(None),
            Some(b'\n') if digits > 0 => {}
            Some(_) => return Err(Malformed("a record does not start with its length".into())),
        }
        let announced = String::from_utf8_lossy(&self.buffer[..digits]);
        let limit = self.record_bytes_max;
        let Some(length) = announced.parse().ok().filter(|length| *length <= limit) else {
            return Err(Malformed(format!("a record of {announced} bytes exceeds the limit of {limit}")));
        };
        if self.buffer.len() - (digits + 1) < length {
            return Ok(None);
        }
        self.buffer.advance(digits + 1);
        Ok(Some(self.buffer.split_to(length).freeze()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn first(stream: &[u8]) -> Result<Option<Bytes>, String> {
        let mut records = Records::new(100);
        records.push(stream);
        records.pop().map_err(|error| error.0)
    }

    #[test]
    fn a_length_is_checked_before_its_record_arrives() {
        assert_eq!(first(b"100\n"), Ok(None));
        assert_eq!(first(b"101\n").unwrap_err(), "a record of 101 bytes exceeds the limit of 100");
        assert!(first(b"99999999999999999999\n").unwrap_err().contains("exceeds"));
        for stream in [&b"\n"[..], b"-1\n", b"1 \n", b"<html>", &[b'0'; 21]] {
            assert_eq!(first(stream).unwrap_err(), "a record does not start with its length");
        }
    }

    proptest! {
        #[test]
        fn chunk_boundaries_mean_nothing(sent in vec(vec(any::<u8>(), 0..100), 0..8), chunk in 1..300_usize) {
            let framed = |record: &Vec<u8>| [format!("{}\n", record.len()).as_bytes(), record].concat();
            let stream: Vec<u8> = sent.iter().flat_map(framed).collect();
            let (mut records, mut received) = (Records::new(100), Vec::new());
            for chunk in stream.chunks(chunk) {
                records.push(chunk);
                received.extend(std::iter::from_fn(|| records.pop().unwrap()));
            }
            prop_assert_eq!(received, sent);
        }
    }
}
