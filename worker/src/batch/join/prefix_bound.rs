//! The range of the strings that start with a prefix, by which a join on `LIKE` or `STARTSWITH` is indexed.

use std::{fmt, sync::Arc};

use arrow::{
    array::{AsArray as _, BinaryViewBuilder, RecordBatch},
    compute::cast,
    datatypes::{DataType, Schema},
};
use datafusion::{
    error::Result,
    logical_expr::ColumnarValue,
    physical_expr::{PhysicalExpr, PhysicalExprRef},
};

/// Greater than every byte of UTF-8.
const ABOVE_TEXT: u8 = 0xFF;

/// One end of the range, as bytes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PrefixBound {
    pub text: [PhysicalExprRef; 1],
    /// Whether the text is a pattern of `LIKE`, whose prefix ends at the first wildcard or escape.
    pub is_pattern: bool,
    pub is_upper: bool,
}

impl PhysicalExpr for PrefixBound {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(DataType::BinaryView)
    }

    fn nullable(&self, input: &Schema) -> Result<bool> {
        self.text[0].nullable(input)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let texts = cast(&self.text[0].evaluate(batch)?.into_array(batch.num_rows())?, &DataType::Utf8View)?;
        let (mut bounds, mut bound) = (BinaryViewBuilder::with_capacity(batch.num_rows()), Vec::new());
        let is_literal = |byte: &u8| !(self.is_pattern && matches!(byte, b'%' | b'_' | b'\\'));
        for text in texts.as_string_view() {
            bound.clear();
            bound.extend(text.unwrap_or_default().bytes().take_while(is_literal));
            bound.extend(self.is_upper.then_some(ABOVE_TEXT));
            bounds.append_option(text.and(Some(&bound)));
        }
        Ok(ColumnarValue::Array(Arc::new(bounds.finish())))
    }

    fn children(&self) -> Vec<&PhysicalExprRef> {
        self.text.iter().collect()
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<PhysicalExprRef>) -> Result<PhysicalExprRef> {
        Ok(Arc::new(Self { text: [children.swap_remove(0)], ..*self }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for PrefixBound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "prefix_{}({})", if self.is_upper { "end" } else { "start" }, self.text[0])
    }
}
