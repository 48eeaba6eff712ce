//! Tells JSON Lines from files that are one array or hold indented objects.

use memchr::memchr2;

use super::tape::{TRUNCATED, Tape};
use crate::records::{Framing, Quoting};

/// Decides from a file's first bytes. In doubt it chooses lines, where a broken record spoils no other.
pub fn detect(head: &[u8]) -> Framing {
    let head = head.trim_ascii_start();
    let first_line = memchr2(b'\n', b'\r', head).map(|end| head[..end].trim_ascii_end());
    let goes_on = first_line.is_none_or(|line| check(line).is_err_and(|reason| reason == TRUNCATED));
    let is_indented = matches!(first_line, Some(b"{")) && head[1..].trim_ascii_start().starts_with(b"\"");
    let begins_well = || Framing::Objects.first_end(head).is_some_and(|end| check(&head[..end]).is_ok());
    match head.first() {
        Some(b'[') if goes_on => Framing::Array,
        Some(b'{') if goes_on && (is_indented || begins_well()) => Framing::Objects,
        _ => Framing::Lines(Quoting::default()),
    }
}

fn check(bytes: &[u8]) -> Result<(), String> {
    let text = String::from_utf8_lossy(bytes);
    Tape::default().for_each_object(&text, Framing::Objects, |_| Ok(()))
}
