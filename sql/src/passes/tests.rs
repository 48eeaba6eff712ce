//! Compares plans and rows with those of DataFusion's own runs of all rules.

use arrow::util::pretty::pretty_format_batches;
use datafusion::{physical_plan::collect, prelude::SessionContext};
use thalweg_plan::session_config::session_state;

use super::*;

fn list(item: &str, separator: &str) -> String {
    Vec::from_iter((0..70).map(|at| item.replace('#', &at.to_string()))).join(separator)
}

async fn state_after(definition: &str) -> SessionState {
    let context = SessionContext::new_with_state(session_state(&Default::default(), Default::default(), 2));
    context.sql(definition).await.unwrap();
    context.state()
}

#[tokio::test]
async fn omitted_rules_and_passes_would_change_nothing() {
    for data_type in ["BIGINT", "DOUBLE"] {
        let state = state_after(&format!("CREATE TABLE w ({})", list(&format!("c# {data_type}"), ","))).await;
        for (sql, needs_one_pass) in [
            (format!("SELECT {} FROM w", list("sum(c#) AS s#", ",")), true),
            (format!("SELECT c0 + c1 AS g, {} FROM w GROUP BY 1 ORDER BY g", list("max(c#)", ",")), true),
            (format!("SELECT {} FROM w WHERE c0 > 1 ORDER BY d1 LIMIT 3", list("c# + 1 AS d#", ",")), true),
            (format!("SELECT {} FROM w JOIN w AS v ON w.c0 = v.c1", list("v.c#", ",")), false),
            (format!("SELECT (SELECT 1), {} FROM w", list("c#", ",")), false),
        ] {
            let plan = state.create_logical_plan(&sql).await.unwrap();
            let survey = Survey::of(&plan).unwrap();
            assert_eq!(survey.needs_one_pass(), needs_one_pass, "{sql}");
            assert_eq!(survey.needs("eliminate_join"), !needs_one_pass, "{sql}");
            let expected = state.optimize(&plan).unwrap().display_indent_schema().to_string();
            assert_eq!(optimize(plan, &state).unwrap().display_indent_schema().to_string(), expected);
        }
    }
}

#[tokio::test]
async fn disjoint_inputs_of_a_union_share_scans() {
    let rows = "(0, 3, 1), (1, 4, 1), (2, NULL, 1), (2, 5, 2), (NULL, 6, 1), (69, 7, 1), (70, 8, 1)";
    let state = state_after(&format!("CREATE TABLE t (k BIGINT, v BIGINT, z BIGINT) AS VALUES {rows}")).await;
    for (input, rest, scans) in [
        ("v + 1# AS a, 'n#' AS b FROM t WHERE k = #", "", 4),
        ("v AS a, k AS b FROM t AS s WHERE z = 1 AND k = # AND v > 3", "", 4),
        // `v * 1` is simplified to another form.
        ("v * # AS a, k AS b FROM t WHERE k = #", "", 5),
        ("v AS a, # AS b FROM t WHERE k = # / 2", "", 70),
        ("v AS a, # AS b FROM t WHERE k = # AND z = #", "", 70),
        ("v AS a, # AS b FROM t WHERE k = #", "WHERE b < 3", 3),
    ] {
        let sql =
            format!("SELECT * FROM (SELECT {}) {rest} ORDER BY a, b", list(input, " UNION ALL SELECT "));
        let plan = crate::deep_stack::run(state.create_logical_plan(&sql)).await.unwrap();
        let plans =
            crate::deep_stack::call(|| [state.optimize(&plan).unwrap(), optimize(plan, &state).unwrap()]);
        assert_eq!(plans[1].to_string().matches("TableScan").count(), scans, "{input}");
        let mut answers = Vec::new();
        for plan in plans {
            let physical = state.query_planner().create_physical_plan(&plan, &state).await.unwrap();
            let batches = collect(physical, state.task_ctx()).await.unwrap();
            answers.push(pretty_format_batches(&batches).unwrap().to_string());
        }
        assert_eq!(answers[0], answers[1], "{input}");
    }
}
