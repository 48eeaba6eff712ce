//! Checks the rewritten steps against DataFusion's run of the plan.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch, StringViewArray, StructArray},
    compute::concat_batches,
};
use datafusion::{
    common::DFSchema,
    datasource::memory::MemorySourceConfig,
    physical_plan::{
        ExecutionPlan, collect, empty::EmptyExec, filter::FilterExec, projection::ProjectionExec,
    },
    prelude::SessionContext,
};

use super::{Calc, step::Step};

fn input() -> RecordBatch {
    let numbers: ArrayRef = Arc::new(Int64Array::from(vec![Some(0), None, Some(2), Some(3), Some(-4)]));
    let texts: ArrayRef =
        Arc::new(StringViewArray::from(vec![Some("A"), Some("b"), None, Some("C"), Some("")]));
    let row = StructArray::try_from(vec![("a", Arc::clone(&numbers)), ("b", Arc::clone(&texts))]).unwrap();
    RecordBatch::try_from_iter([("n", numbers), ("t", texts), ("r", Arc::new(row))]).unwrap()
}

/// A step is `WHERE condition`, or a list such as `n + 1 AS m; t AS t`.
fn plan(mut plan: Arc<dyn ExecutionPlan>, steps: &[&str]) -> Arc<dyn ExecutionPlan> {
    let context = SessionContext::new();
    for step in steps {
        let schema = DFSchema::try_from(plan.schema()).unwrap();
        let parse =
            |sql| context.create_physical_expr(context.parse_sql_expr(sql, &schema).unwrap(), &schema);
        plan = match step.strip_prefix("WHERE ") {
            Some(condition) => Arc::new(FilterExec::try_new(parse(condition).unwrap(), plan).unwrap()),
            None => {
                let columns = step.split("; ").map(|column| column.rsplit_once(" AS ").unwrap());
                let columns = columns.map(|(sql, name)| (parse(sql).unwrap(), name.to_owned()));
                Arc::new(ProjectionExec::try_new(columns, plan).unwrap())
            }
        };
    }
    plan
}

/// Checks the result, and returns the text of the steps.
async fn rewritten(steps: &[&str]) -> String {
    let input = input();
    let source = MemorySourceConfig::try_new_exec(&[vec![input.clone()]], input.schema(), None).unwrap();
    let theirs = plan(source, steps);
    let expected = collect(Arc::clone(&theirs), SessionContext::new().task_ctx()).await.unwrap();
    let calc = Calc::of(&plan(Arc::new(EmptyExec::new(input.schema())), steps)).unwrap();
    assert_eq!(calc.apply(input).unwrap(), Some(concat_batches(&theirs.schema(), &expected).unwrap()));
    let text = |step: &Step| {
        let (condition, projection) = match step {
            Step::Filter { predicate, kept } => (format!("WHERE {predicate} KEEP "), kept),
            Step::Project(projection) => (String::new(), projection),
        };
        condition + &projection.exprs.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
    };
    calc.steps.iter().map(text).collect::<Vec<_>>().join("\n")
}

#[tokio::test]
async fn a_filter_copies_only_the_fields_that_are_read() {
    let text = rewritten(&["WHERE n > 0", "r AS s; t AS t", "s['a'] AS a", "a + a AS twice"]).await;
    assert!(text.starts_with("WHERE n@0 > 0 KEEP get_field(r@2, a)\n"), "{text}");
    assert_eq!(text.lines().count(), 2, "{text}");
    rewritten(&["WHERE n > 0", "1 AS one"]).await;
    rewritten(&["r AS r; n AS n", "WHERE n > -9", "WHERE r['b'] <> 'A'"]).await;
}

#[tokio::test]
async fn a_call_of_a_filter_is_not_made_again() {
    let filter = "WHERE lower(t) <> upper(t) OR n = 2";
    let last = "CASE WHEN m > 0 THEN lower(u) ELSE upper(u) END AS v";
    let text = rewritten(&[filter, "t AS u; n AS n; upper(t) AS w", "u AS u; n + 1 AS m", last]).await;
    assert_eq!((text.matches("lower(").count(), text.matches("upper(").count()), (1, 1), "{text}");
    // The second `t` is another column.
    rewritten(&[filter, "t || 'X' AS t", "lower(t) AS t"]).await;
}

#[tokio::test]
async fn a_call_that_may_be_skipped_is_not_made_early() {
    let guarded = "WHERE CASE WHEN n <> 0 THEN abs(6 / n) > 1 END";
    let text = rewritten(&[guarded, "abs(6 / n) AS part"]).await;
    assert_eq!(text.matches("abs(").count(), 2, "{text}");
    let text = rewritten(&["WHERE random() < 2", "random() < 2 AS again"]).await;
    assert_eq!(text.matches("random(").count(), 2, "{text}");
}
