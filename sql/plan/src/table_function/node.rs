//! The logical node for a library's table function.

use std::{cmp::Ordering, collections::HashSet, fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::{DataType, Field},
    common::{Column, DFSchema, DFSchemaRef, ExprSchema as _, Result, internal_err},
    logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore},
};

use super::spec::{Execution, TableFunctionCall, TableFunctionSpec};

/// The rows of a table function: the added columns, after those of the input if it runs per row.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TableFunctionNode {
    pub spec: Arc<TableFunctionSpec>,
    pub input: LogicalPlan,
    /// The columns that the function gets, in order.
    pub arguments: Vec<Column>,
    pub added: Vec<AddedColumn>,
    pub schema: DFSchemaRef,
}

/// A column that a table function computes. It is nullable.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AddedColumn {
    pub name: String,
    pub data_type: ColumnType,
}

/// The type of an added column. The worker casts what the function returns to this type.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ColumnType {
    Fixed(DataType),
    /// The type of the argument with this index, which the analyzer may still widen.
    OfArgument(usize),
}

impl AddedColumn {
    /// Creates a column of a fixed type.
    pub fn fixed(name: impl Into<String>, data_type: DataType) -> Self {
        Self { name: name.into(), data_type: ColumnType::Fixed(data_type) }
    }
}

impl TableFunctionNode {
    /// Returns the plan that calls a function.
    pub fn plan(
        spec: TableFunctionSpec,
        input: LogicalPlan,
        arguments: Vec<Column>,
        added: Vec<AddedColumn>,
    ) -> Result<LogicalPlan> {
        let node = Self::try_new(Arc::new(spec), input, arguments, added)?;
        Ok(LogicalPlan::Extension(Extension { node: Arc::new(node) }))
    }

    /// Returns the call over the columns of the input.
    pub fn call(&self) -> Result<TableFunctionCall> {
        let arguments = self.arguments.iter().map(|column| self.input.schema().index_of_column(column));
        Ok(TableFunctionCall {
            spec: self.spec.as_ref().clone(),
            arguments: arguments.collect::<Result<_>>()?,
        })
    }

    /// Returns how many columns of the input are in the output.
    pub fn kept_columns(&self) -> usize {
        self.schema.fields().len() - self.added.len()
    }

    fn try_new(
        spec: Arc<TableFunctionSpec>,
        input: LogicalPlan,
        arguments: Vec<Column>,
        added: Vec<AddedColumn>,
    ) -> Result<Self> {
        let kept = input.schema().iter().filter(|_| spec.execution == Execution::PerRow);
        let mut fields: Vec<_> =
            kept.map(|(qualifier, field)| (qualifier.cloned(), Arc::clone(field))).collect();
        for AddedColumn { name, data_type } in &added {
            let data_type = match data_type {
                ColumnType::Fixed(data_type) => data_type,
                ColumnType::OfArgument(at) => input.schema().field_from_column(&arguments[*at])?.data_type(),
            };
            fields.push((None, Arc::new(Field::new(name, data_type.clone(), true))));
        }
        let schema = Arc::new(DFSchema::new_with_metadata(fields, Default::default())?);
        Ok(Self { spec, input, arguments, added, schema })
    }
}

impl PartialOrd for TableFunctionNode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (&self.spec, &self.input, &self.arguments).partial_cmp(&(&other.spec, &other.input, &other.arguments))
    }
}

impl UserDefinedLogicalNodeCore for TableFunctionNode {
    fn name(&self) -> &str {
        if self.spec.execution == Execution::PerRow { "RowFunction" } else { "TableFunction" }
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        self.arguments.iter().cloned().map(Expr::Column).collect()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.added.iter().map(|column| column.name.clone()).collect()
    }

    fn supports_limit_pushdown(&self) -> bool {
        self.spec.execution == Execution::PerRow
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TableFunction: {}", self.spec)
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let arguments: Option<_> = exprs.iter().map(|expr| expr.try_as_col().cloned()).collect();
        let (Some(arguments), Ok([input])) = (arguments, <[LogicalPlan; 1]>::try_from(inputs)) else {
            return internal_err!("`{}` must have one input, and columns as its arguments", self.spec.name);
        };
        Self::try_new(Arc::clone(&self.spec), input, arguments, self.added.clone())
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let mut needed = self.call().ok()?.arguments;
        needed.extend(output_columns.iter().filter(|at| **at < self.kept_columns()));
        needed.sort_unstable();
        needed.dedup();
        Some(vec![needed])
    }
}
