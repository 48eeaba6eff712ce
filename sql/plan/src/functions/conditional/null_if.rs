//! `NULLIF`. DataFusion's has no common type for times of different precisions.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::{
    common::{Result, plan_err},
    functions::core::nullif,
    logical_expr::{
        ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
        type_coercion::functions::fields_with_udf,
    },
};

use crate::functions::{argument::type_name, date_time::common_time};

/// Returns the function `nullif`.
pub fn function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::new_from_impl(NullIf(Signature::user_defined(Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct NullIf(Signature);

impl ScalarUDFImpl for NullIf {
    fn name(&self) -> &str {
        "nullif"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let common = common_time(given);
        let field = |own: &DataType| Arc::new(Field::new("", common.as_ref().unwrap_or(own).clone(), true));
        let Ok(fields) = fields_with_udf(&given.iter().map(field).collect::<Vec<_>>(), nullif().as_ref())
        else {
            let given: Vec<String> = given.iter().map(type_name).collect();
            return plan_err!(
                "NULLIF was given ({}); it takes two values that can be compared",
                given.join(", ")
            );
        };
        Ok(fields.iter().map(|field| field.data_type().clone()).collect())
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        nullif().return_type(types)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        nullif().inner().invoke_with_args(args)
    }
}
