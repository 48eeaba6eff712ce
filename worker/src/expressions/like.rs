//! `LIKE` with a pattern such as `'%special%requests%'`, for which Arrow runs a regular expression.

use std::{fmt, sync::Arc};

use arrow::{
    array::{Array as _, AsArray as _, BooleanArray, RecordBatch},
    buffer::BooleanBuffer,
    datatypes::{DataType, Schema},
};
use datafusion::{
    error::Result,
    logical_expr::ColumnarValue,
    physical_expr::{
        PhysicalExpr, PhysicalExprRef,
        expressions::{LikeExpr, Literal},
    },
};
use memchr::memmem::Finder;

/// Tests whether a string has the pieces between a pattern's `%` signs, in their order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PiecesInOrder {
    text: [PhysicalExprRef; 1],
    prefix: String,
    inner: Vec<String>,
    suffix: String,
    is_negated: bool,
}

impl PiecesInOrder {
    /// Returns the replacement for `node`, if it is a `LIKE` with several pieces and no other wildcard.
    pub fn of(node: &PhysicalExprRef, input: &Schema) -> Option<PhysicalExprRef> {
        let like = node.downcast_ref::<LikeExpr>().filter(|like| !like.case_insensitive())?;
        let pattern = like.pattern().downcast_ref::<Literal>()?.value().try_as_str()??;
        let pieces: Vec<String> = pattern.split('%').map(str::to_owned).collect();
        let [prefix, inner @ .., suffix] = pieces.as_slice() else { return None };
        let applies = !pattern.contains(['_', '\\'])
            && pieces.iter().filter(|piece| !piece.is_empty()).count() > 1
            && like.expr().data_type(input).ok()? == DataType::Utf8View;
        let (text, prefix, suffix) = ([Arc::clone(like.expr())], prefix.clone(), suffix.clone());
        applies.then(|| {
            Arc::new(Self { text, prefix, inner: inner.to_vec(), suffix, is_negated: like.negated() }) as _
        })
    }

    fn matches(&self, text: &str, finders: &[Finder<'_>]) -> Option<()> {
        let mut rest = text;
        // Even an empty comparison costs a call.
        if !(self.prefix.is_empty() && self.suffix.is_empty()) {
            rest = text.strip_prefix(&self.prefix)?.strip_suffix(&self.suffix)?;
        }
        let after = |rest: &'_ [u8], finder: &Finder<'_>| Some(finder.find(rest)? + finder.needle().len());
        finders.iter().try_fold(rest.as_bytes(), |rest, finder| Some(&rest[after(rest, finder)?..])).map(drop)
    }
}

impl PhysicalExpr for PiecesInOrder {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, input: &Schema) -> Result<bool> {
        self.text[0].nullable(input)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let texts = self.text[0].evaluate(batch)?.into_array(batch.num_rows())?;
        let (texts, finders) =
            (texts.as_string_view(), self.inner.iter().map(Finder::new).collect::<Vec<_>>());
        let outcome = |row| self.matches(texts.value(row), &finders).is_some() != self.is_negated;
        let outcomes = BooleanBuffer::collect_bool(texts.len(), outcome);
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(outcomes, texts.nulls().cloned()))))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.text.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { text: [children.swap_remove(0)], ..Arc::unwrap_or_clone(self) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for PiecesInOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { text: [text], prefix, inner, suffix, is_negated } = self;
        write!(
            f,
            "{text} {}LIKE {prefix}%{}%{suffix}",
            if *is_negated { "NOT " } else { "" },
            inner.join("%")
        )
    }
}
