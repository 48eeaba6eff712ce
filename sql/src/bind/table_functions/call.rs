//! The arguments of a table function's call, by the names of its parameters.

use datafusion::{
    common::{Column, DFSchema, Result},
    error::DataFusionError,
    logical_expr::{LogicalPlan, planner::RelationPlannerContext},
};
use sqlparser::ast::{
    Expr as SqlExpr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName,
    Spanned as _, TableAlias, TableFactor,
};
use thalweg_graph::{
    SqlError,
    sql_error::{Position, SqlErrorCode},
    table::nearest,
};

use crate::parser::dialect::TABLE_ARGUMENT;

/// A function's name and the names of its parameters, in positional order. The first is the table.
pub struct Signature {
    pub name: &'static str,
    pub parameters: &'static [&'static str],
}

/// A call whose arguments all belong to parameters.
pub struct Call {
    pub name: &'static str,
    parameters: &'static [&'static str],
    position: Position,
    arguments: Vec<(&'static str, SqlExpr)>,
}

impl Call {
    /// Returns the call and its alias, if the relation calls a function that has a signature.
    pub fn of(
        relation: &TableFactor,
        signature_of: fn(&ObjectName) -> Option<&'static Signature>,
    ) -> Result<Option<(Self, Option<TableAlias>)>> {
        let (name, arguments, alias) = match relation {
            TableFactor::TableFunction { expr: SqlExpr::Function(function), alias } => {
                let FunctionArguments::List(list) = &function.args else { return Ok(None) };
                (&function.name, &list.args, alias)
            }
            TableFactor::Table { name, args: Some(arguments), alias, .. } => (name, &arguments.args, alias),
            TableFactor::Function { name, args, alias, .. } => (name, args, alias),
            _ => return Ok(None),
        };
        let Some(Signature { name: known, parameters }) = signature_of(name) else { return Ok(None) };
        let start = name.span().start;
        let position = Position { line: start.line, column: start.column };
        let mut call = Self { name: known, parameters, position, arguments: Vec::new() };
        let mut positional = parameters.iter().copied();
        for argument in arguments {
            let (parameter, expr) = match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => {
                    let too_many = || call.invalid(format!("`{known}` was given too many arguments"));
                    (positional.next().ok_or_else(too_many)?, expr)
                }
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(expr), .. } => {
                    (call.parameter(name)?, expr)
                }
                other => return Err(call.invalid(format!("`{other}` cannot be an argument of `{known}`"))),
            };
            if call.find(parameter).is_some() {
                return Err(call.invalid(format!("`{known}` was given its argument `{parameter}` twice")));
            }
            call.arguments.push((parameter, expr.clone()));
        }
        Ok(Some((call, alias.clone())))
    }

    /// Returns an optional argument.
    pub fn find(&self, parameter: &str) -> Option<&SqlExpr> {
        self.arguments.iter().find(|(known, _)| *known == parameter).map(|(_, expr)| expr)
    }

    /// Returns a required argument.
    pub fn argument(&self, parameter: &str) -> Result<&SqlExpr> {
        let advice = match parameter {
            "ENDS" => ": add `DESCRIPTOR(source, target)`",
            "ARGS" => ": add `DESCRIPTOR(column, ...)` with the model's inputs",
            "LABEL" => ": add `DESCRIPTOR(column)`",
            _ => "",
        };
        self.find(parameter)
            .ok_or_else(|| self.invalid(format!("`{}` lacks its argument `{parameter}`{advice}", self.name)))
    }

    /// Plans the first argument, which is `TABLE t` or a subquery.
    pub fn table(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        let data = self.argument(self.parameters[0])?;
        match table_argument(data).map(table_factor).or_else(|| subquery_argument(data)) {
            Some(relation) => context.plan(relation),
            None => Err(self.invalid(format!("`{}` needs `TABLE t` as its first argument", self.name))),
        }
    }

    /// Like [`table`](Self::table), for a function that cannot run once for each partition.
    pub fn unpartitioned_table(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        let data = self.argument(self.parameters[0])?;
        if let SqlExpr::Function(table) = data
            && table_argument(data).is_some()
            && positional_arguments(table).len() > 1
        {
            let message = format!("`{}` takes its table as a whole: remove `PARTITION BY`", self.name);
            return Err(self.invalid(message));
        }
        self.table(context)
    }

    /// Returns the names in an argument of the form `DESCRIPTOR(a, b)`.
    pub fn descriptor(&self, parameter: &str) -> Result<Vec<&Ident>> {
        let names = match self.argument(parameter)? {
            SqlExpr::Function(call) if call.name.to_string().eq_ignore_ascii_case("DESCRIPTOR") => {
                let names = positional_arguments(call).into_iter().map(|name| match name {
                    SqlExpr::Identifier(name) => Some(name),
                    _ => None,
                });
                names.collect()
            }
            _ => None,
        };
        let message =
            || format!("argument `{parameter}` of `{}` must be `DESCRIPTOR(column, ...)`", self.name);
        names.ok_or_else(|| self.invalid(message()))
    }

    /// Finds a column of the table.
    pub fn column(&self, ident: &Ident, schema: &DFSchema) -> Result<Column> {
        if let Ok((qualifier, field)) = schema.qualified_field_with_unqualified_name(&ident.value) {
            return Ok((qualifier, field).into());
        }
        let names = schema.fields().iter().map(|field| field.name().as_str());
        let suggestion =
            nearest(&ident.value, names).map(|suggestion| format!("; did you mean `{suggestion}`?"));
        let message = format!("there is no column `{}`{}", ident.value, suggestion.unwrap_or_default());
        let start = ident.span.start;
        let position = Position { line: start.line, column: start.column };
        let error = SqlError::new(SqlErrorCode::UnknownColumn, message).at(position);
        Err(DataFusionError::External(Box::new(error)))
    }

    /// Returns an error at the function's name.
    pub fn invalid(&self, message: String) -> DataFusionError {
        let error = SqlError::new(SqlErrorCode::Invalid, message).at(self.position);
        DataFusionError::External(Box::new(error))
    }

    fn parameter(&self, name: &Ident) -> Result<&'static str> {
        let name = name.value.to_uppercase();
        self.parameters.iter().copied().find(|known| *known == name).ok_or_else(|| {
            let similar = nearest(&name, self.parameters.iter().copied());
            let advice = similar.map(|similar| format!("; did you mean `{similar}`?")).unwrap_or_default();
            self.invalid(format!("`{}` has no argument `{name}`{advice}", self.name))
        })
    }
}

/// Returns the table name if `expr` is an argument of the form `TABLE t [PARTITION BY ..]`.
pub fn table_argument(expr: &SqlExpr) -> Option<ObjectName> {
    let SqlExpr::Function(function) = expr else { return None };
    let is_table = function.name.0.first()?.as_ident()?.value == TABLE_ARGUMENT;
    match positional_arguments(function).first() {
        Some(SqlExpr::CompoundIdentifier(idents)) if is_table => Some(ObjectName::from(idents.clone())),
        _ => None,
    }
}

/// Builds a plain reference to a table.
pub fn table_factor(name: ObjectName) -> TableFactor {
    TableFactor::Table {
        name,
        alias: None,
        args: None,
        with_hints: Vec::new(),
        version: None,
        with_ordinality: false,
        partitions: Vec::new(),
        json_path: None,
        sample: None,
        index_hints: Vec::new(),
    }
}

/// Returns the table argument if it is a subquery, which `group_windows` wraps in a call.
fn subquery_argument(expr: &SqlExpr) -> Option<TableFactor> {
    match expr {
        SqlExpr::Function(function) => subquery_argument(positional_arguments(function).first()?),
        SqlExpr::Subquery(subquery) => {
            let name = Ident::with_quote('`', "__grouped");
            let alias = TableAlias { explicit: true, name, columns: Vec::new(), at: None };
            Some(TableFactor::Derived {
                lateral: false,
                subquery: subquery.clone(),
                alias: Some(alias),
                sample: None,
            })
        }
        _ => None,
    }
}

/// Returns the positional arguments of a call.
pub fn positional_arguments(function: &Function) -> Vec<&SqlExpr> {
    let FunctionArguments::List(list) = &function.args else { return Vec::new() };
    let plain = list.args.iter().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    plain.collect()
}
