//! Counts and finds characters in strings. SQL counts characters, which are single bytes in most data.

use memchr::memmem::Finder;

/// Returns the number of characters.
#[inline]
pub fn length(text: &str) -> usize {
    if text.is_ascii() { text.len() } else { text.chars().count() }
}

/// Splits `text` after so many characters, or at its end.
#[inline]
pub fn split_after(text: &str, characters: usize) -> (&str, &str) {
    text.split_at(match text.as_bytes().get(..characters) {
        None => text.len(),
        Some(start) if start.is_ascii() => characters,
        Some(_) => text.char_indices().nth(characters).map_or(text.len(), |(offset, _)| offset),
    })
}

/// Appends UTF-8 bytes. Malformed ones become U+FFFD.
#[inline]
pub fn push_lossy(bytes: &[u8], out: &mut String) {
    // The strict check takes many bytes at a time, and the lossy one does not.
    match str::from_utf8(bytes) {
        Ok(text) => out.push_str(text),
        Err(_) => out.push_str(&String::from_utf8_lossy(bytes)),
    }
}

/// A string to search for. `str::find` would prepare its search anew in every row.
#[derive(Debug)]
pub enum Needle<'a> {
    Byte(u8),
    Bytes(Finder<'a>),
}

impl<'a> Needle<'a> {
    /// Prepares the search for `text`.
    pub fn new(text: &'a str) -> Self {
        match text.as_bytes() {
            [byte] => Self::Byte(*byte),
            bytes => Self::Bytes(Finder::new(bytes)),
        }
    }

    /// Returns the length in bytes.
    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Self::Byte(_) => 1,
            Self::Bytes(finder) => finder.needle().len(),
        }
    }

    /// Returns whether this is the empty string, which is found at the start of every text.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the byte offset of the first match.
    #[inline]
    pub fn find(&self, text: &str) -> Option<usize> {
        match self {
            Self::Byte(byte) => memchr::memchr(*byte, text.as_bytes()),
            Self::Bytes(finder) => finder.find(text.as_bytes()),
        }
    }

    /// Returns what stands before and after the first match.
    #[inline]
    pub fn split_once<'t>(&self, text: &'t str) -> Option<(&'t str, &'t str)> {
        self.find(text).map(|found| (&text[..found], &text[found + self.len()..]))
    }

    /// Returns the parts between the matches of a needle that is not empty.
    #[inline]
    pub fn split<'t>(&self, text: &'t str) -> impl Iterator<Item = &'t str> {
        let mut rest = Some(text);
        std::iter::from_fn(move || {
            let text = rest.take()?;
            let Some((part, after)) = self.split_once(text) else { return Some(text) };
            rest = Some(after);
            Some(part)
        })
    }

    /// Returns the part at `index` among those of [`Self::split`].
    #[inline]
    pub fn part<'t>(&self, text: &'t str, index: usize) -> Option<&'t str> {
        let Self::Byte(byte) = self else { return self.split(text).nth(index) };
        let start = match index {
            0 => 0,
            _ => nth_offset(text.as_bytes(), *byte, index - 1)? + 1,
        };
        let rest = &text[start..];
        Some(nth_offset(rest.as_bytes(), *byte, 0).map_or(rest, |end| &rest[..end]))
    }
}

/// Finds `byte` after skipping `skipped` others like it, eight bytes at a time. Delimiters are often so close
/// that a call of `memchr` for each costs more than its search.
#[inline]
fn nth_offset(bytes: &[u8], byte: u8, mut skipped: usize) -> Option<usize> {
    const LOW_BITS: u64 = u64::from_ne_bytes([0x7f; 8]);
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let differences = u64::from_le_bytes(*word) ^ u64::from_ne_bytes([byte; 8]);
        // The high bit of each byte that is zero.
        let mut found = !(((differences & LOW_BITS) + LOW_BITS) | differences | LOW_BITS);
        while found != 0 {
            if skipped == 0 {
                return Some(index * 8 + found.trailing_zeros() as usize / 8);
            }
            (skipped, found) = (skipped - 1, found & (found - 1));
        }
    }
    (bytes.len() - rest.len()..bytes.len()).filter(|offset| bytes[*offset] == byte).nth(skipped)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn agrees_with_the_standard_library(text in "[abé€]{0,40}", needle in "[abé]{1,3}", at in 0_usize..50) {
            prop_assert_eq!(length(&text), text.chars().count());
            prop_assert_eq!(split_after(&text, at).0, text.chars().take(at).collect::<String>());
            prop_assert!(Needle::new(&needle).split(&text).eq(text.split(&needle)));
            prop_assert_eq!(Needle::new(&needle).part(&text, at / 4), text.split(&needle).nth(at / 4));
        }
    }
}
