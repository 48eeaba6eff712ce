//! Checks the tables, joins and aliases of `FROM`.

use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, Join, JoinConstraint, JoinOperator, ObjectName, TableAlias,
    TableAliasColumnDef, TableFactor, TableFunctionArgs, TableVersion, TableWithJoins,
};

use super::{Checked, call, refuse, refuse_if, suggest};
use crate::{file_name, parser::match_recognize::is_match_recognize};

/// Flink's table functions that are not supported.
const TABLE_FUNCTIONS: &[&str] = &["VECTOR_SEARCH", "FROM_CHANGELOG", "TO_CHANGELOG"];

#[rustfmt::skip] // One line for each field would hide the table.
pub(super) fn check(factor: &TableFactor) -> Checked {
    let alias = match factor {
        TableFactor::Table {
            name, alias, args, with_hints, version, with_ordinality: _, partitions, json_path, sample,
            index_hints,
        } => {
            if let Some(TableFunctionArgs { args, settings }) = args {
                file_name::function_advice(&name.to_string()).map_or(Ok(()), Err)?;
                refuse_if(version.is_some(), "`FOR SYSTEM_TIME AS OF` after a function")?;
                refuse_if(settings.is_some(), "`SETTINGS`")?;
                check_function(name, args)?;
            }
            call::check_name(name)?;
            version.iter().try_for_each(check_version)?;
            refuse_if(sample.is_some(), "`TABLESAMPLE`")?;
            refuse_if(!with_hints.is_empty() || !index_hints.is_empty(), "a table hint in a `WITH` clause")?;
            refuse_if(!partitions.is_empty(), "`PARTITION` after a table")?;
            refuse_if(json_path.is_some(), "a JSON path after a table")?;
            alias
        }
        TableFactor::Derived { lateral: _, subquery: _, alias, sample } => {
            refuse_if(sample.is_some(), "`TABLESAMPLE`")?;
            alias
        }
        TableFactor::TableFunction { expr, alias } => {
            check_table_call(expr)?;
            alias
        }
        TableFactor::Function { lateral: _, name, args, with_ordinality: _, alias } => {
            if known_name(name, &["TABLE"]).is_none() {
                check_function(name, args)?;
            } else if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(call))] = args.as_slice() {
                check_table_call(call)?;
            } else {
                refuse("`LATERAL TABLE` without one function call")?;
            }
            alias
        }
        TableFactor::UNNEST { alias, array_exprs: _, with_offset, with_offset_alias, with_ordinality: _ } => {
            if *with_offset || with_offset_alias.is_some() {
                suggest("`WITH OFFSET`", "`WITH ORDINALITY`")?;
            }
            alias
        }
        TableFactor::NestedJoin { table_with_joins, alias } => {
            check_joins(table_with_joins)?;
            alias
        }
        TableFactor::Pivot {
            table: _, aggregate_functions: _, value_column: _, value_source: _, default_on_null: _, alias,
        } => {
            refuse_if(!is_match_recognize(factor), "`PIVOT`")?;
            alias
        }
        TableFactor::Unpivot { table: _, value: _, name: _, columns: _, null_inclusion: _, alias: _ } => {
            return refuse("`UNPIVOT`");
        }
        TableFactor::JsonTable { json_expr: _, json_path: _, columns: _, alias: _ }
        | TableFactor::OpenJsonTable { json_expr: _, json_path: _, columns: _, alias: _ } => {
            return refuse("`JSON_TABLE`");
        }
        TableFactor::XmlTable { namespaces: _, row_expression: _, passing: _, columns: _, alias: _ } => {
            return refuse("`XMLTABLE`");
        }
        TableFactor::SemanticView {
            name: _, dimensions: _, metrics: _, facts: _, where_clause: _, alias: _,
        } => return refuse("`SEMANTIC_VIEW`"),
        TableFactor::MatchRecognize {
            table: _, partition_by: _, order_by: _, measures: _, rows_per_match: _, after_match_skip: _,
            pattern: _, symbols: _, alias: _,
        } => return refuse("this form of `MATCH_RECOGNIZE`"),
    };
    alias.iter().try_for_each(check_alias)
}

pub(super) fn check_alias(alias: &TableAlias) -> Checked {
    let TableAlias { explicit: _, name: _, columns, at } = alias;
    for TableAliasColumnDef { name: _, data_type: _ } in columns {}
    refuse_if(at.is_some(), "`AT` after an alias")
}

pub(super) fn check_joins(TableWithJoins { relation: _, joins }: &TableWithJoins) -> Checked {
    // ClickHouse's `GLOBAL` asks for what every join here does: to see all rows of both sides.
    joins.iter().try_for_each(|Join { relation: _, global: _, join_operator }| match join_operator {
        JoinOperator::Join(constraint)
        | JoinOperator::Inner(constraint)
        | JoinOperator::Left(constraint)
        | JoinOperator::LeftOuter(constraint)
        | JoinOperator::Right(constraint)
        | JoinOperator::RightOuter(constraint)
        | JoinOperator::FullOuter(constraint)
        | JoinOperator::LeftSemi(constraint)
        | JoinOperator::RightSemi(constraint)
        | JoinOperator::LeftAnti(constraint)
        | JoinOperator::RightAnti(constraint) => match constraint {
            JoinConstraint::On(_) | JoinConstraint::Natural | JoinConstraint::None => Ok(()),
            JoinConstraint::Using(keys) => keys.iter().try_for_each(call::check_name),
        },
        JoinOperator::CrossJoin(constraint) => {
            refuse_if(*constraint != JoinConstraint::None, "`CROSS JOIN` with a condition")
        }
        JoinOperator::Semi(_) => suggest("`SEMI JOIN`", "`LEFT SEMI JOIN`"),
        JoinOperator::Anti(_) => suggest("`ANTI JOIN`", "`LEFT ANTI JOIN`"),
        JoinOperator::CrossApply => suggest("`CROSS APPLY`", "`CROSS JOIN LATERAL`"),
        JoinOperator::OuterApply => suggest("`OUTER APPLY`", "`LEFT JOIN LATERAL` with `ON TRUE`"),
        JoinOperator::AsOf { match_condition: _, constraint: _ } => {
            suggest("`ASOF JOIN`", "a `LATERAL` subquery with `ORDER BY` and `LIMIT 1`")
        }
        JoinOperator::StraightJoin(_) => suggest("`STRAIGHT_JOIN`", "`JOIN`"),
        JoinOperator::ArrayJoin | JoinOperator::LeftArrayJoin | JoinOperator::InnerArrayJoin => {
            suggest("`ARRAY JOIN`", "`UNNEST`")
        }
    })
}

fn check_version(version: &TableVersion) -> Checked {
    match version {
        TableVersion::ForSystemTimeAsOf(_) => Ok(()),
        TableVersion::TimestampAsOf(_)
        | TableVersion::VersionAsOf(_)
        | TableVersion::Function(_)
        | TableVersion::Changes { changes: _, at: _, end: _ } => refuse(&format!(
            "`{version}`, unlike `FOR SYSTEM_TIME AS OF` or an `OPTIONS` hint with a version,"
        )),
    }
}

/// Checks what stands in the parentheses after `TABLE`.
fn check_table_call(call: &Expr) -> Checked {
    let Expr::Function(call) = call else { return refuse("`TABLE` without a function call") };
    check_function(&call.name, &[])
}

fn check_function(name: &ObjectName, arguments: &[FunctionArg]) -> Checked {
    match known_name(name, TABLE_FUNCTIONS) {
        Some(name) => refuse(&format!("the table function `{name}`")),
        None => arguments.iter().try_for_each(call::check_argument),
    }
}

fn known_name(name: &ObjectName, known: &[&'static str]) -> Option<&'static str> {
    let [part] = name.0.as_slice() else { return None };
    let ident = part.as_ident().filter(|ident| ident.quote_style.is_none())?;
    known.iter().copied().find(|known| known.eq_ignore_ascii_case(&ident.value))
}
