//! Builds arrays of strings and bytes without Arrow's validation, which is too slow for the hot paths.
//!
//! Debug builds validate them, so that tests and fuzz targets find a caller that breaks its promise.
#![expect(clippy::disallowed_methods, reason = "all other modules must call this one")]

use arrow::{
    array::{Array, GenericByteViewArray, StringArray},
    buffer::{Buffer, NullBuffer, OffsetBuffer, ScalarBuffer},
    datatypes::ByteViewType,
};

/// Builds an array of views.
///
/// # Safety
/// `GenericByteViewArray::try_new` must accept the arguments. In particular, strings must be UTF-8.
pub unsafe fn views<T: ByteViewType>(
    views: ScalarBuffer<u128>,
    buffers: Vec<Buffer>,
    nulls: Option<NullBuffer>,
) -> GenericByteViewArray<T> {
    // SAFETY: the caller's promise.
    validated(unsafe { GenericByteViewArray::new_unchecked(views, buffers, nulls) })
}

/// Builds an array of strings from their offsets in `bytes`.
///
/// # Safety
/// `OffsetBuffer::new` and `StringArray::try_new` must accept the arguments.
pub unsafe fn strings(offsets: ScalarBuffer<i32>, bytes: Buffer, nulls: Option<NullBuffer>) -> StringArray {
    // SAFETY: the caller's promise.
    validated(unsafe { StringArray::new_unchecked(OffsetBuffer::new_unchecked(offsets), bytes, nulls) })
}

fn validated<A: Array>(array: A) -> A {
    if cfg!(debug_assertions) {
        array.to_data().validate_full().expect("an unchecked array is valid");
    }
    array
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use arrow::datatypes::StringViewType;

    use super::*;

    #[test]
    #[should_panic(expected = "an unchecked array is valid")]
    fn a_debug_build_finds_a_view_that_is_not_utf8() {
        // SAFETY: the validation panics before anything reads the string.
        unsafe { views::<StringViewType>(vec![0xff << 32 | 1].into(), Vec::new(), None) };
    }
}
