//! Rejects query syntax that `sqlparser` accepts but Thalweg does not support. DataFusion would silently
//! ignore some of it.

use std::{collections::BTreeSet, ops::ControlFlow};

use sqlparser::{
    ast::{
        Expr, Function, FunctionArg, FunctionArgExpr, ObjectName, Query, Select, Spanned, TableFactor,
        TableVersion, Visitor,
    },
    parser::ParserError,
    tokenizer::{Location, Span},
};
use thalweg_plan::{walk, words::NOT_YET};

use super::match_recognize::is_match_recognize;
use crate::file_name;

/// Flink's table functions that are not supported.
const TABLE_FUNCTIONS: &[&str] = &["VECTOR_SEARCH", "FROM_CHANGELOG", "TO_CHANGELOG"];

/// Fails if the query uses unsupported syntax. Otherwise returns the locations of its table names, which are
/// needed to validate `OPTIONS` hints.
pub fn unsupported_parts(query: &Query) -> Result<BTreeSet<Location>, ParserError> {
    let mut check = SupportCheck { names: BTreeSet::new() };
    match walk::nodes(query, &mut check) {
        ControlFlow::Continue(()) => Ok(check.names),
        ControlFlow::Break(refused) => Err(refused),
    }
}

struct SupportCheck {
    names: BTreeSet<Location>,
}

impl Visitor for SupportCheck {
    type Break = ParserError;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<ParserError> {
        let refused = [
            (query.fetch.is_some(), "`FETCH` with `TIES` or `PERCENT`"),
            (!query.locks.is_empty(), "`FOR UPDATE`"),
            (query.for_clause.is_some(), "`FOR XML | JSON`"),
            (query.settings.is_some(), "`SETTINGS`"),
            (query.format_clause.is_some(), "`FORMAT`"),
            (!query.pipe_operators.is_empty(), "the pipe operator"),
        ];
        refuse_first(&refused, || query.span())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<ParserError> {
        let refused = [
            (select.top.is_some(), "`TOP`"),
            (select.into.is_some(), "`SELECT INTO`"),
            (!select.lateral_views.is_empty(), "`LATERAL VIEW`"),
            (select.prewhere.is_some(), "`PREWHERE`"),
            (!select.connect_by.is_empty(), "`CONNECT BY`"),
            (!select.cluster_by.is_empty(), "`CLUSTER BY`"),
            (!select.distribute_by.is_empty(), "`DISTRIBUTE BY`"),
            (!select.sort_by.is_empty(), "`SORT BY`"),
            (select.value_table_mode.is_some(), "`SELECT AS STRUCT | VALUE`"),
        ];
        refuse_first(&refused, || select.select_token.0.span)
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<ParserError> {
        self.names.extend(last_location(name));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<ParserError> {
        if let TableFactor::Table { name, args: Some(_), .. } = factor
            && let Some(advice) = file_name::function_advice(&name.to_string())
        {
            return ControlFlow::Break(ParserError::ParserError(format!("{advice}{}", name.span().start)));
        }
        match unsupported_table_factor(factor) {
            Some(feature) => refuse(&feature, factor.span()),
            None => ControlFlow::Continue(()),
        }
    }
}

/// Returns the location of the last part of a name, which is the key of its `OPTIONS` hint.
pub fn last_location(name: &ObjectName) -> Option<Location> {
    name.0.last().map(|part| part.span().start)
}

fn unsupported_table_factor(factor: &TableFactor) -> Option<String> {
    match factor {
        TableFactor::Table { version: Some(TableVersion::ForSystemTimeAsOf(_)), args: Some(_), .. } => {
            Some("`FOR SYSTEM_TIME AS OF` after a function".to_owned())
        }
        TableFactor::Table { version: Some(version), .. }
            if !matches!(version, TableVersion::ForSystemTimeAsOf(_)) =>
        {
            Some(format!("`{version}`, unlike `FOR SYSTEM_TIME AS OF` or an `OPTIONS` hint with a version,"))
        }
        TableFactor::Table { sample: Some(_), .. } | TableFactor::Derived { sample: Some(_), .. } => {
            Some("`TABLESAMPLE`".to_owned())
        }
        TableFactor::Table { with_hints, index_hints, .. }
            if !with_hints.is_empty() || !index_hints.is_empty() =>
        {
            Some("a table hint in a `WITH` clause".to_owned())
        }
        TableFactor::Table { partitions, .. } if !partitions.is_empty() => {
            Some("`PARTITION` after a table".to_owned())
        }
        TableFactor::Function { name, args, .. } if known_name(name, &["TABLE"]).is_some() => match &args[..]
        {
            [FunctionArg::Unnamed(FunctionArgExpr::Expr(call))] => table_call(call),
            _ => Some("`LATERAL TABLE(...)`".to_owned()),
        },
        TableFactor::Table { name, args: Some(_), .. } | TableFactor::Function { name, .. } => {
            table_function(name)
        }
        TableFactor::TableFunction { expr, .. } => table_call(expr),
        TableFactor::Pivot { .. } if !is_match_recognize(factor) => Some("`PIVOT`".to_owned()),
        TableFactor::Unpivot { .. } => Some("`UNPIVOT`".to_owned()),
        TableFactor::JsonTable { .. } | TableFactor::OpenJsonTable { .. } => Some("`JSON_TABLE`".to_owned()),
        TableFactor::XmlTable { .. } => Some("`XMLTABLE`".to_owned()),
        TableFactor::SemanticView { .. } => Some("`SEMANTIC_VIEW`".to_owned()),
        _ => None,
    }
}

/// Describes the call inside `[LATERAL] TABLE(...)`, unless it is supported.
fn table_call(call: &Expr) -> Option<String> {
    let Expr::Function(Function { name, .. }) = call else { return Some("`TABLE(...)`".to_owned()) };
    table_function(name)
}

fn table_function(name: &ObjectName) -> Option<String> {
    known_name(name, TABLE_FUNCTIONS).map(|name| format!("the table function `{name}`"))
}

fn known_name(name: &ObjectName, known: &[&'static str]) -> Option<&'static str> {
    let [part] = &name.0[..] else { return None };
    let ident = part.as_ident().filter(|ident| ident.quote_style.is_none())?;
    known.iter().copied().find(|known| known.eq_ignore_ascii_case(&ident.value))
}

/// `span` is called only for an error, because it may visit a whole query.
fn refuse_first(refused: &[(bool, &str)], span: impl FnOnce() -> Span) -> ControlFlow<ParserError> {
    match refused.iter().find(|(present, _)| *present) {
        Some((_, feature)) => refuse(feature, span()),
        None => ControlFlow::Continue(()),
    }
}

fn refuse(feature: &str, span: Span) -> ControlFlow<ParserError> {
    ControlFlow::Break(ParserError::ParserError(format!("{feature} {NOT_YET}{}", span.start)))
}
