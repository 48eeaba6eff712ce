//! Derives the declared types of a plan's columns and expressions.
//!
//! Where nothing is known, a value has the widest SQL type of its Arrow type, which hides no digit.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, Mutex, OnceLock, PoisonError, Weak},
};

use arrow::datatypes::DataType;
use datafusion::{
    catalog::TableProvider,
    common::{Column, DFSchema},
    datasource::source_as_provider,
    execution::SessionState,
    logical_expr::{
        Expr, ExprSchemable, Extension, LogicalPlan, TableScan,
        utils::{grouping_set_to_exprlist, merge_schema},
    },
};
use thalweg_graph::table;

use super::calls::{TypedCall, checked_value};
use crate::{
    bound_view::BoundView,
    functions::conversion::cast_parts,
    match_recognize::{AnalyzedMatch, MatchRecognizeNode},
    sql_type::SqlType,
};

/// The declarations of the tables that one statement reads.
#[derive(Debug, Default)]
pub struct DeclaredTypes {
    tables: Mutex<Vec<DeclaredTable>>,
    /// Set if a `BINARY(16)` may be a UUID.
    pub(super) uuids: OnceLock<()>,
    read: Mutex<Vec<table::TableDescriptor>>,
    /// The types of views and subqueries by the address of their plan, which each reader above asks for.
    derived: Mutex<HashMap<usize, DerivedTypes>>,
}

#[derive(Debug)]
struct DerivedTypes {
    /// Keeps the address from being reused. `Arc::make_mut` moves a plan that has a weak reference.
    _plan: Weak<LogicalPlan>,
    types: Vec<SqlType>,
}

/// A scan is recognized by its provider, because its name depends on views and hints.
#[derive(Debug)]
struct DeclaredTable {
    provider: Arc<dyn TableProvider>,
    columns: Vec<table::Column>,
}

impl DeclaredTypes {
    /// Returns the declarations of the statement that is planned in `state`.
    pub fn of(state: &SessionState) -> Arc<Self> {
        state.config().get_extension().unwrap_or_default()
    }

    /// Records the columns with which the table behind `provider` was declared.
    pub fn add_table(&self, provider: &Arc<dyn TableProvider>, columns: Vec<table::Column>) {
        let table = DeclaredTable { provider: Arc::clone(provider), columns };
        self.tables.lock().unwrap_or_else(PoisonError::into_inner).push(table);
    }

    /// Records that the statement reads a table that has UUIDs as `BINARY(16)`.
    pub fn expect_uuids(&self) {
        self.uuids.get_or_init(|| ());
    }

    /// Records that the statement reads a table through its connector.
    pub fn add_read(&self, table: &table::TableDescriptor) {
        let mut read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        if !read.contains(table) {
            read.push(table.clone());
        }
    }

    /// Returns those tables, each once for each set of hints.
    pub fn sources(&self) -> Vec<table::TableDescriptor> {
        self.read.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the names of those tables, sorted.
    pub fn tables_read(&self) -> Vec<String> {
        let paths = BTreeSet::from_iter(self.sources().into_iter().map(|table| table.path));
        paths.iter().map(ToString::to_string).collect()
    }

    /// Returns the type of each output column of an analyzed plan.
    pub fn columns(&self, plan: &LogicalPlan) -> Vec<SqlType> {
        let fields = plan.schema().fields().iter().zip(self.outputs(plan));
        fields.map(|(field, found)| widest(field.data_type()).limited_to(&[&found])).collect()
    }

    /// Returns the type of an expression over the columns of `schema`, which have the given `types`.
    pub fn expression(&self, expr: &Expr, schema: &DFSchema, types: &[SqlType]) -> SqlType {
        let columns = schema.columns().into_iter().zip(types.iter().cloned()).collect();
        Scope::new(self, schema.clone(), columns).type_of(expr)
    }

    /// Returns the columns that the expressions of `plan` can refer to.
    pub(super) fn scope(&self, plan: &LogicalPlan) -> Scope<'_> {
        let inputs = plan.inputs();
        let columns =
            inputs.iter().flat_map(|input| input.schema().columns().into_iter().zip(self.outputs(input)));
        Scope::new(self, merge_schema(&inputs), columns.collect())
    }

    /// Like `columns`, but a bare `NULL` stays untyped, so that it widens no other branch of a union.
    fn outputs(&self, plan: &LogicalPlan) -> Vec<SqlType> {
        let rows: Vec<Vec<SqlType>> = match plan {
            LogicalPlan::TableScan(scan) => self.scanned(scan).into_iter().collect(),
            LogicalPlan::Projection(projection) => return self.scope(plan).types(&projection.expr),
            LogicalPlan::SubqueryAlias(alias) => return self.cached_outputs(&alias.input),
            LogicalPlan::Extension(_) if let Some(view) = BoundView::of(plan) => {
                return self.outputs(&view.plan);
            }
            LogicalPlan::Subquery(subquery) => return self.outputs(&subquery.subquery),
            LogicalPlan::Union(_) | LogicalPlan::RecursiveQuery(_) => {
                plan.inputs().into_iter().map(|input| self.outputs(input)).collect()
            }
            LogicalPlan::Values(values) => {
                let scope = self.scope(plan);
                values.values.iter().map(|row| scope.types(row)).collect()
            }
            _ => vec![self.computed(plan)],
        };
        let fields = plan.schema().fields().iter().enumerate();
        let column = |position| rows.iter().filter_map(|row| row.get(position)).collect::<Vec<&SqlType>>();
        fields.map(|(position, field)| widest(field.data_type()).limited_to(&column(position))).collect()
    }

    fn cached_outputs(&self, plan: &Arc<LogicalPlan>) -> Vec<SqlType> {
        let derived = || self.derived.lock().unwrap_or_else(PoisonError::into_inner);
        let address = Arc::as_ptr(plan).addr();
        if let Some(known) = derived().get(&address) {
            return known.types.clone();
        }
        let types = self.outputs(plan);
        derived().insert(address, DerivedTypes { _plan: Arc::downgrade(plan), types: types.clone() });
        types
    }

    fn scanned(&self, scan: &TableScan) -> Option<Vec<SqlType>> {
        let provider = source_as_provider(&scan.source).ok()?;
        let tables = self.tables.lock().unwrap_or_else(PoisonError::into_inner);
        let columns = &tables.iter().find(|table| Arc::ptr_eq(&table.provider, &provider))?.columns;
        let declared: HashMap<_, _> = columns.iter().map(|it| (&it.name, &it.data_type)).collect();
        scan.projected_schema.fields().iter().map(|field| declared.get(field.name())?.parse().ok()).collect()
    }

    /// Types the columns of an operator that forwards some input columns by name and computes the others.
    fn computed(&self, plan: &LogicalPlan) -> Vec<SqlType> {
        let scope = self.scope(plan);
        let mut types: Vec<SqlType> = plan
            .schema()
            .columns()
            .iter()
            .map(|column| scope.column(column).unwrap_or(SqlType::Null))
            .collect();
        let (first, last) = match plan {
            LogicalPlan::Aggregate(aggregate) => {
                (grouping_set_to_exprlist(&aggregate.group_expr).unwrap_or_default(), &aggregate.aggr_expr)
            }
            LogicalPlan::Window(window) => (Vec::new(), &window.window_expr),
            LogicalPlan::Unnest(unnest) => {
                let sources = unnest.dependency_indices.iter().filter_map(|index| scope.columns.get(*index));
                let fields = plan.schema().fields().iter().zip(sources);
                return fields
                    .map(|(field, (column, source))| match unnest.exec_columns.contains(column) {
                        true => inherit(&widest(field.data_type()), std::slice::from_ref(source)),
                        false => source.clone(),
                    })
                    .collect();
            }
            LogicalPlan::Extension(Extension { node }) => {
                if let Some(matches) = node.as_any().downcast_ref::<AnalyzedMatch>() {
                    let type_of = |index| Some(scope.columns.get(matches.source_of(index)?)?.1.clone());
                    return (0..types.len()).map(|index| type_of(index).unwrap_or(SqlType::Null)).collect();
                }
                return node
                    .as_any()
                    .downcast_ref()
                    .map_or(types, |matches: &MatchRecognizeNode| matches.types.clone());
            }
            _ => return types,
        };
        types.iter_mut().zip(first).for_each(|(slot, expr)| *slot = scope.type_of(expr));
        types.iter_mut().rev().zip(last.iter().rev()).for_each(|(slot, expr)| *slot = scope.type_of(expr));
        types
    }
}

/// The input columns of one operator, with their declared types.
pub(super) struct Scope<'a> {
    tables: &'a DeclaredTypes,
    schema: DFSchema,
    columns: Vec<(Column, SqlType)>,
    /// The position in `columns` for each name, or `None` if several have it.
    positions: HashMap<String, Option<usize>>,
    outer: &'a [(Column, SqlType)],
}

impl<'a> Scope<'a> {
    fn new(tables: &'a DeclaredTypes, schema: DFSchema, columns: Vec<(Column, SqlType)>) -> Self {
        let mut positions = HashMap::with_capacity(columns.len());
        for (at, (column, _)) in columns.iter().enumerate() {
            positions.entry(column.name.clone()).and_modify(|known| *known = None).or_insert(Some(at));
        }
        Self { tables, schema, columns, positions, outer: &[] }
    }

    /// Adds the columns of the enclosing queries.
    pub fn within(self, outer: &'a [(Column, SqlType)]) -> Self {
        Self { outer, ..self }
    }

    /// Returns the columns that a subquery can refer to, the innermost first.
    pub fn visible(&self) -> Vec<(Column, SqlType)> {
        [&self.columns[..], self.outer].concat()
    }

    /// Returns the declared type of an expression.
    pub fn type_of(&self, expr: &Expr) -> SqlType {
        let stored = || expr.get_type(&self.schema).map_or(SqlType::Null, |data_type| widest(&data_type));
        if let Some((TypedCall::Fit | TypedCall::Declare, _, declared)) = TypedCall::parts(expr) {
            return declared;
        }
        if let Some(value) = checked_value(expr) {
            return self.type_of(value);
        }
        if let Some((value, ..)) = cast_parts(expr) {
            let is_null = value.get_type(&self.schema).is_ok_and(|data_type| data_type.is_null());
            return if is_null { SqlType::Null } else { stored() };
        }
        match expr {
            Expr::Alias(alias) => self.type_of(&alias.expr),
            Expr::Column(column) => self.column(column).unwrap_or_else(stored),
            Expr::OuterReferenceColumn(_, column) => {
                let found = self.outer.iter().find(|(known, _)| known == column);
                found.map_or_else(stored, |(_, declared)| declared.clone())
            }
            Expr::Literal(value, _) if value.is_null() => SqlType::Null,
            Expr::ScalarSubquery(query) => self.tables.columns(&query.subquery).pop().unwrap_or_else(stored),
            Expr::Case(case) => {
                let branches = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
                self.one_of(&stored(), branches.map(AsRef::as_ref))
            }
            Expr::BinaryExpr(binary) => match stored() {
                time if time.second_digits().is_some() => {
                    inherit(&time, &self.types([&*binary.left, &*binary.right]))
                }
                other => other,
            },
            Expr::ScalarFunction(call) => self.result(call.name(), stored(), &call.args),
            Expr::AggregateFunction(call) => self.result(call.func.name(), stored(), &call.params.args),
            Expr::WindowFunction(call) => self.result(call.fun.name(), stored(), &call.params.args),
            _ => stored(),
        }
    }

    fn result(&self, function: &str, stored: SqlType, arguments: &[Expr]) -> SqlType {
        match (function, arguments) {
            ("current_time" | "localtime", _) => SqlType::Time(0),
            ("coalesce" | "ifnull" | "min" | "max", _) => self.one_of(&stored, arguments),
            ("timestampadd" | "timestampadd_time", [unit, ..]) if is_below_second(unit) => stored,
            ("nullif", [value, _]) => self.one_of(&stored, [value]),
            ("map_from_arrays", _) => {
                stored.map_children(|at, part| inherit(part, &self.types(arguments.get(at))))
            }
            ("map_value", [map, _]) => inherit(&stored, self.type_of(map).child(1).cloned().as_slice()),
            ("named_struct", _) => {
                stored.map_children(|at, field| self.one_of(field, arguments.get(2 * at + 1)))
            }
            ("get_field", [row, path @ ..]) => {
                let row = self.type_of(row);
                path.iter().try_fold(&row, field).map_or(stored, SqlType::clone)
            }
            _ => inherit(&stored, &self.types(arguments)),
        }
    }

    fn one_of<'e>(&self, stored: &SqlType, choices: impl IntoIterator<Item = &'e Expr>) -> SqlType {
        stored.limited_to(&self.types(choices).iter().collect::<Vec<_>>())
    }

    fn types<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<SqlType> {
        exprs.into_iter().map(|expr| self.type_of(expr)).collect()
    }

    fn column(&self, column: &Column) -> Option<SqlType> {
        if let Some(at) = *self.positions.get(&column.name)?
            && self.columns[at].0 == *column
        {
            return Some(self.columns[at].1.clone());
        }
        let column = Column::from(self.schema.qualified_field(self.schema.maybe_index_of_column(column)?));
        self.columns.iter().find(|(known, _)| *known == column).map(|(_, declared)| declared.clone())
    }
}

fn is_below_second(unit: &Expr) -> bool {
    let name = unit.as_literal().and_then(|name| name.try_as_str()?).unwrap_or_default().to_uppercase();
    ["MILLI", "MICRO", "NANO"].iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the type of a row's field or a map's value.
fn field<'t>(parent: &'t SqlType, name: &Expr) -> Option<&'t SqlType> {
    let SqlType::Row(fields) = parent else { return parent.child(1) };
    let name = name.as_literal()?.try_as_str()??;
    fields.iter().find(|field| field.name == name).map(|field| &field.element.sql_type)
}

/// Gives each time in a function's result the highest precision of the like times in its arguments. Lengths
/// are not inherited, because a function can make a string longer.
fn inherit(result: &SqlType, arguments: &[SqlType]) -> SqlType {
    let mut sources = Vec::new();
    if matches!(result, SqlType::Row(_)) || result.second_digits().is_some() {
        let (stored, mut pending) = (result.to_arrow(), arguments.iter().collect::<Vec<_>>());
        while let Some(argument) = pending.pop() {
            match argument.to_arrow() == stored {
                true => sources.push(argument),
                false => pending.extend(argument.children().into_iter().map(|child| &child.sql_type)),
            }
        }
    }
    match sources.is_empty() {
        true => result.map_children(|_, child| inherit(child, arguments)),
        false => result.limited_to(&sources).without_lengths(),
    }
}

fn widest(data_type: &DataType) -> SqlType {
    SqlType::from_arrow(data_type).unwrap_or(SqlType::Null)
}
