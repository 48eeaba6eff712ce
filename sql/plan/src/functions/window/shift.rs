//! `LAG` and `LEAD` with an offset or default that differs from row to row. DataFusion's take only constants.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _},
    compute::interleave,
    datatypes::{Field, FieldRef, Int64Type},
};
use datafusion::{
    common::{Result, utils::take_function_args},
    logical_expr::{
        PartitionEvaluator, Signature, Volatility, WindowUDF, WindowUDFImpl,
        function::{PartitionEvaluatorArgs, WindowUDFFieldArgs},
    },
};

/// The name of the `LAG` that [`shift_by_row`] returns.
pub const LAG_BY_ROW: &str = "lag_by_row";
/// The name of the `LEAD` that [`shift_by_row`] returns.
pub const LEAD_BY_ROW: &str = "lead_by_row";

/// Returns `LAG` if `looks_back`, otherwise `LEAD`. It takes a value, a `BIGINT` offset, and a default of the
/// value's type.
pub fn shift_by_row(looks_back: bool) -> Arc<WindowUDF> {
    let signature = Signature::any(3, Volatility::Immutable);
    Arc::new(WindowUDF::new_from_impl(Shift { looks_back, signature }))
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Shift {
    looks_back: bool,
    signature: Signature,
}

impl WindowUDFImpl for Shift {
    fn name(&self) -> &str {
        if self.looks_back { LAG_BY_ROW } else { LEAD_BY_ROW }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(&self, _args: PartitionEvaluatorArgs) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(self.clone()))
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        let [value, _, _] = take_function_args(self.name(), args.input_fields())?;
        Ok(Arc::new(Field::new(args.name(), value.data_type().clone(), true)))
    }
}

impl PartitionEvaluator for Shift {
    fn evaluate_all(&mut self, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let [values, offsets, defaults] = take_function_args(self.name(), arguments.iter().take(3))?;
        let sources = offsets.as_primitive::<Int64Type>().iter().enumerate().map(|(row, offset)| {
            // As in Flink, a NULL offset reads the row itself.
            let offset = offset.unwrap_or_default() as isize;
            let source =
                row.checked_add_signed(if self.looks_back { offset.saturating_neg() } else { offset });
            source.filter(|source| *source < rows).map_or((1, row), |source| (0, source))
        });
        Ok(interleave(&[values.as_ref(), defaults.as_ref()], &sources.collect::<Vec<_>>())?)
    }
}
