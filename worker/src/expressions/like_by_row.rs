//! `LIKE` with a pattern from a column. Arrow compiles a regular expression whenever the pattern changes, which
//! in a join can be for each pair of rows.

use std::{fmt, sync::Arc};

use arrow::{
    array::{AsArray as _, BooleanArray, RecordBatch},
    compute::cast,
    datatypes::{DataType, Schema},
};
use datafusion::{
    error::Result,
    logical_expr::ColumnarValue,
    physical_expr::{PhysicalExpr, PhysicalExprRef, expressions::LikeExpr, utils::collect_columns},
};
use memchr::memchr;

/// Matches each row's text with that row's pattern.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LikeByRow {
    /// The text and the pattern.
    operands: Vec<PhysicalExprRef>,
    is_negated: bool,
}

impl LikeByRow {
    /// Returns the replacement for `node`, if it is a `LIKE` whose pattern is not constant.
    pub fn of(node: &PhysicalExprRef, input: &Schema) -> Option<PhysicalExprRef> {
        let like = node.downcast_ref::<LikeExpr>().filter(|like| !like.case_insensitive())?;
        let applies =
            like.expr().data_type(input).ok()?.is_string() && !collect_columns(like.pattern()).is_empty();
        let operands = vec![Arc::clone(like.expr()), Arc::clone(like.pattern())];
        applies.then(|| Arc::new(Self { operands, is_negated: like.negated() }) as _)
    }
}

/// Each piece between two `%` takes its first occurrence, so only the piece after the last `%` is ever retried.
fn is_match<'a>(mut text: &'a [u8], mut pattern: &'a [u8]) -> bool {
    let mut follows_percent = false;
    loop {
        if follows_percent {
            match pattern.first() {
                None => return true,
                Some(b'%' | b'_' | b'\\') => {}
                Some(first) => text = &text[memchr(*first, text).unwrap_or(text.len())..],
            }
        }
        match strip_piece(text, pattern) {
            Some(([], [])) => return true,
            Some((rest, [_percent, pieces @ ..])) => (text, pattern, follows_percent) = (rest, pieces, true),
            _ => match strip_character(text).filter(|_| follows_percent) {
                Some(rest) => text = rest,
                None => return false,
            },
        }
    }
}

/// Matches the pattern up to its next `%` with the start of the text, and returns the rest of both.
fn strip_piece<'a>(mut text: &'a [u8], mut pattern: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    loop {
        (text, pattern) = match pattern {
            [] | [b'%', ..] => return Some((text, pattern)),
            [b'_', rest @ ..] => (strip_character(text)?, rest),
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (text.strip_prefix(&[*byte])?, rest),
        };
    }
}

fn strip_character(text: &[u8]) -> Option<&[u8]> {
    text.get(text.first()?.leading_ones().max(1) as usize..)
}

impl PhysicalExpr for LikeByRow {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, input: &Schema) -> Result<bool> {
        Ok(self.operands[0].nullable(input)? || self.operands[1].nullable(input)?)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let strings = |operand: &PhysicalExprRef| -> Result<_> {
            Ok(cast(&operand.evaluate(batch)?.into_array(batch.num_rows())?, &DataType::Utf8View)?)
        };
        let (texts, patterns) = (strings(&self.operands[0])?, strings(&self.operands[1])?);
        let outcome =
            |text: &str, pattern: &str| is_match(text.as_bytes(), pattern.as_bytes()) != self.is_negated;
        let outcomes = BooleanArray::from_binary(texts.as_string_view(), patterns.as_string_view(), outcome);
        Ok(ColumnarValue::Array(Arc::new(outcomes)))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.operands.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, operands: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { operands, ..*self }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for LikeByRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let not = if self.is_negated { "NOT " } else { "" };
        write!(f, "{} {not}LIKE {}", self.operands[0], self.operands[1])
    }
}

#[cfg(test)]
mod tests {
    use arrow::{array::StringArray, compute::like};
    use proptest::{collection::vec, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn a_pattern_matches_the_texts_that_it_does_in_arrow(
            pattern in r"([aé%_]|[a%\\]){0,6}",
            texts in vec(r"([aé]|[aéè%_\\\n]){0,6}", 200),
        ) {
            let right = like(&StringArray::from(texts.clone()), &StringArray::new_scalar(&pattern)).unwrap();
            for (text, right) in texts.iter().zip(right.values()) {
                prop_assert_eq!(is_match(text.as_bytes(), pattern.as_bytes()), right, "{:?}", text);
            }
        }
    }
}
