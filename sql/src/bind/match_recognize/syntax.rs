//! Checks a clause, and rewrites it to ordinary queries around the internal table function.

use std::{collections::HashSet, ops::ControlFlow};

use datafusion::execution::SessionState;
use sqlparser::ast::{
    Cte, ExcludeSelectItem, Expr, Function, Ident, ObjectName, Query, SelectItem, TableAlias, TableFactor,
    TableWithJoins, Value, VisitorMut, WildcardAdditionalOptions, With,
    helpers::attached_token::AttachedToken,
};
use thalweg_cep::{
    Automaton, Pattern,
    recognize::{Definition, Reference, RowsPerMatch, Skip, Variables},
};
use thalweg_graph::{
    Options,
    options::{QUANTIFIERS, Quantifiers},
    sql_error::{Position, SqlErrorCode},
    table::nearest,
};
use thalweg_plan::{
    match_recognize::{Clause, OPERAND, PARTITION},
    walk,
};

use super::{
    identifiers::show_names,
    quantifiers,
    references::{OUTPUT, References, invalid, when},
    subqueries::HiddenSubqueries,
    warnings,
};
use crate::{
    bind::{functions::UserFunctions, subqueries::query_with},
    error::PlanError,
    parser::{
        dialect::{TABLE_ARGUMENT, call},
        match_recognize::{self as written, MatchRecognize, clause_of},
    },
};

/// The internal table function.
pub const FUNCTION: &str = "__match";
/// With an index, the names of the function's input columns.
const ORDER: &str = "$order";
const COLUMN: &str = "$column";
/// With the index of its variable, the name of a condition.
pub const CONDITION: &str = "$condition";

type Result<T> = std::result::Result<T, PlanError>;

/// Rewrites each clause in the query.
pub fn rewrite(query: &mut Query, state: &SessionState, functions: &UserFunctions) -> Result<()> {
    let is_aggregate = |call: &Function| {
        functions.is_aggregate(call)
            || state.aggregate_functions().contains_key(&call.name.to_string().to_lowercase())
    };
    let quantifiers = state.config().get_extension::<Options>().unwrap_or_default().get(&QUANTIFIERS)?;
    walk::nodes_mut(query, &mut Rewriter { is_aggregate: &is_aggregate, quantifiers, clauses: 0 })
        .break_value()
        .map_or(Ok(()), Err)
}

struct Rewriter<'a> {
    is_aggregate: &'a dyn Fn(&Function) -> bool,
    quantifiers: Quantifiers,
    clauses: usize,
}

impl VisitorMut for Rewriter<'_> {
    type Break = PlanError;

    fn post_visit_table_factor(&mut self, relation: &mut TableFactor) -> ControlFlow<PlanError> {
        let (Some((clause, exprs)), TableFactor::Pivot { table, alias, .. }) =
            (clause_of(relation), &*relation)
        else {
            return ControlFlow::Continue(());
        };
        self.clauses += 1;
        match self.query(&clause, &exprs, table.as_ref().clone()) {
            Ok(subquery) => {
                *relation =
                    TableFactor::Derived { lateral: false, subquery, alias: alias.clone(), sample: None }
            }
            Err(error) => return ControlFlow::Break(error),
        }
        ControlFlow::Continue(())
    }
}

impl Rewriter<'_> {
    fn query(&self, clause: &MatchRecognize, exprs: &[Expr], table: TableFactor) -> Result<Box<Query>> {
        if let Some(key) =
            clause.order_by.iter().map(|(key, ..)| &exprs[*key]).find(|key| matches!(key, Expr::Value(_)))
        {
            return Err(invalid(format!("`ORDER BY` of `MATCH_RECOGNIZE` needs a column, not `{key}`"), key));
        }
        let (pattern, variables) = pattern_of(clause)?;
        let sets = sets_of(clause, &variables)?;
        let mut references = References {
            sets: &sets,
            variables: &variables,
            is_aggregate: self.is_aggregate,
            columns: Vec::new(),
            subqueries: HiddenSubqueries::default(),
            operands: Vec::new(),
            outputs: Vec::new(),
            defined: None,
        };
        let is_all_rows = clause.rows_per_match != written::RowsPerMatch::One;
        let mut items = output_items(clause, exprs, &mut references)?;
        if items.is_empty() && !is_all_rows {
            return Err(refuse(clause, "`ONE ROW PER MATCH` needs `MEASURES` or `PARTITION BY`".to_owned()));
        }
        let conditions = conditions(clause, exprs, &variables, &mut references)?;
        let References { mut columns, subqueries, operands, outputs, .. } = references;
        for column in &mut columns {
            subqueries.show(column);
        }

        let mut hidden: Vec<Ident> = conditions.iter().map(|(_, name)| name.clone()).collect();
        if is_all_rows {
            // The outputs stay until the last query, so that this `*` has a column.
            let named = leading_columns(clause, exprs)?.into_iter().map(|(_, name)| name);
            items.push(wildcard_except(
                named
                    .chain(names(PARTITION, clause.partition_by.len()))
                    .chain(names(OPERAND, operands.len())),
            ));
            hidden.extend(names(OUTPUT, outputs.len()));
        }
        items.extend(conditions.into_iter().map(aliased));

        let mut input = Vec::from_iter(
            clause.partition_by.iter().map(|key| exprs[*key].clone()).zip(names(PARTITION, usize::MAX)),
        );
        input.extend(
            clause.order_by.iter().map(|(key, ..)| exprs[*key].clone()).zip(names(ORDER, usize::MAX)),
        );
        input.extend(columns.iter().cloned().zip(names(COLUMN, usize::MAX)));
        let input = input.into_iter().map(aliased).chain(is_all_rows.then(|| wildcard_except([])));

        let mut definition = Definition {
            follows_flink: false,
            pattern,
            variables,
            rows_per_match: rows_per_match(clause),
            skip: skip(clause, &sets)?,
            operands,
            outputs,
        };
        quantifiers::choose(&mut definition, clause, self.quantifiers);
        warnings::log(&definition, clause, exprs, self.quantifiers);
        let order =
            clause.order_by.iter().map(|(_, ascends, nulls_first)| (*ascends, *nulls_first)).collect();
        let rest = Clause {
            definition,
            keys: clause.partition_by.len(),
            order,
            within_ms: None,
            text: text_of(clause, exprs),
        };
        let rest = serde_json::to_string(&(rest, columns.len())).expect("a clause is plain data");
        let name = Ident::with_quote('`', format!("__match_input_{}", self.clauses));
        let mut arguments = vec![
            call(TABLE_ARGUMENT, vec![Expr::CompoundIdentifier(vec![name.clone()])]),
            Expr::value(Value::SingleQuotedString(rest)),
        ];
        arguments.extend(clause.within.map(|within| exprs[within].clone()));

        let subquery =
            select(items, TableFactor::TableFunction { expr: call(FUNCTION, arguments), alias: None })?;
        let mut query = select(
            vec![wildcard_except(hidden)],
            TableFactor::Derived { lateral: false, subquery, alias: None, sample: None },
        )?;
        query.with = Some(with(name, select(input.collect(), table)?));
        Ok(query)
    }
}

fn pattern_of(clause: &MatchRecognize) -> Result<(Pattern, Vec<String>)> {
    let parsed =
        thalweg_cep::parse(&clause.pattern).and_then(|parsed| Automaton::new(&parsed.0).map(|_| parsed));
    let (pattern, variables) = parsed.map_err(|error| refuse(clause, error.to_string()))?;
    let excludes = pattern.contains(&|part| matches!(part, Pattern::Exclusion(_)));
    if excludes && clause.rows_per_match == written::RowsPerMatch::WithUnmatchedRows {
        return Err(refuse(clause, "a pattern with `{- -}` cannot be used `WITH UNMATCHED ROWS`".to_owned()));
    }
    Ok((pattern, variables))
}

/// Returns each variable and subset with its variables.
fn sets_of(clause: &MatchRecognize, variables: &[String]) -> Result<Vec<(String, Variables)>> {
    let mut sets = Vec::from_iter(
        variables.iter().enumerate().map(|(index, name)| (name.clone(), Variables(1 << index))),
    );
    for (name, members) in &clause.subsets {
        if sets.iter().any(|(known, _)| known == name) {
            return Err(refuse(
                clause,
                format!("the subset `{name}` has the name of a variable or of another subset"),
            ));
        }
        let mask = members
            .iter()
            .try_fold(0, |mask, member| Result::Ok(mask | 1 << variable_index(clause, member, variables)?))?;
        sets.push((name.clone(), Variables(mask)));
    }
    Ok(sets)
}

fn variable_index(clause: &MatchRecognize, name: &str, known: &[String]) -> Result<usize> {
    known.iter().position(|known| known == name).ok_or_else(|| {
        let advice = nearest(name, known.iter().map(String::as_str))
            .map(|similar| format!("; did you mean `{similar}`?"));
        refuse(clause, format!("the pattern has no variable `{name}`{}", advice.unwrap_or_default()))
    })
}

/// Returns the keys, the `ORDER BY` columns if all rows are returned, and the measures.
fn output_items(
    clause: &MatchRecognize,
    exprs: &[Expr],
    references: &mut References<'_>,
) -> Result<Vec<SelectItem>> {
    let mut items = leading_columns(clause, exprs)?;
    let is_matched =
        (clause.rows_per_match != written::RowsPerMatch::One).then(|| references.add(Reference::IsMatched));
    for (measure, name) in &clause.measures {
        if items.iter().any(|(_, known)| known.value == *name) {
            return Err(invalid(
                format!("`MATCH_RECOGNIZE` has two columns named `{name}`"),
                &exprs[*measure],
            ));
        }
        let value = references.rewrite(exprs[*measure].clone())?;
        let value = match (&is_matched, clause.rows_per_match) {
            (Some(is_matched), written::RowsPerMatch::WithUnmatchedRows)
                if !is_time_attribute(&exprs[*measure]) =>
            {
                when(is_matched.clone(), value)
            }
            _ => value,
        };
        items.push((value, Ident::with_quote('`', name)));
    }
    Ok(items.into_iter().map(aliased).collect())
}

fn is_time_attribute(measure: &Expr) -> bool {
    let Expr::Function(call) = measure else { return false };
    ["MATCH_ROWTIME", "MATCH_PROCTIME"].contains(&call.name.to_string().to_uppercase().as_str())
}

/// Returns the columns that come before the measures.
fn leading_columns(clause: &MatchRecognize, exprs: &[Expr]) -> Result<Vec<(Expr, Ident)>> {
    let name_of = |expr: &Expr| match expr {
        Expr::Identifier(name) => Some(name.clone()),
        Expr::CompoundIdentifier(names) if clause.rows_per_match == written::RowsPerMatch::One => {
            names.last().cloned()
        }
        _ => None,
    };
    let mut columns = Vec::new();
    for (key, column) in clause.partition_by.iter().map(|key| &exprs[*key]).zip(names(PARTITION, usize::MAX))
    {
        let name = name_of(key).ok_or_else(|| {
            invalid(format!("`PARTITION BY` must name columns: select `{key}` in a subquery"), key)
        })?;
        columns.push((Expr::Identifier(column), name));
    }
    if clause.rows_per_match != written::RowsPerMatch::One {
        let order = clause.order_by.iter().filter_map(|(key, ..)| name_of(&exprs[*key]));
        columns.extend(order.map(|name| (Expr::Identifier(name.clone()), name)));
    }
    let mut seen = HashSet::new();
    columns.retain(|(_, name)| seen.insert(name.value.clone()));
    Ok(columns)
}

fn conditions(
    clause: &MatchRecognize,
    exprs: &[Expr],
    variables: &[String],
    references: &mut References<'_>,
) -> Result<Vec<(Expr, Ident)>> {
    let mut conditions: Vec<(Expr, Ident)> = Vec::new();
    for (variable, condition) in &clause.conditions {
        let index = variable_index(clause, variable, variables)?;
        let name = Ident::with_quote('`', format!("{CONDITION}{index}"));
        if conditions.iter().any(|(_, known)| *known == name) {
            return Err(invalid(format!("`{variable}` is defined twice"), &exprs[*condition]));
        }
        references.defined = Some(Variables(1 << index));
        conditions.push((references.rewrite(exprs[*condition].clone())?, name));
    }
    Ok(conditions)
}

fn rows_per_match(clause: &MatchRecognize) -> RowsPerMatch {
    match clause.rows_per_match {
        written::RowsPerMatch::One => RowsPerMatch::One,
        written::RowsPerMatch::ShowEmptyMatches => RowsPerMatch::AllShowEmpty,
        written::RowsPerMatch::OmitEmptyMatches => RowsPerMatch::AllOmitEmpty,
        written::RowsPerMatch::WithUnmatchedRows => RowsPerMatch::AllWithUnmatched,
    }
}

fn skip(clause: &MatchRecognize, sets: &[(String, Variables)]) -> Result<Skip> {
    Ok(match &clause.skip {
        written::Skip::PastLastRow => Skip::PastLastRow,
        written::Skip::ToNextRow => Skip::ToNextRow,
        written::Skip::To { is_first, variable } => {
            let found =
                variable_index(clause, variable, &Vec::from_iter(sets.iter().map(|(name, _)| name.clone())))?;
            Skip::To { is_first: *is_first, name: variable.clone(), variables: sets[found].1 }
        }
    })
}

/// Checkpoints store this text.
fn text_of(clause: &MatchRecognize, exprs: &[Expr]) -> String {
    let list = |keyword: &str, items: Vec<String>| {
        (!items.is_empty()).then(|| format!("{keyword} {}", items.join(", ")))
    };
    let all_rows = match clause.rows_per_match {
        written::RowsPerMatch::One => None,
        written::RowsPerMatch::ShowEmptyMatches => Some("SHOW EMPTY MATCHES"),
        written::RowsPerMatch::OmitEmptyMatches => Some("OMIT EMPTY MATCHES"),
        written::RowsPerMatch::WithUnmatchedRows => Some("WITH UNMATCHED ROWS"),
    };
    let skip = match &clause.skip {
        written::Skip::PastLastRow => "PAST LAST ROW".to_owned(),
        written::Skip::ToNextRow => "TO NEXT ROW".to_owned(),
        written::Skip::To { is_first, variable } => {
            format!("TO {} {variable}", if *is_first { "FIRST" } else { "LAST" })
        }
    };
    let parts = [
        list("MEASURES", clause.measures.iter().map(|(measure, _)| exprs[*measure].to_string()).collect()),
        all_rows.map(|option| format!("ALL ROWS PER MATCH {option}")),
        Some(format!("AFTER MATCH SKIP {skip} PATTERN ({})", clause.pattern)),
        clause.within.map(|within| format!("WITHIN {}", exprs[within])),
        list(
            "SUBSET",
            clause
                .subsets
                .iter()
                .map(|(name, members)| format!("{name} = ({})", members.join(", ")))
                .collect(),
        ),
        list(
            "DEFINE",
            clause
                .conditions
                .iter()
                .map(|(name, condition)| format!("{name} AS {}", exprs[*condition]))
                .collect(),
        ),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}

fn refuse(clause: &MatchRecognize, message: String) -> PlanError {
    let (line, column) = clause.pattern_start;
    PlanError::new(SqlErrorCode::Invalid, message).at(Position { line, column })
}

fn names(prefix: &str, count: usize) -> impl Iterator<Item = Ident> {
    (0..count).map(move |index| Ident::with_quote('`', format!("{prefix}{index}")))
}

fn aliased((mut expr, alias): (Expr, Ident)) -> SelectItem {
    show_names(&mut expr);
    SelectItem::ExprWithAlias { expr, alias }
}

fn wildcard_except(names: impl IntoIterator<Item = Ident>) -> SelectItem {
    let names = Vec::from_iter(names.into_iter().map(|name| ObjectName::from(vec![name])));
    let opt_exclude = (!names.is_empty()).then_some(ExcludeSelectItem::Multiple(names));
    SelectItem::Wildcard(WildcardAdditionalOptions { opt_exclude, ..Default::default() })
}

fn select(items: Vec<SelectItem>, relation: TableFactor) -> Result<Box<Query>> {
    query_with(|select| {
        (select.projection, select.from) = (items, vec![TableWithJoins { relation, joins: Vec::new() }])
    })
}

fn with(name: Ident, query: Box<Query>) -> With {
    let alias = TableAlias { explicit: false, name, columns: Vec::new(), at: None };
    let table =
        Cte { alias, query, from: None, materialized: None, closing_paren_token: AttachedToken::empty() };
    With { with_token: AttachedToken::empty(), recursive: false, cte_tables: vec![table] }
}
