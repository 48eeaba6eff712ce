//! The columns that a `FROM` clause offers, and how `USING` and `NATURAL` merge those of two sides.

use arrow::datatypes::FieldRef;
use datafusion::common::{DFSchema, JoinType, TableReference};
use sqlparser::ast::{
    BinaryOperator, Expr, Ident, JoinConstraint, JoinOperator, SelectItem, SelectItemQualifiedWildcardKind,
    Value,
};
use thalweg_graph::sql_error::SqlErrorCode;

use crate::{error::PlanError, parser::dialect::call};

/// The columns of a table or join.
pub struct Namespace {
    /// The columns of all tables, as qualified names see them.
    pub schema: DFSchema,
    /// The columns as `*` and unqualified names see them.
    pub columns: Vec<NamedColumn>,
}

/// A column and the expression that reads it.
#[derive(Clone)]
pub struct NamedColumn {
    pub field: FieldRef,
    pub value: Expr,
    /// Whether this is a key of `USING` or `NATURAL`, which stands for a column of each side.
    pub is_merged: bool,
}

impl Namespace {
    /// Creates the namespace of a single table.
    pub fn of(schema: DFSchema) -> Self {
        Self { columns: schema.iter().map(NamedColumn::of).collect(), schema }
    }

    /// Adds the columns of a table that is joined without merging any.
    pub fn append(&mut self, right: Self) {
        self.schema.merge(&right.schema);
        self.columns.extend(right.columns);
    }

    /// Adds the columns of a table that is joined by `USING` or `NATURAL`, and returns the join condition.
    /// The merged keys come first.
    pub fn merge(&mut self, mut right: Self, kind: JoinType, by: &JoinConstraint) -> Result<Expr, PlanError> {
        let left_names = self.names();
        let keys: Vec<String> = match by {
            JoinConstraint::Using(keys) => {
                let name = |key: &sqlparser::ast::ObjectName| match &key.0[..] {
                    [part] => part.as_ident().map(|ident| ident.value.clone()),
                    _ => None,
                };
                keys.iter().map(|key| name(key).unwrap_or_else(|| key.to_string())).collect()
            }
            _ => right.names().into_iter().filter(|name| left_names.contains(name)).collect(),
        };
        let (mut merged, mut conditions) = (Vec::new(), Vec::new());
        for key in &keys {
            let (left, right) = (self.take(key, "left")?, right.take(key, "right")?);
            conditions.push(binary(left.value.clone(), BinaryOperator::Eq, right.value.clone()));
            merged.push(left.merged_with(right, kind));
        }
        if *by == JoinConstraint::Natural {
            merged.sort_by_key(|key| left_names.iter().position(|name| name == key.field.name()));
        }
        self.columns.splice(..0, merged);
        self.append(right);
        let condition = conditions.into_iter().reduce(|all, next| binary(all, BinaryOperator::And, next));
        Ok(condition.unwrap_or_else(|| Expr::value(Value::Boolean(true))))
    }

    /// Replaces `*` or `t.*` with its columns. If it has none, it is left for DataFusion to report.
    pub fn expand(&self, item: SelectItem) -> Vec<SelectItem> {
        let columns = match &item {
            SelectItem::Wildcard(options) if options.to_string().is_empty() => self.columns.clone(),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), options)
                if options.to_string().is_empty() =>
            {
                let path: Vec<_> =
                    name.0.iter().filter_map(|part| Some(part.as_ident()?.value.clone())).collect();
                let is_named = |table: &TableReference| table.to_vec().ends_with(&path);
                self.schema
                    .iter()
                    .filter(|(table, _)| table.is_some_and(is_named))
                    .map(NamedColumn::of)
                    .collect()
            }
            _ => Vec::new(),
        };
        if columns.is_empty() {
            vec![item]
        } else {
            columns.into_iter().map(NamedColumn::into_item).collect()
        }
    }

    /// Returns the unqualified names in order.
    pub fn names(&self) -> Vec<String> {
        self.columns.iter().map(|column| column.field.name().clone()).collect()
    }

    fn take(&mut self, key: &str, side: &str) -> Result<NamedColumn, PlanError> {
        let mut found = self.columns.extract_if(.., |column| column.field.name() == key);
        let (code, problem) = match (found.next(), found.next()) {
            (Some(column), None) => return Ok(column),
            (None, _) => (SqlErrorCode::UnknownColumn, "does not exist"),
            _ => (SqlErrorCode::Invalid, "is in more than one table"),
        };
        let message =
            format!("column `{key}` {problem} on the {side} side of the join: name the keys with `ON`");
        Err(PlanError::new(code, message).about(key))
    }
}

impl NamedColumn {
    fn of((table, field): (Option<&TableReference>, &FieldRef)) -> Self {
        let name = quoted(field.name());
        let value = match table {
            Some(table) => {
                Expr::CompoundIdentifier(table.to_vec().iter().map(quoted).chain([name]).collect())
            }
            None => Expr::Identifier(name),
        };
        Self { field: field.clone(), value, is_merged: false }
    }

    /// The merged key is `COALESCE(left, right)`. Where one side always has that value, its plain column is
    /// used, which remains a time attribute and lets filters reach its table.
    fn merged_with(self, right: Self, kind: JoinType) -> Self {
        let (one, other) = (self.field.data_type(), right.field.data_type());
        let changes_scale = one != other
            && one.is_numeric()
            && other.is_numeric()
            && !(one.is_integer() && other.is_integer());
        let key = match kind {
            JoinType::Inner | JoinType::Left if !changes_scale => self,
            JoinType::Right if !changes_scale => right,
            _ => Self { value: call("coalesce", vec![self.value, right.value]), ..self },
        };
        Self { is_merged: true, ..key }
    }

    /// Returns the select item that outputs this column under its name.
    pub fn into_item(self) -> SelectItem {
        SelectItem::ExprWithAlias { expr: self.value, alias: quoted(self.field.name()) }
    }
}

/// Returns the join's type and constraint if that is `USING` or `NATURAL`.
pub fn implicit_constraint(operator: &mut JoinOperator) -> Option<(JoinType, &mut JoinConstraint)> {
    let (kind, constraint) = match operator {
        JoinOperator::Join(constraint) | JoinOperator::Inner(constraint) => (JoinType::Inner, constraint),
        JoinOperator::Left(constraint) | JoinOperator::LeftOuter(constraint) => (JoinType::Left, constraint),
        JoinOperator::Right(constraint) | JoinOperator::RightOuter(constraint) => {
            (JoinType::Right, constraint)
        }
        JoinOperator::FullOuter(constraint) => (JoinType::Full, constraint),
        _ => return None,
    };
    matches!(constraint, JoinConstraint::Using(_) | JoinConstraint::Natural).then_some((kind, constraint))
}

fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}

fn quoted(name: impl Into<String>) -> Ident {
    Ident::with_quote('`', name)
}
