//! The logical node for `MATCH_RECOGNIZE`.

use std::{cmp::Ordering, fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, Field, Schema},
    common::{DFSchemaRef, Result, internal_err, plan_datafusion_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};
use thalweg_cep::recognize::Reference;

use super::spec::{Clause, OPERAND};
use crate::sql_type::SqlType;

/// The matches in the input.
///
/// The node hides its expressions from the optimizer, which would evaluate them in a projection of all rows.
/// The operator must report an error only for a row whose value a match reads.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MatchRecognizeNode {
    pub clause: Arc<Clause>,
    pub input: LogicalPlan,
    /// The matcher's input columns, over the input.
    pub columns: Vec<Expr>,
    /// The condition of each variable, over `operands`.
    pub conditions: Vec<Option<Expr>>,
    pub operands: DFSchemaRef,
    pub schema: DFSchemaRef,
    /// The declared type of each output column.
    pub types: Vec<SqlType>,
}

/// Returns the columns over which the conditions are written.
pub fn operand_schema(operands: &[Reference], columns: &[DataType]) -> Result<Schema> {
    let field = |(index, operand): (usize, &Reference)| {
        let data_type =
            operand.data_type(columns, &DataType::Null).map_err(|error| plan_datafusion_err!("{error}"))?;
        Ok(Field::new(format!("{OPERAND}{index}"), data_type, true))
    };
    Ok(Schema::new(operands.iter().enumerate().map(field).collect::<Result<Vec<_>>>()?))
}

impl PartialOrd for MatchRecognizeNode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        let key = |node: &Self| (Arc::clone(&node.clause), node.input.clone(), node.columns.clone());
        key(self).partial_cmp(&key(other))
    }
}

impl UserDefinedLogicalNodeCore for MatchRecognizeNode {
    fn name(&self) -> &str {
        "MatchRecognize"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MatchRecognize: {}", self.clause)
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok([input]) = <[LogicalPlan; 1]>::try_from(inputs) else {
            return internal_err!("`MATCH_RECOGNIZE` must have one input");
        };
        Ok(Self { input, ..self.clone() })
    }

    fn necessary_children_exprs(&self, _: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![(0..self.input.schema().fields().len()).collect()])
    }
}
