//! Binds the window table functions `TUMBLE`, `HOP`, `CUMULATE` and `SESSION`: validates their arguments and
//! builds a `WindowTableFunction` node.

use datafusion::{
    common::{Column, DFSchema, Result},
    error::DataFusionError,
    logical_expr::{
        LogicalPlan,
        planner::{PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning},
    },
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
use thalweg_plan::panes::{Panes, WindowShape};

use crate::{
    parser::dialect::TABLE_ARGUMENT,
    window::{WindowKind, interval_ms, with_windows},
};

/// The DataFusion relation planner for window table functions.
#[derive(Debug)]
pub struct WindowFunctions;

impl RelationPlanner for WindowFunctions {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let Some((call, alias)) = Call::of(&relation) else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let plan = call.plan(context)?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias))))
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

/// Returns the table argument if it is a subquery, which [`super::group_windows`] wraps in a call.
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

/// A window function's name and the names of its interval parameters, in positional order.
struct Signature {
    name: &'static str,
    intervals: &'static [&'static str],
}

const SIGNATURES: &[Signature] = &[
    Signature { name: "TUMBLE", intervals: &["SIZE"] },
    Signature { name: "HOP", intervals: &["SLIDE", "SIZE"] },
    Signature { name: "CUMULATE", intervals: &["STEP", "SIZE"] },
    Signature { name: "SESSION", intervals: &["GAP"] },
];

fn signature_of(name: &ObjectName) -> Option<&'static Signature> {
    let [part] = &name.0[..] else { return None };
    let name = &part.as_ident()?.value;
    SIGNATURES.iter().find(|signature| signature.name.eq_ignore_ascii_case(name))
}

/// Returns whether `name` is that of a window table function.
pub fn is_window_function(name: &ObjectName) -> bool {
    signature_of(name).is_some()
}

struct Call {
    signature: &'static Signature,
    position: Position,
    arguments: Vec<(String, SqlExpr)>,
}

impl Call {
    fn of(relation: &TableFactor) -> Option<(Self, Option<TableAlias>)> {
        let (name, arguments, alias) = match relation {
            TableFactor::TableFunction { expr: SqlExpr::Function(function), alias } => {
                let FunctionArguments::List(list) = &function.args else { return None };
                (&function.name, &list.args, alias)
            }
            TableFactor::Table { name, args: Some(arguments), alias, .. } => (name, &arguments.args, alias),
            TableFactor::Function { name, args, alias, .. } => (name, args, alias),
            _ => return None,
        };
        let signature = signature_of(name)?;
        let start = name.span().start;
        let position = Position { line: start.line, column: start.column };
        let mut names = ["DATA", "TIMECOL"].iter().chain(signature.intervals).chain(&["OFFSET"]);
        let arguments = arguments.iter().filter_map(|argument| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => {
                Some(((*names.next().unwrap_or(&"")).to_owned(), expr.clone()))
            }
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(expr), .. } => {
                Some((name.value.to_uppercase(), expr.clone()))
            }
            _ => None,
        });
        Some((Self { signature, position, arguments: arguments.collect() }, alias.clone()))
    }

    fn plan(&self, context: &mut dyn RelationPlannerContext) -> Result<LogicalPlan> {
        let known = ["DATA", "TIMECOL", "OFFSET"];
        for (name, _) in &self.arguments {
            if name.is_empty() {
                return Err(self.invalid(format!("`{}` was given too many arguments", self.signature.name)));
            }
            if !known.contains(&name.as_str()) && !self.signature.intervals.contains(&name.as_str()) {
                return Err(self.invalid(format!("`{}` has no argument `{name}`", self.signature.name)));
            }
        }
        let data = self.argument("DATA")?;
        let Some(relation) = table_argument(data).map(table_factor).or_else(|| subquery_argument(data))
        else {
            return Err(
                self.invalid(format!("`{}` needs `TABLE t` as its first argument", self.signature.name))
            );
        };
        let input = context.plan(relation)?;
        let time = self.time_column(input.schema())?;
        let kind = match self.signature.name {
            "TUMBLE" => {
                let size_ms = self.length(context, "SIZE")?;
                self.fixed(context, WindowShape::Tumble { size_ms })?
            }
            "HOP" => {
                let (slide_ms, size_ms) = (self.length(context, "SLIDE")?, self.length(context, "SIZE")?);
                self.fixed(context, WindowShape::Hop { slide_ms, size_ms })?
            }
            "CUMULATE" => {
                let (step_ms, max_size_ms) = self.step_and_size(context)?;
                self.fixed(context, WindowShape::Cumulate { step_ms, max_size_ms })?
            }
            _ => WindowKind::Session {
                gap_ms: self.length(context, "GAP")?,
                partition_by: self.partition_by(data, input.schema())?,
            },
        };
        with_windows(input, time, kind).map_err(|error| self.invalid(error.strip_backtrace()))
    }

    fn fixed(&self, context: &mut dyn RelationPlannerContext, shape: WindowShape) -> Result<WindowKind> {
        let offset_ms = match self.arguments.iter().any(|(name, _)| name == "OFFSET") {
            true => self.interval(context, "OFFSET")?,
            false => 0,
        };
        Ok(WindowKind::Fixed(Panes { shape, offset_ms }))
    }

    /// Returns the step and the size of `CUMULATE`, in milliseconds.
    fn step_and_size(&self, context: &mut dyn RelationPlannerContext) -> Result<(i64, i64)> {
        let (step_ms, size_ms) = (self.length(context, "STEP")?, self.length(context, "SIZE")?);
        if size_ms % step_ms != 0 {
            return Err(self.invalid(format!(
                "the `SIZE` of `CUMULATE`, {size_ms} ms, must be a multiple of its `STEP`, {step_ms} ms"
            )));
        }
        Ok((step_ms, size_ms))
    }

    fn argument(&self, name: &str) -> Result<&SqlExpr> {
        let found = self.arguments.iter().find(|(known, _)| known == name);
        found
            .map(|(_, expr)| expr)
            .ok_or_else(|| self.invalid(format!("`{}` lacks its argument `{name}`", self.signature.name)))
    }

    /// Resolves the `DESCRIPTOR(ts)` argument.
    fn time_column(&self, schema: &DFSchema) -> Result<Column> {
        let invalid = || {
            self.invalid(format!("`{}` needs `DESCRIPTOR(column)` for its time column", self.signature.name))
        };
        let SqlExpr::Function(descriptor) = self.argument("TIMECOL")? else { return Err(invalid()) };
        let named = descriptor.name.0.first().and_then(|part| part.as_ident());
        if !named.is_some_and(|ident| ident.value.eq_ignore_ascii_case("DESCRIPTOR")) {
            return Err(invalid());
        }
        let arguments = positional_arguments(descriptor);
        let [SqlExpr::Identifier(ident)] = arguments[..] else { return Err(invalid()) };
        self.column(ident, schema)
    }

    fn partition_by(&self, data: &SqlExpr, schema: &DFSchema) -> Result<Vec<Column>> {
        let SqlExpr::Function(table) = data else { return Ok(Vec::new()) };
        let keys = positional_arguments(table).into_iter().skip(1);
        let keys = keys.filter_map(|key| match key {
            SqlExpr::Identifier(ident) => Some(self.column(ident, schema)),
            _ => None,
        });
        keys.collect()
    }

    fn column(&self, ident: &Ident, schema: &DFSchema) -> Result<Column> {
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

    /// Like `interval`, but requires at least one millisecond.
    fn length(&self, context: &mut dyn RelationPlannerContext, name: &str) -> Result<i64> {
        match self.interval(context, name)? {
            ms if ms > 0 => Ok(ms),
            _ => Err(self
                .invalid(format!("argument `{name}` of `{}` must be longer than zero", self.signature.name))),
        }
    }

    /// Evaluates the interval argument `name` to milliseconds.
    fn interval(&self, context: &mut dyn RelationPlannerContext, name: &str) -> Result<i64> {
        let empty = DFSchema::empty();
        let expr = context.sql_to_expr(self.argument(name)?.clone(), &empty)?;
        interval_ms(&expr)?.ok_or_else(|| {
            self.invalid(format!(
                "argument `{name}` of `{}` must be an interval of days or less: write a literal such as \
                 `INTERVAL '10' MINUTE`",
                self.signature.name
            ))
        })
    }

    fn invalid(&self, message: String) -> DataFusionError {
        let error = SqlError::new(SqlErrorCode::Invalid, message).at(self.position);
        DataFusionError::External(Box::new(error))
    }
}

/// Returns the positional arguments of a call.
fn positional_arguments(function: &Function) -> Vec<&SqlExpr> {
    let FunctionArguments::List(list) = &function.args else { return Vec::new() };
    let plain = list.args.iter().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    plain.collect()
}
