//! The logical node that the binder places above an upsert source.

use std::{collections::HashSet, fmt};

use datafusion::{
    common::{Column, DFSchemaRef, Result, internal_err},
    logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore},
};

/// Turns upserts and deletes into a full changelog of inserts and retractions.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd)]
pub struct ChangelogNormalizeNode {
    /// The table, including computed columns. A delete has values only in the key columns.
    pub input: LogicalPlan,
    /// The primary key columns.
    pub keys: Vec<Column>,
    /// Whether to emit every intermediate update. A temporal join needs them as versions.
    pub each: bool,
}

impl UserDefinedLogicalNodeCore for ChangelogNormalizeNode {
    fn name(&self) -> &str {
        "ChangelogNormalize"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        self.input.schema()
    }

    fn expressions(&self) -> Vec<Expr> {
        self.keys.iter().cloned().map(Expr::Column).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<String> = self.keys.iter().map(ToString::to_string).collect();
        write!(f, "ChangelogNormalize: keys=[{}]", keys.join(", "))
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok([input]) = <[LogicalPlan; 1]>::try_from(inputs) else {
            return internal_err!("`ChangelogNormalize` must have exactly one input");
        };
        let keys = exprs.into_iter().map(|expr| match expr {
            Expr::Column(column) => Ok(column),
            other => internal_err!("primary key expression `{other}` is not a column"),
        });
        Ok(Self { input, keys: keys.collect::<Result<_>>()?, each: self.each })
    }

    /// Only filters on the key may be pushed down. A row that fails another filter must still replace the
    /// previous row of its key.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        let is_key = |name: &str| self.keys.iter().any(|key| key.name == name);
        let names = self.input.schema().fields().iter().map(|field| field.name().clone());
        names.filter(|name| !is_key(name)).collect()
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let mut needed = output_columns.to_vec();
        for key in &self.keys {
            needed.push(self.input.schema().maybe_index_of_column(key)?);
        }
        needed.sort_unstable();
        needed.dedup();
        Some(vec![needed])
    }
}
