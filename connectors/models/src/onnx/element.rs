//! Converts between the elements of tensors and flat Arrow arrays.

use std::{fmt::Display, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray, PrimitiveArray, StringArray},
    compute::{CastOptions, cast_with_options},
    datatypes::{ArrowPrimitiveType, DataType, Float32Type, Float64Type, Int32Type, Int64Type},
};
use ort::value::{DynValue, PrimitiveTensorElementType, Tensor, TensorElementType};
use thalweg_connector_core::error::{Error, Result};
use thalweg_plan::model::is_same_kind;

/// Returns the Arrow type of the elements of the input or output `name`.
pub fn arrow_type(name: &str, element: TensorElementType) -> Result<DataType> {
    Ok(match element {
        TensorElementType::Float32 => DataType::Float32,
        TensorElementType::Float64 => DataType::Float64,
        TensorElementType::Int32 => DataType::Int32,
        TensorElementType::Int64 => DataType::Int64,
        TensorElementType::Bool => DataType::Boolean,
        TensorElementType::String => DataType::Utf8,
        other => {
            return Err(Error::Unsupported(format!(
                "the file's `{name}` has elements of type {other}; export it with floats or integers of 32 \
                 or 64 bits, booleans or strings"
            )));
        }
    })
}

/// Returns whether values can be converted without losing a fraction.
pub fn is_convertible(from: &DataType, to: &DataType) -> bool {
    let is_whole = |data_type: &DataType| data_type.is_integer() || *data_type == DataType::Boolean;
    is_same_kind(from, to) && (is_whole(from) || !is_whole(to))
}

/// Casts an array, and fails for a value that does not fit.
pub fn cast(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() }).map_err(invalid)
}

/// Creates a tensor from values that have a type from [`arrow_type`].
pub fn to_tensor(shape: Vec<i64>, values: &ArrayRef) -> Result<DynValue> {
    fn numbers<T: ArrowPrimitiveType>(shape: Vec<i64>, values: &ArrayRef) -> ort::Result<DynValue>
    where
        T::Native: PrimitiveTensorElementType,
    {
        Tensor::from_array((shape, values.as_primitive::<T>().values().to_vec())).map(Tensor::into_dyn)
    }
    let tensor = match values.data_type() {
        DataType::Float32 => numbers::<Float32Type>(shape, values),
        DataType::Float64 => numbers::<Float64Type>(shape, values),
        DataType::Int32 => numbers::<Int32Type>(shape, values),
        DataType::Int64 => numbers::<Int64Type>(shape, values),
        DataType::Boolean => {
            Tensor::from_array((shape, Vec::from_iter(values.as_boolean().values()))).map(Tensor::into_dyn)
        }
        _ => {
            let texts: Vec<String> = values.as_string::<i32>().iter().flatten().map(str::to_owned).collect();
            Tensor::from_string_array((shape, &texts[..])).map(Tensor::into_dyn)
        }
    };
    tensor.map_err(invalid)
}

/// Returns the elements of a tensor, which have a type from [`arrow_type`].
pub fn from_tensor(tensor: &DynValue, element: &DataType) -> Result<ArrayRef> {
    fn numbers<T: ArrowPrimitiveType>(tensor: &DynValue) -> ort::Result<ArrayRef>
    where
        T::Native: PrimitiveTensorElementType,
    {
        let (_, values) = tensor.try_extract_tensor::<T::Native>()?;
        Ok(Arc::new(PrimitiveArray::<T>::from_iter_values(values.iter().copied())))
    }
    let values = match element {
        DataType::Float32 => numbers::<Float32Type>(tensor),
        DataType::Float64 => numbers::<Float64Type>(tensor),
        DataType::Int32 => numbers::<Int32Type>(tensor),
        DataType::Int64 => numbers::<Int64Type>(tensor),
        DataType::Boolean => tensor
            .try_extract_tensor::<bool>()
            .map(|(_, flags)| Arc::new(BooleanArray::from(flags.to_vec())) as _),
        _ => tensor.try_extract_strings().map(|(_, texts)| Arc::new(StringArray::from(texts)) as _),
    };
    values.map_err(invalid)
}

/// Converts an error of ONNX Runtime or of Arrow. The same input would cause it again.
pub fn invalid(error: impl Display) -> Error {
    Error::Invalid(error.to_string().split_whitespace().collect::<Vec<_>>().join(" "))
}
