//! `COALESCE` and `IFNULL`. DataFusion's `COALESCE` has no common type for times of different precisions. Its
//! `IFNULL` turns a decimal into a DOUBLE, and a date into a string.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::{
    common::{Result, plan_err},
    logical_expr::{
        ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
        simplify::{ExprSimplifyResult, SimplifyContext},
    },
};

use crate::functions::date_time::common_time;

/// Returns the function `coalesce` or `ifnull`.
pub fn function(name: &'static str) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::new_from_impl(Coalesce { name, coalesce: datafusion::functions::core::coalesce() }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Coalesce {
    name: &'static str,
    coalesce: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Coalesce {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        self.coalesce.signature()
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        match given {
            _ if let Some(time) = common_time(given) => Ok(vec![time; given.len()]),
            _ if self.name == "coalesce" => self.coalesce.coerce_types(given),
            // The values of `IFNULL` become strings if one is a string or they have no common type.
            [value, other] if value.is_string() != other.is_string() => Ok(vec![DataType::Utf8View; 2]),
            [_, _] => self.coalesce.coerce_types(given).or_else(|_| Ok(vec![DataType::Utf8View; 2])),
            _ => plan_err!("it is called as IFNULL(value, replacement)"),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.coalesce.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        self.coalesce.return_field_from_args(args)
    }

    fn short_circuits(&self) -> bool {
        true
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        self.coalesce.simplify(args, info)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.coalesce.invoke_with_args(args)
    }
}
