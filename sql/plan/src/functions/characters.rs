//! Counts and finds characters in strings. SQL counts characters, which are single bytes in most data.

use memchr::memmem::Finder;

use crate::lanes::{self, Window};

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
        // Delimiters are often so close that a call of `memchr` for each costs more than its search.
        let (mut start, mut skipped) = (0, 0);
        for offset in (0..text.len()).step_by(Window::BYTES) {
            for place in lanes::places(lanes::equal_in(&text.as_bytes()[offset..], *byte)) {
                if skipped == index {
                    return Some(&text[start..offset + place]);
                }
                (start, skipped) = (offset + place + 1, skipped + 1);
            }
        }
        (skipped == index).then(|| &text[start..])
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn agrees_with_the_standard_library(text in "[abé€]{0,100}", needle in "[abé]{1,3}", at in 0_usize..50) {
            prop_assert_eq!(length(&text), text.chars().count());
            prop_assert_eq!(split_after(&text, at).0, text.chars().take(at).collect::<String>());
            prop_assert!(Needle::new(&needle).split(&text).eq(text.split(&needle)));
            prop_assert_eq!(Needle::new(&needle).part(&text, at / 2), text.split(&needle).nth(at / 2));
        }
    }
}
