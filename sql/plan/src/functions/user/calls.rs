//! The analyzer rule for calls of users' functions: casts their arguments, and inlines SQL functions.
//!
//! A volatile argument that the body reads twice is computed by a projection below, so that both see one
//! value. In a select list, so is an argument that calls a user's function.

use std::sync::Arc;

use datafusion::{
    common::{
        Column, DFSchema, Result,
        config::ConfigOptions,
        plan_err,
        tree_node::{Transformed, TreeNodeRecursion},
    },
    logical_expr::{
        Expr, ExprSchemable as _, LogicalPlan, Projection, WindowFunctionDefinition,
        expr_rewriter::NamePreserver, utils::merge_schema,
    },
    optimizer::AnalyzerRule,
};

use super::{
    external::{ExternalFunction, calls_user},
    lazy_columns::{LazyColumns, append_column, reads_only_row},
    overloads::Overloads,
    sql::SqlFunction,
};
use crate::{
    functions::{conversion::cast_expr, declared::TypedCall},
    sql_type::SqlType,
    tree::{LogicalTree as _, Tree as _},
};

/// The most terms that one call in a query may produce, counted at each level of functions that call others.
const TERMS_MAX: usize = 20_000;
/// The parser's limit on an expression. Planning time grows faster than the square of the depth.
const DEPTH_MAX: usize = 1_000;

/// Must run after type coercion, which settles the types of the arguments.
#[derive(Debug, Default)]
pub struct UserCalls {
    /// Whether `table.exec.legacy-plan` applies.
    pub is_legacy: bool,
}

impl AnalyzerRule for UserCalls {
    fn name(&self) -> &str {
        "user_calls"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut is_changed = false;
        let plan = plan.rewrite_plans_up(|node| {
            // An inlined expression may be NOT NULL where the call was not.
            let node =
                rewrite_node(if is_changed { node.recompute_schema()? } else { node }, self.is_legacy)?;
            is_changed |= node.transformed;
            Ok(node)
        });
        Ok(plan?.data)
    }
}

fn rewrite_node(node: LogicalPlan, is_legacy: bool) -> Result<Transformed<LogicalPlan>> {
    let mut has_call = false;
    node.visit_expressions(|expr| {
        has_call |= expr.exists(|part| Ok(overloads_of(part).is_some()))?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    if !has_call {
        return Ok(Transformed::no(node));
    }
    use LogicalPlan::{Aggregate, Filter, Sort, Window};
    let can_compute_below =
        matches!(node, LogicalPlan::Projection(_) | Aggregate(_) | Filter(_) | Sort(_) | Window(_));
    // A condition may become a join's key, and the expressions of `MATCH_RECOGNIZE` must stay together.
    let shares_user_calls = !is_legacy
        && matches!(&node, LogicalPlan::Projection(it)
            if it.expr.iter().all(reads_only_row) && !matches!(*it.input, LogicalPlan::Extension(_)));
    let is_condition = matches!(node, Filter(_));
    let schema = merge_schema(&node.inputs());
    let lazy = LazyColumns::new(format!("__argument_{}_", schema.fields().len()));
    let mut rewriter = Rewriter {
        schema,
        can_compute_below,
        shares_user_calls,
        is_legacy,
        below: Vec::new(),
        lazy,
        terms: 0,
    };
    let (names, columns) = (NamePreserver::new(&node), node.schema().columns());
    let node = node.rewrite_expressions(|expr| {
        let name = names.save(&expr);
        let rewritten = expr.transform_up(|part| {
            rewriter.terms = 0;
            rewriter.call(part)
        });
        rewritten?.map_data(|expr| Ok(name.restore(rewriter.lazy.resolve(expr, is_condition)?)))
    })?;
    node.map_data(|node| {
        let node = node.map_children(|input| {
            let extended = rewriter.below.drain(..).try_fold(input, append_column)?;
            rewriter.lazy.append_to(extended).map(Transformed::yes)
        })?;
        let node = node.data.recompute_schema()?;
        if node.schema().fields().len() == columns.len() { Ok(node) } else { project(node, columns) }
    })
}

fn project(input: LogicalPlan, columns: Vec<Column>) -> Result<LogicalPlan> {
    let values = columns.into_iter().map(Expr::Column).collect();
    Projection::try_new(values, Arc::new(input)).map(LogicalPlan::Projection)
}

fn overloads_of(expr: &Expr) -> Option<&Overloads> {
    let external = match expr {
        Expr::ScalarFunction(call) => match call.func.inner().downcast_ref::<SqlFunction>() {
            Some(function) => return Some(&function.overloads),
            None => ExternalFunction::of_scalar(&call.func).filter(|function| !function.reads_arrays()),
        },
        Expr::AggregateFunction(call) => ExternalFunction::of_aggregate(&call.func),
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::AggregateUDF(function) => ExternalFunction::of_aggregate(function),
            WindowFunctionDefinition::WindowUDF(_) => None,
        },
        _ => None,
    };
    external.map(|function| &function.overloads)
}

/// Rewrites the calls of one operator.
struct Rewriter {
    /// The input columns, and those of `below` and `lazy`.
    schema: DFSchema,
    can_compute_below: bool,
    shares_user_calls: bool,
    is_legacy: bool,
    /// The arguments to compute first, with their names. Each may read the earlier ones.
    below: Vec<Expr>,
    /// The arguments to compute only for the rows that reach their call.
    lazy: LazyColumns,
    terms: usize,
}

impl Rewriter {
    fn call(&mut self, mut expr: Expr) -> Result<Transformed<Expr>> {
        let Some(overloads) = overloads_of(&expr).cloned() else { return Ok(Transformed::no(expr)) };
        let arguments = match &mut expr {
            Expr::ScalarFunction(call) => &mut call.args,
            Expr::AggregateFunction(call) => &mut call.params.args,
            Expr::WindowFunction(call) => &mut call.params.args,
            _ => return Ok(Transformed::no(expr)),
        };
        let given =
            arguments.iter().map(|argument| argument.get_type(&self.schema)).collect::<Result<Vec<_>>>()?;
        let targets = overloads.choose(&given)?.arguments;
        let mut is_cast = false;
        for ((argument, given), target) in arguments.iter_mut().zip(&given).zip(&targets) {
            if *given != target.to_arrow() {
                let place = format!("a parameter of `{}`", overloads.name());
                let (value, given) = TypedCall::narrow(std::mem::take(argument), given, target, &place)?;
                let source = SqlType::from_arrow(&given).unwrap_or(SqlType::Null);
                let value =
                    TypedCall::RefuseLoss.before_cast(value, &source, &target.without_lengths(), &place);
                *argument = cast_expr(value, &given, &target.to_arrow())?;
                is_cast = true;
            }
        }
        if let Expr::ScalarFunction(call) = &mut expr
            && let Some(function) = call.func.inner().downcast_ref::<SqlFunction>()
        {
            let fitted =
                call.args.drain(..).zip(&targets).map(|(argument, target)| match target.has_limits() {
                    true => TypedCall::Fit.on(argument, target),
                    false => argument,
                });
            return self.inline(call.func.name(), function, fitted.collect()).map(Transformed::yes);
        }
        Ok(Transformed::new_transformed(expr, is_cast))
    }

    fn inline(&mut self, name: &str, function: &SqlFunction, mut arguments: Vec<Expr>) -> Result<Expr> {
        let reads = function.body.column_refs_counts();
        for (parameter, argument) in function.parameters.iter().zip(&mut arguments) {
            let count = reads.get(&Column::new_unqualified(parameter)).copied().unwrap_or(0);
            if count > 1 && (argument.is_volatile() || self.shares_user_calls && calls_user(argument)) {
                *argument = self.compute_below(name, std::mem::take(argument))?;
            }
            self.count(name, terms(argument)? * count)?;
        }
        self.count(name, terms(&function.body)?)?;
        let inlined = function.body.clone().transform_up(|part| {
            let is_read =
                |parameter: &String| part.try_as_col().is_some_and(|column| column.name == *parameter);
            match function.parameters.iter().position(is_read) {
                Some(position) => Ok(Transformed::yes(arguments[position].clone())),
                None => self.call(part),
            }
        });
        let inlined = inlined?.data;
        if depth(&inlined)? > DEPTH_MAX {
            return plan_err!(
                "inlining function `{name}` makes an expression more than {DEPTH_MAX} levels deep: compute \
                 it in steps that are written to tables"
            );
        }
        Ok(inlined)
    }

    fn compute_below(&mut self, name: &str, argument: Expr) -> Result<Expr> {
        if !self.can_compute_below {
            return plan_err!(
                "function `{name}` reads a nondeterministic argument more than once, which is not possible \
                 in this clause: compute the argument in a subquery"
            );
        }
        let column = Column::new_unqualified(format!("__argument_{}", self.schema.fields().len()));
        let value = argument.alias(&column.name);
        let added = DFSchema::new_with_metadata(vec![value.to_field(&self.schema)?], Default::default())?;
        self.schema.merge(&added);
        if !self.is_legacy && (value.any_column_refs() || calls_user(&value)) {
            self.lazy.define(Expr::Column(column.clone()), value.unalias());
        } else {
            self.below.push(value);
        }
        Ok(Expr::Column(column))
    }

    fn count(&mut self, name: &str, terms: usize) -> Result<()> {
        self.terms += terms;
        if self.terms > TERMS_MAX {
            return plan_err!(
                "inlining function `{name}` makes an expression of more than {TERMS_MAX} terms: compute \
                 inner calls in a subquery"
            );
        }
        Ok(())
    }
}

fn terms(expr: &Expr) -> Result<usize> {
    let mut count = 0;
    expr.apply(|_| {
        count += 1;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(count)
}

fn depth(expr: &Expr) -> Result<usize> {
    let mut deepest = 0;
    expr.apply_children(|operand| {
        deepest = deepest.max(depth(operand)?);
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(deepest + 1)
}
