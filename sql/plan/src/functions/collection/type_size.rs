//! Limits the types that the constructors of rows and maps build.
//!
//! Each `ROW(a, a)` over the previous one doubles the type, so twenty short subqueries would plan for hours.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::{
    common::{Result, plan_err},
    logical_expr::{
        ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
        simplify::{ExprSimplifyResult, SimplifyContext},
    },
};

const FIELDS_MAX: usize = 10_000;

/// Fails if the type has too many fields, at all depths together.
pub(super) fn check(data_type: &DataType) -> Result<()> {
    fn count(data_type: &DataType) -> usize {
        match data_type {
            DataType::List(child) | DataType::Map(child, _) => count(child.data_type()),
            DataType::Struct(fields) => fields.iter().map(|field| 1 + count(field.data_type())).sum(),
            _ => 0,
        }
    }
    match count(data_type) > FIELDS_MAX {
        true => {
            plan_err!("a constructed row or map has more than {FIELDS_MAX} fields at all depths: flatten it")
        }
        false => Ok(()),
    }
}

/// Makes DataFusion's row constructor check its type while a query is bound. Returns any other function
/// unchanged.
pub fn with_limited_type(function: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    match function.name() {
        "named_struct" => Arc::new(ScalarUDF::new_from_impl(Limited(function))),
        _ => function,
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Limited(Arc<ScalarUDF>);

impl ScalarUDFImpl for Limited {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        self.0.return_type(arguments)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let field = self.0.return_field_from_args(args)?;
        check(field.data_type()).map(|()| field)
    }

    /// The optimizer has rules for the original.
    fn simplify(&self, args: Vec<Expr>, _: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(ExprSimplifyResult::Simplified(self.0.call(args)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.0.invoke_with_args(args)
    }
}
