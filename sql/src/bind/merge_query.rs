//! Builds the query that finds the rows of a `MERGE`, with the clause that applies to each and its values.

use std::{collections::BTreeMap, ops::ControlFlow};

use datafusion::{
    execution::FunctionRegistry as _,
    logical_expr::{LogicalPlan, LogicalPlanBuilder, lit, when},
};
use sqlparser::ast::{
    self, BinaryOperator, CaseWhen, Expr, Ident, SelectItem, SetExpr, Value, VisitorMut,
    helpers::attached_token::AttachedToken,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    row_changes::{FILE_COLUMN, POSITION_COLUMN},
    walk,
};

use super::{Binder, column, columns_of, mutate::assignable};
use crate::{
    catalog::Table,
    error::PlanError,
    parser::{
        command::{Merge, Query},
        merge::{Assignments, IN_SOURCE, MergeAction, MergeCase, MergeClause},
    },
    sharing::repeatable::is_repeatable,
};

/// The index of the first clause that applies to a row, or NULL if none does.
pub(super) const CLAUSE_COLUMN: &str = "$clause";

/// A value whose name ends with this and the index of a clause is computed only for that clause's rows.
const ONLY_FOR: &str = "$for";

/// Returns the name under which the query selects a column of the target.
pub(super) fn old_value(column: &str) -> String {
    format!("$old.{column}")
}

/// Selects each row's clause, file and position, its old values, and the values that the clauses assign.
pub(super) struct MergeQuery {
    pub query: Query,
    /// For each clause and column that it assigns, the index of the value among the query's columns.
    pub values: BTreeMap<(usize, String), usize>,
}

impl MergeQuery {
    /// Replaces the select list of `query`. `merge` is `None` for `DELETE` and `UPDATE`.
    pub(super) fn new(
        table: &Table,
        query: &Query,
        clauses: &[MergeClause],
        merge: Option<&Merge>,
    ) -> Result<Self, PlanError> {
        let mut query = Query { ast: query.ast.clone(), hints: query.hints.clone() };
        let SetExpr::Select(select) = &mut *query.ast.body else {
            return Err(PlanError::new(SqlErrorCode::Internal, "the query of a mutation is no SELECT"));
        };
        let written = std::mem::take(&mut select.projection);
        let scope = ClauseScope { table, merge, written: &written };
        let clause = scope.first_clause(clauses)?;
        let mut items = vec![(CLAUSE_COLUMN.to_owned(), clause)];
        items.extend([FILE_COLUMN, POSITION_COLUMN].map(|name| (name.to_owned(), scope.of_target(name))));
        let columns = table.physical_columns();
        items.extend(columns.iter().map(|column| (old_value(&column.name), scope.of_target(&column.name))));
        let mut values = BTreeMap::new();
        for (index, MergeClause { case, action, .. }) in clauses.iter().enumerate() {
            let (MergeAction::Update(assignments) | MergeAction::Insert(assignments)) = action else {
                continue;
            };
            for (column, value) in scope.assigned(assignments, *case)? {
                let mut name = format!("$value{}", items.len());
                // A division or a cast must not fail on the rows of another clause.
                if merge.is_some()
                    && !matches!(value, Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Value(_))
                {
                    name = format!("{name}{ONLY_FOR}{index}");
                }
                values.insert((index, column), items.len());
                items.push((name, value));
            }
        }
        let item = |(name, expr): (String, Expr)| SelectItem::ExprWithAlias { expr, alias: quoted(&name) };
        select.projection = items.into_iter().map(item).collect();
        Ok(Self { query, values })
    }
}

impl Binder<'_> {
    /// If `plan` is that of a [`MergeQuery`], computes each row's clause below the values that depend on it.
    pub(super) fn choose_clause_once(&self, plan: LogicalPlan) -> Result<LogicalPlan, PlanError> {
        let LogicalPlan::Projection(select) = &plan else { return Ok(plan) };
        let fields = select.schema.fields();
        if self.name_scope.target.is_none()
            || fields.first().is_none_or(|field| field.name() != CLAUSE_COLUMN)
        {
            return Ok(plan);
        }
        let mut clause = select.expr[0].clone().unalias();
        // `DELETE` and `UPDATE` have one clause.
        if !clause.any_column_refs() {
            return Ok(plan);
        }
        if !is_repeatable(&plan, self.mode) {
            // This adds 0. The optimizer would copy a clause that is not volatile into the filter above it.
            clause = clause + self.state.udf("rand_integer")?.call(vec![lit(1_i32)]);
        }
        let mut values = vec![column(CLAUSE_COLUMN)];
        for (value, field) in select.expr.iter().zip(fields.iter()).skip(1) {
            let suffix = field.name().strip_prefix("$value").and_then(|name| name.split_once(ONLY_FOR));
            values.push(match suffix.and_then(|(_, index)| index.parse::<i32>().ok()) {
                Some(index) => when(column(CLAUSE_COLUMN).eq(lit(index)), value.clone().unalias())
                    .end()?
                    .alias(field.name()),
                None => value.clone(),
            });
        }
        let below: Vec<_> = columns_of(select.input.schema()).chain([clause.alias(CLAUSE_COLUMN)]).collect();
        Ok(LogicalPlanBuilder::from(LogicalPlan::clone(&select.input))
            .project(below)?
            .project(values)?
            .build()?)
    }
}

/// The names and expressions that the clauses refer to.
struct ClauseScope<'a> {
    table: &'a Table,
    merge: Option<&'a Merge>,
    /// The conditions and values of all clauses, as the parser has selected them.
    written: &'a [SelectItem],
}

impl ClauseScope<'_> {
    fn of_target(&self, column: &str) -> Expr {
        qualified(self.merge.map(|merge| merge.target_alias.as_str()), quoted(column))
    }

    fn of_source(&self, column: &str) -> Expr {
        qualified(self.merge.map(|merge| merge.source_alias.as_str()), quoted(column))
    }

    /// Returns a condition or a value of a clause.
    fn expression(&self, index: usize, case: MergeCase) -> Result<Expr, PlanError> {
        let Some(SelectItem::UnnamedExpr(expr)) = self.written.get(index) else {
            return Err(PlanError::new(SqlErrorCode::Internal, "a clause of a mutation lacks a value"));
        };
        let mut expr = expr.clone();
        let alias = self.merge.and_then(|merge| match case {
            MergeCase::Matched => None,
            MergeCase::NotMatched => Some(&merge.source_alias),
            MergeCase::NotMatchedBySource => Some(&merge.target_alias),
        });
        if let Some(alias) = alias {
            let _ = walk::nodes_mut(&mut expr, &mut ColumnQualifier { table: self.table, alias, depth: 0 });
        }
        Ok(expr)
    }

    /// Returns the expression for [`CLAUSE_COLUMN`].
    fn first_clause(&self, clauses: &[MergeClause]) -> Result<Expr, PlanError> {
        if self.merge.is_none() {
            return Ok(number(0));
        }
        let (position, in_source) =
            (|| Box::new(self.of_target(POSITION_COLUMN)), || Box::new(self.of_source(IN_SOURCE)));
        let and = |left, right| binary(left, BinaryOperator::And, Expr::Nested(Box::new(right)));
        let may_lack_source = clauses.iter().any(|clause| clause.case == MergeCase::NotMatchedBySource);
        let mut branches = Vec::new();
        for (index, MergeClause { case, condition, .. }) in clauses.iter().enumerate() {
            let mut applies = match case {
                MergeCase::Matched if may_lack_source => {
                    and(Expr::IsNotNull(position()), Expr::IsNotNull(in_source()))
                }
                MergeCase::Matched => Expr::IsNotNull(position()),
                MergeCase::NotMatched => Expr::IsNull(position()),
                MergeCase::NotMatchedBySource => Expr::IsNull(in_source()),
            };
            if let Some(condition) = condition {
                applies = and(applies, self.expression(*condition, *case)?);
            }
            branches.push((applies, number(index)));
        }
        Ok(case_of(branches))
    }

    /// Returns the columns that a clause assigns, with their values.
    fn assigned(&self, assignments: &Assignments, case: MergeCase) -> Result<Vec<(String, Expr)>, PlanError> {
        let all = self.table.physical_columns().into_iter().map(|column| column.name);
        let (columns, values) = match assignments {
            Assignments::All => return Ok(all.map(|name| (name.clone(), self.of_source(&name))).collect()),
            Assignments::Listed { columns: None, values } => (all.collect(), values),
            Assignments::Listed { columns: Some(names), values } => {
                let mut columns: Vec<String> = Vec::new();
                for name in names {
                    let column = &assignable(self.table, name)?.name;
                    if columns.contains(column) {
                        return Err(name
                            .error(SqlErrorCode::Invalid, format!("column `{name}` is given twice"))
                            .into());
                    }
                    columns.push(column.clone());
                }
                (columns, values)
            }
        };
        if columns.len() != values.len() {
            let message = format!("INSERT has {} values for {} columns", values.len(), columns.len());
            return Err(PlanError::new(SqlErrorCode::TypeMismatch, message));
        }
        columns
            .into_iter()
            .zip(values)
            .map(|(column, index)| Ok((column, self.expression(*index, case)?)))
            .collect()
    }
}

/// Qualifies the names that both sides of the join may have, in a clause that sees only one side.
struct ColumnQualifier<'a> {
    table: &'a Table,
    alias: &'a str,
    /// The number of enclosing subqueries, which have columns of their own.
    depth: usize,
}

impl VisitorMut for ColumnQualifier<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut ast::Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut ast::Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Identifier(name) = expr
            && self.depth == 0
            && self.table.column(&name.value).is_some()
        {
            *expr = qualified(Some(self.alias), name.clone());
        }
        ControlFlow::Continue(())
    }
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('`', name)
}

fn qualified(table: Option<&str>, column: Ident) -> Expr {
    match table {
        Some(table) => Expr::CompoundIdentifier(vec![quoted(table), column]),
        None => Expr::Identifier(column),
    }
}

fn number(value: usize) -> Expr {
    Expr::value(Value::Number(value.to_string(), false))
}

fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}

fn case_of(branches: Vec<(Expr, Expr)>) -> Expr {
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: None,
        conditions: branches.into_iter().map(|(condition, result)| CaseWhen { condition, result }).collect(),
        else_result: None,
    }
}
