//! Plans `ML_EVALUATE` as plain aggregates over `ML_PREDICT`.
//!
//! The call is put into a query that computes the metrics. There it stands for the pairs of label and
//! prediction.

use std::{mem::replace, ops::ControlFlow};

use arrow::datatypes::DataType;
use datafusion::{
    common::{ExprSchema as _, Result},
    functions::math::expr_fn::isnan,
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, not},
};
use sqlparser::ast::{ObjectName, TableAlias, TableFactor, VisitorMut};
use thalweg_graph::RuntimeMode;
use thalweg_plan::{
    model::{self, Provider, is_same_kind},
    walk,
};

use super::{
    arguments::{CalledModel, text_of},
    predict,
};
use crate::{
    bind::{
        program::parse_query,
        table_functions::call::{Call, table_factor},
        type_name,
    },
    error::PlanError,
};

/// `MAPE` is in percent, and leaves out the labels that are 0.
const REGRESSION: &str = "
    SELECT MAP['MAE', mae, 'MSE', mse, 'RMSE', SQRT(mse), 'MAPE', 100 * mape,
        'R2', 1 - mse / NULLIF(spread, 0)] AS `result`
    FROM (
        SELECT AVG(ABS(label - prediction)) AS mae, AVG((label - prediction) * (label - prediction)) AS mse,
            AVG(ABS((label - prediction) / NULLIF(label, 0))) AS mape, VAR_POP(label) AS spread
        FROM pairs)";

/// All but the accuracy are means over the classes. Each row counts once for its label and once for its
/// prediction, so the table is read only once.
const CLASSIFICATION: &str = "
    SELECT MAP[
        'Accuracy', SUM(hits) / NULLIF(SUM(actual), 0),
        'Precision', AVG(COALESCE(hits / NULLIF(predicted, 0), 0)),
        'Recall', AVG(COALESCE(hits / NULLIF(actual, 0), 0)),
        'F1', AVG(2 * hits / NULLIF(actual + predicted, 0))] AS `result`
    FROM (
        SELECT CAST(SUM(CASE WHEN label IS NULL THEN 0 ELSE equal END) AS DOUBLE) AS hits,
            CAST(SUM(CASE WHEN label IS NULL THEN 0 ELSE total END) AS DOUBLE) AS actual,
            CAST(SUM(CASE WHEN label IS NULL THEN total ELSE 0 END) AS DOUBLE) AS predicted
        FROM (
            SELECT label, prediction, COUNT(*) AS total, SUM(is_equal) AS equal
            FROM (
                SELECT label, prediction,
                    CASE WHEN label = prediction THEN 1 ELSE CAST(0 AS BIGINT) END AS is_equal
                FROM pairs)
            GROUP BY GROUPING SETS ((label), (prediction)))
        GROUP BY COALESCE(label, prediction))";

/// Replaces the relation, which is `call`, with the query of its task.
pub fn aggregate(call: &Call, factor: &mut TableFactor) -> Result<(), PlanError> {
    let mut subquery = parse_query(if is_regression(call)? { REGRESSION } else { CLASSIFICATION })?.ast;
    let mut pairs = replace(factor, table_factor(ObjectName(Vec::new())));
    let alias = take_alias(&mut pairs);
    let _: ControlFlow<()> = walk::nodes_mut(&mut subquery, &mut Pairs(pairs));
    *factor = TableFactor::Derived { lateral: false, subquery, alias, sample: None };
    Ok(())
}

/// Returns the rows that have both a `label` and a `prediction`, which is the model's first output.
pub fn labels_and_predictions(
    call: &Call,
    input: LogicalPlan,
    model: &CalledModel,
    mode: RuntimeMode,
    is_legacy: bool,
) -> Result<LogicalPlan> {
    let [name] = call.descriptor("LABEL")?[..] else {
        return Err(call.invalid(format!("argument `LABEL` of `{}` must name one column", call.name)));
    };
    let (label, first_output) = (call.column(name, input.schema())?, input.schema().fields().len());
    let rows = predict::plan(call, input, model, mode)?;
    let (of_label, prediction) =
        (rows.schema().field_from_column(&label)?.data_type(), rows.schema().qualified_field(first_output));
    let of_prediction = prediction.1.data_type();
    let common = match (of_label, is_regression(call)?) {
        _ if model.provider == Provider::Trained && !has_label(model) => {
            return Err(
                call.invalid(format!("this model finds clusters, for which `{}` has no task", call.name))
            );
        }
        (label, true) if label.is_numeric() && of_prediction.is_numeric() => DataType::Float64,
        (_, false)
            if of_prediction.is_floating()
                && model.provider == Provider::Trained
                && rows.schema().fields().len() == first_output + 1 =>
        {
            return Err(call.invalid("this model is a regression: use the task `'regression'`".to_owned()));
        }
        (label, false) if label == of_prediction && !label.is_nested() => label.clone(),
        (label, false) if label.is_string() && of_prediction.is_string() => DataType::Utf8View,
        (label, false) if is_same_kind(label, of_prediction) && !label.is_nested() => DataType::Float64,
        _ => {
            return Err(call.invalid(format!(
                "the label `{}` is {} and the model predicts {}, but regression needs two numbers, and classification \
                 two values of one type",
                label.name,
                type_name(of_label),
                type_name(of_prediction)
            )));
        }
    };
    let [label, prediction] = [label, prediction.into()].map(Expr::Column);
    // Training skips such labels too. A prediction that is NaN is the model's fault, and must show.
    let is_labelled = if of_label.is_floating() && !is_legacy {
        not(isnan(label.clone()))
    } else {
        label.clone().is_not_null()
    };
    let is_complete = is_labelled.and(prediction.clone().is_not_null());
    let pair = [cast(label, common.clone()).alias("label"), cast(prediction, common).alias("prediction")];
    LogicalPlanBuilder::from(rows).filter(is_complete)?.project(pair)?.build()
}

fn has_label(trained: &CalledModel) -> bool {
    model::columns(&trained.descriptor).1.first().is_some_and(|output| output.name == "prediction")
}

fn is_regression(call: &Call) -> Result<bool> {
    match text_of(call.argument("TASK")?).map(str::to_lowercase).as_deref() {
        Some("regression") => Ok(true),
        Some("classification") => Ok(false),
        _ => Err(call.invalid(format!(
            "argument `TASK` of `{}` must be `'regression'` or `'classification'`",
            call.name
        ))),
    }
}

fn take_alias(call: &mut TableFactor) -> Option<TableAlias> {
    match call {
        TableFactor::Table { alias, .. }
        | TableFactor::TableFunction { alias, .. }
        | TableFactor::Function { alias, .. } => alias.take(),
        _ => None,
    }
}

/// Puts the call in the place of a query's only table.
struct Pairs(TableFactor);

impl VisitorMut for Pairs {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if !matches!(factor, TableFactor::Table { .. }) {
            return ControlFlow::Continue(());
        }
        std::mem::swap(factor, &mut self.0);
        ControlFlow::Break(())
    }
}
