//! Checks the types and values of expressions against results recorded from Flink 2.3 (`tests/flink/*.txt`).
//!
//! The file format is:
//!
//! - An expression is followed by Flink's result, `=> TYPE | value`.
//! - An optional third line, `!! TYPE | value`, holds our result if it differs on purpose.
//!   `docs/sql/semantics.md` gives the reasons.
//! - A query can replace the expression. Its result lists all column types, then the sorted rows separated by
//!   ` ; `.
//! - `VIEW name AS query` defines a view for the queries that follow.
//! - An expected `ERROR` matches any error. Messages are not compared.

use std::{fmt::Write, fs, ops::ControlFlow, path::Path, sync::Arc};

use datafusion::{
    arrow::{
        array::{Array, AsArray},
        compute::{self, concat_batches},
        datatypes::{DataType, Field, FieldRef},
    },
    dataframe::DataFrame,
    execution::{SessionState, SessionStateBuilder, context::SessionConfig},
    logical_expr::planner::TypePlanner,
    prelude::SessionContext,
    sql::parser::Statement,
};
use sqlparser::{ast, parser::Parser};
use thalweg_plan::{
    functions::{
        aggregate::LowerAggregates, declared::DeclaredTypes, expr_planners, is_callable,
        operators::FloatRules, register, syntax, window::ShiftDefaults,
    },
    sql_type::SqlType,
};
use thalweg_sql::parser::dialect::FlinkDialect;

#[derive(Debug)]
struct Types;

impl TypePlanner for Types {
    fn plan_type_field(&self, sql_type: &ast::DataType) -> datafusion::common::Result<Option<FieldRef>> {
        let parsed = sql_type.to_string().trim_matches('`').replace("``", "`").parse::<SqlType>().ok();
        Ok(parsed.map(|sql_type| Arc::new(Field::new("", sql_type.to_arrow(), true))))
    }
}

fn state(zone: &str) -> SessionState {
    let mut config = SessionConfig::new().with_target_partitions(1);
    config.options_mut().sql_parser.parse_float_as_decimal = true;
    config.options_mut().sql_parser.enable_ident_normalization = false;
    config.options_mut().sql_parser.default_null_ordering = "nulls_min".to_owned();
    config.options_mut().execution.time_zone = Some(zone.into());
    let mut planners = expr_planners();
    planners.insert(0, Arc::new(ShiftDefaults { reads_computed: true }));
    let mut state = SessionStateBuilder::new()
        .with_config(config)
        .with_expr_planners(planners)
        .with_type_planner(Arc::new(Types))
        .with_analyzer_rule(Arc::new(LowerAggregates { is_legacy: false }))
        .build();
    register(&mut state).expect("functions are registered");
    state
}

async fn frame(state: &SessionState, sql: &str) -> Result<DataFrame, String> {
    let mut statements = Parser::parse_sql(&FlinkDialect, sql).map_err(|error| error.to_string())?;
    let mut statement = statements.remove(0);
    syntax::rewrite(&mut statement);
    // Like the binder, reject functions that only DataFusion has.
    #[expect(clippy::disallowed_methods, reason = "not part of the binary")]
    let refused = ast::visit_expressions(&statement, |expr| match expr {
        ast::Expr::Function(function) if !is_callable(&function.name.to_string()) => {
            ControlFlow::Break(format!("{} is not a Flink function", function.name))
        }
        _ => ControlFlow::Continue(()),
    });
    if let ControlFlow::Break(refused) = refused {
        return Err(refused);
    }
    let statement = Statement::Statement(Box::new(statement));
    let plan = state.statement_to_plan(statement).await.map_err(|error| error.to_string())?;
    let plan = FloatRules { retypes: true, retypes_nested: true, kept_text: None }
        .apply(plan)
        .map_err(|error| error.to_string())?;
    let plan = state.analyzer().execute_and_check(plan, state.config_options(), |_, _| {});
    let plan = plan
        .and_then(|plan| DeclaredTypes::default().apply(plan, false))
        .map_err(|error| error.to_string())?;
    SessionContext::new_with_state(state.clone())
        .execute_logical_plan(plan)
        .await
        .map_err(|error| error.to_string())
}

async fn answer(state: &SessionState, views: &str, sql: &str) -> Result<String, String> {
    let query = match sql.starts_with("SELECT ") {
        true => format!("{views}{sql}"),
        false => format!("SELECT {sql}"),
    };
    let typed = frame(state, &query).await?;
    let (mut types, mut casts, mut names) = (vec![], vec![], vec![]);
    for (index, field) in typed.schema().fields().iter().enumerate() {
        types.push(SqlType::from_arrow(field.data_type()).map_err(|error| error.to_string())?.to_string());
        casts.push(format!("CAST(c{index} AS STRING)"));
        names.push(format!("c{index}"));
    }
    let text = match sql.starts_with("SELECT ") {
        true => {
            format!("{views}SELECT {} FROM ({sql}) AS answers ({})", casts.join(", "), names.join(", "))
        }
        false => format!("SELECT CAST({sql} AS STRING)"),
    };
    let text = frame(state, &text).await?;
    let schema = Arc::new(text.schema().as_arrow().clone());
    let batches = text.collect().await.map_err(|error| error.to_string())?;
    let batch = concat_batches(batches.first().map_or(&schema, |batch| batch.schema_ref()), &batches);
    let batch = batch.map_err(|error| error.to_string())?;
    let columns: Result<Vec<_>, _> =
        batch.columns().iter().map(|column| compute::cast(column, &DataType::Utf8)).collect();
    let columns = columns.map_err(|error| error.to_string())?;
    let value = |row: usize| {
        let values = columns.iter().map(|column| {
            let column = column.as_string::<i32>();
            if column.is_null(row) { "NULL" } else { column.value(row) }
        });
        values.collect::<Vec<_>>().join(", ")
    };
    let mut rows: Vec<String> = (0..batch.num_rows()).map(value).collect();
    rows.sort();
    Ok(format!("{} | {}", types.join(", "), rows.join(" ; ")))
}

async fn check(file: &str) {
    let path = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("tests/flink").join(file);
    let recorded = fs::read_to_string(&path).expect("the recorded answers");
    let mut state_of_zone = state("UTC");
    let mut views = String::new();
    let mut wrong = String::new();
    let mut lines = recorded.lines().filter(|line| !line.starts_with('#')).peekable();
    let mut count = 0;
    while let Some(expression) = lines.next() {
        if let Some(zone) = expression.strip_prefix("SET table.local-time-zone=") {
            state_of_zone = state(zone);
            continue;
        }
        if let Some((name, query)) = expression.strip_prefix("VIEW ").and_then(|view| view.split_once(" AS "))
        {
            views = format!("WITH {name} AS ({query}) ");
            continue;
        }
        let flink = lines.next().and_then(|line| line.trim_start().strip_prefix("=> ")).expect("an answer");
        let ours = lines.next_if(|line| line.trim_start().starts_with("!! "));
        let expected = ours.map_or(flink, |line| line.trim_start().trim_start_matches("!! "));
        let actual = answer(&state_of_zone, &views, expression).await;
        count += 1;
        let right = match &actual {
            Ok(actual) => actual == expected,
            Err(_) => expected.contains("ERROR"),
        };
        if !right {
            let actual =
                actual.unwrap_or_else(|error| format!("ERROR {}", error.lines().next().unwrap_or_default()));
            let _ = writeln!(wrong, "{expression}\n    => {expected}\n    !! {actual}");
        }
    }
    assert!(count > 0, "no answers in {file}");
    assert!(wrong.is_empty(), "{} of {count} differ in {file}:\n{wrong}", wrong.matches("\n    => ").count());
}

macro_rules! families {
    ($($family:ident)*) => {$(
        #[tokio::test]
        async fn $family() {
            check(concat!(stringify!($family), ".txt")).await;
        }
    )*};
}

families!(string math cast temporal json collection aggregate window forms);
