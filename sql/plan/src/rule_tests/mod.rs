//! Tests that single rules change a plan but not its answer.

mod early_aggregates;
mod inner_joins;
mod partition_totals;
mod union_inputs;

use std::sync::Arc;

use datafusion::{
    arrow::{
        array::{ArrayRef, Int64Array, RecordBatch, StringArray},
        util::pretty::pretty_format_batches,
    },
    datasource::MemTable,
    execution::SessionStateBuilder,
    physical_plan::{collect, displayable},
    prelude::SessionContext,
};
use thalweg_graph::Options;

use crate::{session_config::planning_state, target::Target};

/// Creates a table with an ascending `id`, a key `k` below `keys`, an amount `v` and a `name`. All but `id` have
/// NULLs and duplicates.
fn table(rows: i64, keys: i64) -> Arc<MemTable> {
    let numbers =
        |nulls: i64, values: i64| (0..rows).map(move |row| (row % nulls != 1).then_some(row % values));
    let names = numbers(11, 4).map(|name| name.map(|name| format!("name {name}")));
    let columns: [(&str, ArrayRef); 4] = [
        ("id", Arc::new(Int64Array::from_iter_values(0..rows))),
        ("k", Arc::new(Int64Array::from_iter(numbers(13, keys)))),
        ("v", Arc::new(Int64Array::from_iter(numbers(5, 7)))),
        ("name", Arc::new(StringArray::from_iter(names))),
    ];
    let batch = RecordBatch::try_from_iter(columns).unwrap();
    Arc::new(MemTable::try_new(batch.schema(), vec![vec![batch]]).unwrap())
}

/// Returns the plan of a query over `f`, which has `rows`, and the small tables `d` and `e`. Checks that the
/// answer is the same without `rule`.
async fn checked_plan(rule: &str, rows: i64, sql: &str) -> String {
    let (mut answers, mut shown) = (Vec::new(), String::new());
    for has_rule in [false, true] {
        let state = planning_state(&Options::default(), Default::default(), Target::Embedded { threads: 2 });
        let rules = state
            .physical_optimizers()
            .iter()
            .filter(|known| has_rule || known.name() != rule)
            .cloned()
            .collect();
        let state =
            SessionStateBuilder::new_from_existing(state).with_physical_optimizer_rules(rules).build();
        let context = SessionContext::new_with_state(state);
        for (name, table) in [("f", table(rows, 30)), ("d", table(40, 25)), ("e", table(9, 6))] {
            context.register_table(name, table).unwrap();
        }
        let plan = context.sql(sql).await.unwrap().create_physical_plan().await.unwrap();
        shown = displayable(plan.as_ref()).indent(false).to_string();
        let answer =
            pretty_format_batches(&collect(plan, context.task_ctx()).await.unwrap()).unwrap().to_string();
        let mut lines: Vec<_> = answer.lines().map(str::to_owned).collect();
        lines.sort();
        answers.push(lines);
    }
    assert!(answers[0] == answers[1] && answers[0].len() > 4, "{sql}");
    shown
}
