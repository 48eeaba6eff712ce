//! Tests oversized scripts, statements and plans. They must run, or fail quickly and name the limit.

use thalweg_integration::{deployment::Deployment, expect::text};

use super::{DEPLOYMENTS, assert_fails, session};
use crate::sql::selection::is_whole_matrix;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scripts_and_statements_of_50_mb_are_refused_at_once() {
    const BYTES: usize = 50 << 20;
    let statement =
        "SELECT 1 AS one; -- a comment that makes the script longer and longer, line after line\n";
    let long = "x".repeat(BYTES);
    let values = "(1, 'abc'), ".repeat(BYTES / 12);
    for deployment in DEPLOYMENTS {
        let (mut client, _folder) = session(deployment).await;
        for script in [
            statement.repeat(BYTES / statement.len()),
            format!("/* {long} */ SELECT 1"),
            format!("SELECT char_length('{long}')"),
            format!("SELECT count(*) FROM (VALUES {values}(2, 'x')) AS t (a, b)"),
        ] {
            assert_fails(&mut client, deployment, &script, &["script is 524", "at most 16777216"]).await;
        }
        // No statement of the script may have run. The shared cluster also lists other tests' jobs, so check
        // this only when embedded.
        if let Deployment::Embedded(_) = deployment {
            assert_eq!(client.jobs().list().await.unwrap().len(), 0, "{deployment}");
        }
        assert_eq!(text(&client.sql("SELECT 1").await.unwrap()), "1", "{deployment}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_have_a_lower_size_limit_than_scripts() {
    let comment = "x".repeat(10 << 20);
    let string = "x".repeat(3 << 20);
    for deployment in DEPLOYMENTS {
        let (mut client, _folder) = session(deployment).await;
        assert_eq!(
            text(&client.sql(&format!("/* {comment} */ SELECT 1")).await.unwrap()),
            "1",
            "{deployment}"
        );
        assert_fails(
            &mut client,
            deployment,
            &format!("SELECT 1;\n  SELECT '{string}'"),
            &["line 2, column 3", "the statement is", "2097152"],
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn excessive_nesting_is_rejected() {
    let parentheses = format!("SELECT {}1{}", "(".repeat(100_000), ")".repeat(100_000));
    let sum = format!("SELECT id{} FROM good", " + 1".repeat(10_000));
    let alternatives: Vec<String> = (0..10_000).map(|number| format!("id = {number}")).collect();
    let alternatives = format!("SELECT id FROM good WHERE {}", alternatives.join(" OR "));
    let mut computed = "SELECT id FROM good".to_owned();
    for level in 0..500 {
        computed = format!("SELECT id + 1 AS id FROM ({computed}) AS t{level} WHERE id > {level}");
    }
    for deployment in DEPLOYMENTS {
        let (mut client, _folder) = session(deployment).await;
        assert_fails(&mut client, deployment, &parentheses, &["nested too deep"]).await;
        assert_fails(&mut client, deployment, &sum, &["more than 1000 levels"]).await;
        assert_fails(&mut client, deployment, &alternatives, &["more than 1000 levels", "IN"]).await;
        assert_fails(
            &mut client,
            deployment,
            &computed,
            &["nests too deep", "write the inner part to a table"],
        )
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plans_500_operators_deep_run() {
    let mut nested = "SELECT id FROM good".to_owned();
    for level in 0..500 {
        nested = format!("SELECT id FROM ({nested}) AS t{level}");
    }
    let union = vec!["SELECT id FROM good"; 500].join(" UNION ALL ");
    let pairs: String = (1..200).map(|n| format!(" UNION SELECT {n}, {n}")).collect();
    let sum = format!("SELECT id{} FROM good WHERE id = 1", " + 1".repeat(200));
    for deployment in DEPLOYMENTS {
        let (mut client, _folder) = session(deployment).await;
        for (sql, answer) in [
            (format!("SELECT count(*) FROM ({union}) AS t"), "1500"),
            (format!("SELECT count(*) FROM ({nested}) AS t WHERE id > 1"), "2"),
            (format!("SELECT sum(a * b) FROM (SELECT 0 AS a, 1.5 AS b {pairs}) AS t"), "2646700.0"),
            (sum.clone(), "201"),
        ] {
            let rows = client
                .sql(&sql)
                .await
                .unwrap_or_else(|error| panic!("{deployment}: `{sql:.100}`: {error:#}"));
            assert_eq!(text(&rows), answer, "{deployment}: `{sql:.100}`");
        }
    }
}

/// Returns a query with `times` self-joins.
fn self_joins(times: usize) -> String {
    let joins: Vec<String> = (1..=times)
        .map(|number| format!("JOIN good g{number} ON g{}.id = g{number}.id", number - 1))
        .collect();
    format!("SELECT count(*) FROM good g0 {}", joins.join(" "))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joins_run_or_are_refused() {
    for deployment in DEPLOYMENTS {
        let (mut client, _folder) = session(deployment).await;
        assert_eq!(text(&client.sql(&self_joins(15)).await.unwrap()), "3", "{deployment}");
        // The client takes half a minute to plan this unoptimised.
        if matches!(deployment, Deployment::Embedded(_)) || is_whole_matrix() {
            assert_eq!(text(&client.sql(&self_joins(150)).await.unwrap()), "3", "{deployment}");
        }
        assert_fails(&mut client, deployment, &self_joins(500), &["the query has 500 joins, at most 200"])
            .await;
        assert_eq!(text(&client.sql("SELECT 1").await.unwrap()), "1", "{deployment}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_type_that_doubles_in_each_subquery_is_rejected() {
    let (mut client, _folder) = session(DEPLOYMENTS[0]).await;
    for doubled in ["ROW(a, a)", "MAP[a, a]"] {
        let query = (0..40)
            .fold("SELECT 1 AS a".to_owned(), |inner, _| format!("SELECT {doubled} AS a FROM ({inner})"));
        assert_fails(&mut client, DEPLOYMENTS[0], &query, &["more than 10000 fields"]).await;
    }
}
