//! Collects the table names in a query, and singles out references that have an `OPTIONS` hint or
//! `FOR SYSTEM_TIME AS OF`.

use std::{
    collections::{BTreeMap, HashMap},
    ops::ControlFlow,
    ptr,
};

use sqlparser::{
    ast::{
        Expr, Ident, ObjectName, Query, Select, Spanned, TableAlias, TableFactor, TableVersion, Visitor,
        VisitorMut,
    },
    tokenizer::Location,
};
use thalweg_graph::{
    SqlError,
    sql_error::{Position, SqlErrorCode},
};
use thalweg_plan::walk;

use super::{names::is_wildcard, query_hints::wrap_in_subquery, table_functions::table_argument};
use crate::{
    catalog::Name,
    error::PlanError,
    parser::{
        LookupHint,
        hint::{Hints, TableHint},
        support::last_location,
    },
};

/// A table reference that needs its own provider, because it has an `OPTIONS` hint or
/// `FOR SYSTEM_TIME AS OF`.
pub struct HintedTable {
    /// The unique name that replaces `name` in the query.
    pub placeholder: String,
    pub name: Name,
    /// The options from the `OPTIONS` hint.
    pub options: BTreeMap<String, String>,
    pub as_of: Option<AsOf>,
    /// A `WITH` query has no provider. It keeps its name in the query, and `placeholder` is its alias.
    pub is_with_query: bool,
}

/// The `FOR SYSTEM_TIME AS OF` clause of a table reference.
pub struct AsOf {
    pub time: Expr,
    /// The `LOOKUP` hint that names this table.
    pub hint: Option<LookupHint>,
}

/// Gives a unique name to each reference with a hint or an `AS OF` clause, so that other references to the
/// same table are not affected.
pub fn extract_hinted(query: &mut Query, hints: &Hints) -> Result<Vec<HintedTable>, PlanError> {
    let mut extractor =
        HintExtractor { hints, found: Vec::new(), definitions: HashMap::new(), scopes: Vec::new() };
    walk::nodes_mut(query, &mut extractor).break_value().map_or(Ok(extractor.found), Err)
}

/// Rejects a `LOOKUP` hint that matches no `FOR SYSTEM_TIME AS OF` table.
pub fn check_lookup_hints(hints: &[LookupHint], hinted: &[HintedTable]) -> Result<(), SqlError> {
    let is_used = |hint: &LookupHint| {
        hinted.iter().filter_map(|table| table.as_of.as_ref()).any(|as_of| as_of.hint.as_ref() == Some(hint))
    };
    let Some(unused) = hints.iter().find(|hint| !is_used(hint)) else { return Ok(()) };
    let message = format!(
        "the hint `LOOKUP` is for `{}`, which the query does not join with `FOR SYSTEM_TIME AS OF`: use the \
         lookup table's name or alias",
        unused.table
    );
    let Location { line, column } = unused.place;
    Err(SqlError::new(SqlErrorCode::Invalid, message).at(Position { line, column }))
}

struct HintExtractor<'a> {
    hints: &'a Hints,
    found: Vec<HintedTable>,
    /// The names of the `WITH` queries that have not been visited yet.
    definitions: HashMap<*const Query, String>,
    /// For each enclosing query, the names that its `WITH` clause has defined so far.
    scopes: Vec<Vec<String>>,
}

impl VisitorMut for HintExtractor<'_> {
    type Break = PlanError;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        let tables = query.with.iter().flat_map(|with| &with.cte_tables);
        self.definitions
            .extend(tables.map(|table| (ptr::from_ref(&*table.query), table.alias.name.value.clone())));
        self.scopes.push(Vec::new());
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<PlanError> {
        self.scopes.pop();
        if let Some(scope) = self.scopes.last_mut() {
            scope.extend(self.definitions.remove(&ptr::from_ref::<Query>(query)));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<PlanError> {
        if let TableFactor::Table { name, alias, args: None, version, .. } = factor {
            let hint = last_location(name).and_then(|place| self.hints.options.get(&place));
            let as_of = match version.take() {
                Some(TableVersion::ForSystemTimeAsOf(time)) => {
                    Some(AsOf { time, hint: self.lookup_hint(name, alias.as_ref()) })
                }
                other => {
                    *version = other;
                    None
                }
            };
            if hint.is_none() && as_of.is_none() {
                return ControlFlow::Continue(());
            }
            let written = to_name(name);
            if matches!(&written.parts[..], [only] if self.scopes.iter().any(|scope| scope.contains(only))) {
                let wrapped = self.wrap_with_query(factor, written, hint, as_of);
                return wrapped.map_or_else(ControlFlow::Break, ControlFlow::Continue);
            }
            self.extract(name, alias, hint, as_of);
        }
        ControlFlow::Continue(())
    }
}

impl HintExtractor<'_> {
    /// Returns the nearest preceding `LOOKUP` hint that names the table. Each `SELECT` can have its own.
    fn lookup_hint(&self, name: &ObjectName, alias: Option<&TableAlias>) -> Option<LookupHint> {
        let place = name.span().start;
        let known = |hint: &&LookupHint| {
            let is_alias = alias.is_some_and(|alias| alias.name.value == hint.table);
            let name = to_name(name).parts;
            hint.place < place
                && (is_alias || name.last() == Some(&hint.table) || name.join(".") == hint.table)
        };
        self.hints.lookups.iter().rfind(known).cloned()
    }

    fn extract(
        &mut self,
        name: &mut ObjectName,
        alias: &mut Option<TableAlias>,
        hint: Option<&TableHint>,
        as_of: Option<AsOf>,
    ) {
        let original = to_name(name);
        let span = name.span();
        if alias.is_none() {
            let own = Ident::with_quote_and_span('`', span, original.last());
            *alias = Some(TableAlias { explicit: true, name: own, columns: Vec::new(), at: None });
        }
        let placeholder = format!("__hinted_{}", self.found.len());
        *name = ObjectName::from(vec![Ident::with_quote_and_span('`', span, placeholder.clone())]);
        let options = hint.map(|hint| hint.options.clone()).unwrap_or_default();
        self.found.push(HintedTable { placeholder, name: original, options, as_of, is_with_query: false });
    }

    fn wrap_with_query(
        &mut self,
        factor: &mut TableFactor,
        name: Name,
        hint: Option<&TableHint>,
        as_of: Option<AsOf>,
    ) -> Result<(), PlanError> {
        if hint.is_some() {
            let message =
                format!("`{name}` is a `WITH` query: a hint with options must follow a table's name");
            return Err(name.error(SqlErrorCode::Invalid, message).into());
        }
        let placeholder = format!("__as_of_{}", self.found.len());
        wrap_in_subquery(factor, &placeholder)?;
        self.found.push(HintedTable {
            placeholder,
            name,
            options: BTreeMap::new(),
            as_of,
            is_with_query: true,
        });
        Ok(())
    }
}

/// Returns the distinct table names in the query, including references to `WITH` queries.
pub fn references(query: &Query) -> Vec<Name> {
    let mut collector = Collector { found: Vec::new() };
    let _: ControlFlow<()> = walk::nodes(query, &mut collector);
    collector.found
}

struct Collector {
    found: Vec<Name>,
}

impl Visitor for Collector {
    type Break = ();

    fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<()> {
        self.add(relation);
        ControlFlow::Continue(())
    }

    /// Collects the `TABLE t` arguments of table functions.
    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        if let Some(table) = table_argument(expr) {
            self.add(&table);
        }
        ControlFlow::Continue(())
    }
}

impl Collector {
    fn add(&mut self, relation: &ObjectName) {
        let name = to_name(relation);
        if !self.found.iter().any(|known| known.parts == name.parts) {
            self.found.push(name);
        }
    }
}

/// Returns the distinct table names in the `FROM` clause of each `SELECT` with a `*`, but no `WITH` queries.
pub fn wildcard_tables(query: &Query) -> Vec<Name> {
    let mut collector = WildcardCollector(Collector { found: Vec::new() });
    let _: ControlFlow<()> = walk::nodes(query, &mut collector);
    let with = cte_names(query);
    collector.0.found.retain(|name| !matches!(&name.parts[..], [only] if with.contains(only)));
    collector.0.found
}

struct WildcardCollector(Collector);

impl Visitor for WildcardCollector {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        for from in select.from.iter().filter(|_| select.projection.iter().any(is_wildcard)) {
            for factor in from.joins.iter().map(|join| &join.relation).chain([&from.relation]) {
                if let TableFactor::Table { name, args: None, .. } = factor {
                    self.0.add(name);
                }
            }
        }
        ControlFlow::Continue(())
    }
}

/// Returns the names defined by `WITH` clauses anywhere in the query.
pub fn cte_names(query: &Query) -> Vec<String> {
    let mut collector = CteCollector { found: Vec::new() };
    let _: ControlFlow<()> = walk::nodes(query, &mut collector);
    collector.found
}

struct CteCollector {
    found: Vec<String>,
}

impl Visitor for CteCollector {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let tables = query.with.iter().flat_map(|with| &with.cte_tables);
        self.found.extend(tables.map(|table| table.alias.name.value.clone()));
        ControlFlow::Continue(())
    }
}

/// Converts a name of the AST.
pub fn to_name(name: &ObjectName) -> Name {
    let start = name.span().start;
    Name {
        parts: name.0.iter().filter_map(|part| part.as_ident()).map(|ident| ident.value.clone()).collect(),
        position: Position { line: start.line, column: start.column },
    }
}
