//! The logical node for `MATCH_RECOGNIZE` while its query is analyzed.

use std::{cmp::Ordering, fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, Field, Schema},
    common::{DFSchema, DFSchemaRef, Result, internal_err, plan_datafusion_err, plan_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};
use thalweg_cep::recognize::{Aggregate, Reference};

use super::{
    node::operand_schema,
    spec::{Clause, PARTITION, time_type},
};

/// The matches, whose expressions are still in the projections below and above. The operands of the conditions
/// are further output columns.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AnalyzedMatch {
    pub clause: Arc<Clause>,
    /// The keys, the order, and then the matcher's columns.
    pub input: LogicalPlan,
    /// The name of each of the definition's outputs.
    names: Vec<String>,
    pub schema: DFSchemaRef,
}

impl AnalyzedMatch {
    /// Creates the node. `names` are those of the definition's outputs.
    pub fn try_new(clause: Arc<Clause>, input: LogicalPlan, names: Vec<String>) -> Result<Self> {
        let types = Vec::from_iter(input.schema().fields().iter().map(|field| field.data_type().clone()));
        let (keys, order, columns) =
            (&types[..clause.keys], &types[clause.keys], &types[clause.keys + clause.order.len()..]);
        let time = time_type(order).filter(|_| clause.order[0].0);
        if time.is_none()
            && (clause.within_ms.is_some() || clause.definition.outputs.contains(&Reference::MatchTime))
        {
            return plan_err!(
                "`WITHIN` and `MATCH_ROWTIME` need an ascending timestamp or date first in `ORDER BY`"
            );
        }
        let keys = keys
            .iter()
            .enumerate()
            .map(|(index, key)| Field::new(format!("{PARTITION}{index}"), key.clone(), true));
        let mut fields = Vec::from_iter(keys.map(Arc::new));
        for (name, output) in names.iter().zip(&clause.definition.outputs) {
            let data_type = output.data_type(columns, time.as_ref().unwrap_or(&DataType::Null));
            fields.push(Arc::new(Field::new(
                name,
                data_type.map_err(|error| plan_datafusion_err!("{error}"))?,
                true,
            )));
        }
        fields.extend(operand_schema(&clause.definition.operands, columns)?.fields().iter().cloned());
        Ok(Self { clause, input, names, schema: Arc::new(DFSchema::try_from(Schema::new(fields))?) })
    }

    /// Returns the input column from which the output column `index` has its values, if there is one.
    pub fn source_of(&self, index: usize) -> Option<usize> {
        let Clause { definition, keys, order, .. } = self.clause.as_ref();
        let Some(reference) = index.checked_sub(*keys) else { return Some(index) };
        match definition.outputs.iter().chain(&definition.operands).nth(reference)? {
            Reference::Current { column, .. }
            | Reference::Column { column, .. }
            | Reference::Aggregate { function: Aggregate::Min | Aggregate::Max, column, .. }
            | Reference::AggregateByVariable { function: Aggregate::Min | Aggregate::Max, column, .. } => {
                Some(keys + order.len() + column)
            }
            _ => None,
        }
    }
}

impl PartialOrd for AnalyzedMatch {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (&self.clause, &self.input).partial_cmp(&(&other.clause, &other.input))
    }
}

impl UserDefinedLogicalNodeCore for AnalyzedMatch {
    fn name(&self) -> &str {
        "AnalyzedMatch"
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
        write!(f, "MatchRecognize: {}", self.clause.text)
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Some(input) = inputs.pop() else { return internal_err!("`MATCH_RECOGNIZE` must have an input") };
        Self::try_new(Arc::clone(&self.clause), input, self.names.clone())
    }
}
