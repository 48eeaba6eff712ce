//! `LOWER`, `UPPER` and `CHAR_LENGTH` of short ASCII strings, such as codes, names and dates. Their views hold
//! all their bytes, so a kernel needs neither the buffers nor a branch on the length. `CHAR_LENGTH` also has a
//! kernel for other strings.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, Int32Array, MAX_INLINE_VIEW_LEN, StringViewArray},
    datatypes::{DataType, Schema, StringViewType},
};
use datafusion::{
    error::Result,
    functions::{
        string::{lower::LowerFunc, upper::UpperFunc},
        unicode::character_length::CharacterLengthFunc,
    },
    logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature},
    physical_expr::{PhysicalExpr as _, PhysicalExprRef, ScalarFunctionExpr},
};
use thalweg_plan::unchecked;

/// A view has its length in four bytes, and then its text. These are the highest bits of the text's bytes.
const NOT_ASCII: u128 = u128::from_ne_bytes([0x80; 16]) << u32::BITS;

/// Runs a kernel if all strings of a batch are short and ASCII, and DataFusion's function otherwise.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct ShortAscii {
    kernel: Kernel,
    general: ScalarUDF,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kernel {
    Lower,
    Upper,
    Length,
}

impl ShortAscii {
    /// Returns the replacement for `node`, if it calls one of the three functions.
    pub fn of(node: &PhysicalExprRef, input: &Schema) -> Option<PhysicalExprRef> {
        let call = node.downcast_ref::<ScalarFunctionExpr>()?;
        let is = |kernel, is_called: bool| is_called.then_some(kernel);
        let kernel = is(Kernel::Lower, call.fun().inner().is::<LowerFunc>())
            .or(is(Kernel::Upper, call.fun().inner().is::<UpperFunc>()))
            .or(is(Kernel::Length, call.fun().inner().is::<CharacterLengthFunc>()))?;
        let function = Arc::new(Self { kernel, general: call.fun().clone() }.into());
        let (field, config) = (call.return_field(input).ok()?, Arc::new(call.config_options().clone()));
        Some(Arc::new(ScalarFunctionExpr::new(call.name(), function, call.args().to_vec(), field, config)))
    }
}

impl ScalarUDFImpl for ShortAscii {
    fn name(&self) -> &str {
        self.general.name()
    }

    fn signature(&self) -> &Signature {
        self.general.signature()
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        self.general.return_type(arguments)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let [ColumnarValue::Array(texts)] = call.args.as_slice()
            && let Some(texts) = texts.as_string_view_opt()
        {
            return Ok(ColumnarValue::Array(match (self.kernel, are_short_ascii(texts)) {
                (Kernel::Lower, true) => with_other_case(texts, b'A'),
                (Kernel::Upper, true) => with_other_case(texts, b'a'),
                (Kernel::Length, true) => lengths(texts),
                (Kernel::Length, false) => Arc::new(Int32Array::from_unary(texts, characters)),
                _ => return self.general.invoke_with_args(call),
            }));
        }
        self.general.invoke_with_args(call)
    }
}

fn are_short_ascii(texts: &StringViewArray) -> bool {
    texts.views().iter().all(|view| (*view as u32 <= MAX_INLINE_VIEW_LEN) & (view & NOT_ASCII == 0))
}

/// Changes the case of the 26 letters from `first` on.
fn with_other_case(texts: &StringViewArray, first: u8) -> ArrayRef {
    let changed = |byte: u8| byte ^ (u8::from(byte.wrapping_sub(first) < 26) << 5);
    let views = texts.views().iter().map(|view| u128::from_ne_bytes(view.to_ne_bytes().map(changed)));
    // SAFETY: each view is inline. Only letters change, and no byte of its length or its padding is one.
    Arc::new(unsafe {
        unchecked::views::<StringViewType>(views.collect(), Vec::new(), texts.nulls().cloned())
    })
}

fn lengths(texts: &StringViewArray) -> ArrayRef {
    Arc::new(Int32Array::new(texts.views().iter().map(|view| *view as i32).collect(), texts.nulls().cloned()))
}

/// The last block overlaps the others, because a loop over the remaining bytes would take most of the time.
fn characters(text: &str) -> i32 {
    let is_ascii = match text.as_bytes().last_chunk() {
        Some(last) => {
            let blocks = text.as_bytes().as_chunks().0.iter().chain([last]);
            blocks.fold(0, |all, block| all | u128::from_ne_bytes(*block)) & u128::from_ne_bytes([0x80; 16])
                == 0
        }
        None => text.is_ascii(),
    };
    (if is_ascii { text.len() } else { text.chars().count() }) as i32
}

#[cfg(test)]
mod tests {
    use arrow::array::RecordBatch;
    use datafusion::{
        functions::{string, unicode},
        physical_expr::expressions::col,
    };
    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    fn columns() -> impl Strategy<Value = Vec<Option<String>>> {
        let of = |texts: &'static str| vec(option::of(texts), 0..20);
        prop_oneof![of("[\0-\x7f]{0,12}"), of("[aZ@{]{11,13}"), of("[aZéÉß]{0,4}"), of("a{0,40}é?Z{0,20}")]
    }

    proptest! {
        #[test]
        fn results_are_those_of_datafusion(texts in columns()) {
            let texts: ArrayRef = Arc::new(StringViewArray::from(texts));
            let batch = RecordBatch::try_from_iter_with_nullable([("text", texts, true)])?;
            let schema = batch.schema();
            for function in [string::lower(), string::upper(), unicode::character_length()] {
                let call = ScalarFunctionExpr::try_new(function, vec![col("text", &schema)?], &schema, Arc::default());
                let general: PhysicalExprRef = Arc::new(call?);
                let [found, expected] = [ShortAscii::of(&general, &schema).unwrap(), general]
                    .map(|call| call.evaluate(&batch).unwrap().into_array(batch.num_rows()).unwrap());
                found.to_data().validate_full()?;
                prop_assert_eq!(&found, &expected);
            }
        }
    }
}
