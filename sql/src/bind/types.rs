//! The binder's steps that give expressions Flink's types where DataFusion's differ.

use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef};
use datafusion::{
    common::Result,
    logical_expr::{LogicalPlan, planner::TypePlanner},
};
use sqlparser::ast::{DataType, VisitMut};
use thalweg_graph::{Options, SqlError, table::Column};
use thalweg_plan::functions::{declared::DeclaredTypes, operators::FloatRules, syntax};

use super::{Binder, attempts::may_widen, output_columns};

/// Maps Flink SQL type names to Arrow types. DataFusion consults it before its own defaults.
#[derive(Debug)]
pub struct FlinkTypes;

impl TypePlanner for FlinkTypes {
    fn plan_type_field(&self, sql_type: &DataType) -> Result<Option<FieldRef>> {
        Ok(syntax::sql_type(sql_type).map(|sql_type| Field::new("", sql_type.to_arrow(), true).into()))
    }
}

impl Binder<'_> {
    /// Returns the output columns of a bound query, with their declared lengths and precisions.
    pub fn declared_columns(&self, plan: &LogicalPlan) -> Result<Vec<Column>, SqlError> {
        let columns = output_columns(plan)?.into_iter().zip(self.declared().columns(plan));
        Ok(columns.map(|(column, declared)| Column { data_type: declared.to_string(), ..column }).collect())
    }

    /// Prepares the expressions of a query or a computed column for DataFusion's planner.
    pub(super) fn rewrite_syntax(&self, tree: &mut impl VisitMut) {
        syntax::name_database(tree, self.database);
        let widens_longs = self.widens(may_widen(tree));
        syntax::Rewriter { is_legacy: self.has_legacy_plan(), widens_longs }.rewrite(tree);
        match self.has_legacy_state() {
            true => syntax::keep_legacy_if_null(tree),
            false => syntax::unify_values(tree),
        }
    }

    /// State from before these rules holds decimals, so its job keeps them.
    pub(super) fn float_rules(&self) -> FloatRules<'_> {
        let retypes = !self.has_legacy_state();
        FloatRules {
            retypes,
            retypes_nested: retypes && !self.has_legacy_plan(),
            kept_text: self.kept_text(),
        }
    }

    pub(super) fn declared(&self) -> Arc<DeclaredTypes> {
        DeclaredTypes::of(self.state)
    }

    pub(super) fn options(&self) -> Arc<Options> {
        self.state.config().get_extension().unwrap_or_default()
    }
}
