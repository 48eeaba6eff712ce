//! A string argument that a kernel must parse before it can use it, such as a pattern, a unit or a zone.
//! It is almost always a constant, so the last result is kept.

use std::convert::Infallible;

use super::argument::Text;

/// A string argument, and what was made of its last value.
#[derive(Debug)]
pub struct Prepared<'a, T> {
    sources: Text<'a>,
    last: Option<(&'a str, T)>,
}

impl<'a, T> Prepared<'a, T> {
    /// Wraps an argument. Nothing is parsed until a row needs it.
    pub fn new(sources: Text<'a>) -> Self {
        Self { sources, last: None }
    }

    /// Returns what `prepare` makes of the value at `row`, or `None` if that is NULL.
    #[inline]
    pub fn get(&mut self, row: usize, prepare: impl FnOnce(&'a str) -> T) -> Option<&mut T> {
        let Ok(prepared) = self.try_get(row, |source| Ok::<_, Infallible>(prepare(source)));
        prepared
    }

    /// Like [`get`](Self::get), for a `prepare` that can fail.
    #[inline]
    pub fn try_get<E>(
        &mut self,
        row: usize,
        prepare: impl FnOnce(&'a str) -> Result<T, E>,
    ) -> Result<Option<&mut T>, E> {
        let Some(source) = self.sources.get(row) else { return Ok(None) };
        if !self.last.as_ref().is_some_and(|(known, _)| std::ptr::eq(*known, source) || *known == source) {
            self.last = Some((source, prepare(source)?));
        }
        Ok(self.last.as_mut().map(|(_, prepared)| prepared))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::StringArray;

    use super::*;

    #[test]
    fn a_value_is_prepared_again_only_when_it_changes() {
        let sources = StringArray::from(vec![Some("a"), None, Some("a"), Some("b")]);
        let (mut prepared, mut calls) = (Prepared::new(Text::Utf8(&sources)), 0);
        let mut number = |_| {
            calls += 1;
            calls
        };
        let found = [0, 1, 2, 3].map(|row| prepared.get(row, &mut number).copied());
        assert_eq!(found, [Some(1), None, Some(1), Some(2)]);
    }
}
