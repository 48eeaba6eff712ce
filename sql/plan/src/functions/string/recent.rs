//! Remembers what a costly search found in a text. Rows from a dictionary or from a join share the bytes of
//! their texts, so a text is recognised by its address.

use datafusion::common::Result;

const SLOTS: usize = 256;

/// The results for some recent texts of one batch.
pub struct Recent<'a, T> {
    slots: Vec<Option<(&'a str, T)>>,
}

impl<'a, T: Copy> Recent<'a, T> {
    /// Creates a memory that stays empty unless results depend on nothing but the text.
    pub fn new(depends_on_text_only: bool) -> Self {
        Self { slots: vec![None; if depends_on_text_only { SLOTS } else { 0 }] }
    }

    /// Returns the remembered result for `text`, or else that of `search`.
    #[inline]
    pub fn get(&mut self, text: &'a str, search: impl FnOnce() -> Result<T>) -> Result<T> {
        let address = text.as_ptr().addr();
        match self.slots.get_mut((address ^ address >> 8) % SLOTS) {
            Some(Some((known, result))) if std::ptr::eq(*known, text) => Ok(*result),
            Some(slot) => Ok(slot.insert((text, search()?)).1),
            None => search(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_bytes_are_not_searched_again() {
        let text = "abcd";
        for (remembers, expected) in [(true, [1, 1, 2, 3]), (false, [1, 2, 3, 4])] {
            let (mut recent, mut searches) = (Recent::new(remembers), 0);
            let found = [text, text, &text[..2], &text[1..]].map(|text| {
                let search = || {
                    searches += 1;
                    Ok(searches)
                };
                recent.get(text, search).unwrap()
            });
            assert_eq!(found, expected);
        }
    }
}
