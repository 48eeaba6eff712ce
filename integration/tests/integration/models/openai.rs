//! Tests the provider `openai` against the mock.

use std::time::Duration;

use serde_json::json;
use thalweg::{Client, Execution};
use thalweg_graph::JobId;
use thalweg_integration::{
    expect::{assert_contains, failure, text},
    wait,
};
use thalweg_sql::Session;

use super::{
    client, events,
    mock::{Fault, KEY, Mock},
    rows,
};

const ONE_ROW: &str = "SELECT answer FROM ML_PREDICT((SELECT 'hi' AS said), MODEL chat, DESCRIPTOR(said));";
const ALL_EVENTS: &str =
    "SELECT answer FROM ML_PREDICT((SELECT 'n' || CAST(n AS STRING) AS said FROM events), MODEL chat,
    DESCRIPTOR(said), MAP['max-concurrent-operations', '3']);";

/// Declares the model `chat`, which puts `>` before a text in upper case.
fn chat(mock: &Mock, options: &str) -> String {
    format!(
        "CREATE OR REPLACE MODEL chat INPUT (question STRING) OUTPUT (answer STRING)
         WITH ('provider' = 'openai', 'endpoint' = '{}/chat/completions', 'api-key' = '{KEY}',
           'model' = 'small', 'system-prompt' = '>', {options});",
        mock.url
    )
}

fn status(status: u16, code: &'static str) -> Fault {
    Fault::Status { status, code, retry_after: Some("0") }
}

async fn submit(client: &mut Client, query: &str) -> JobId {
    match client.execute(&Session::parse(query).unwrap()[0]).await.unwrap() {
        Execution::Job { job, .. } => job,
        _ => panic!("`{query}` made no job"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn chats_and_embeddings_give_the_same_rows_in_both_modes() {
    let mock = Mock::start().await;
    for mode in ["BATCH", "STREAMING"] {
        let mut client = client(mode).await;
        let options = "'temperature' = '0.5', 'top-p' = '1', 'presence-penalty' = '-1', 'stop' = 'a,b',
            'max-tokens' = '9', 'seed' = '7', 'response-format' = 'json_object'";
        assert_eq!(rows(&mut client, &(chat(&mock, options) + ONE_ROW)).await, [">HI"]);
        let expected = json!({
            "model": "small", "temperature": 0.5, "top_p": 1.0, "presence_penalty": -1.0, "stop": ["a", "b"],
            "max_tokens": 9, "seed": 7, "response_format": { "type": "json_object" },
            "messages": [{ "role": "system", "content": ">" }, { "role": "user", "content": "hi" }],
        });
        assert_eq!(Vec::from_iter(mock.take().into_iter().map(|(body, _)| body)), [expected]);

        let script = format!(
            "{} CREATE VIEW texts AS SELECT n, ts, NULLIF(REPEAT('\"', n), '\"\"') AS answer FROM events;
             CREATE MODEL vectors INPUT (a STRING) OUTPUT (vector ARRAY<FLOAT>) WITH ('provider' = 'openai',
               'endpoint' = '{}/embeddings', 'api-key' = '{KEY}', 'model' = 'small', 'dimension' = '2');
             CREATE VIEW answered AS SELECT * FROM ML_PREDICT(TABLE texts, MODEL chat, DESCRIPTOR(answer));
             CREATE VIEW embedded AS
             SELECT * FROM ML_PREDICT(TABLE answered, MODEL vectors, DESCRIPTOR(answer0));
             SELECT n, answer0, vector[2] FROM embedded WHERE n < 4",
            events(6),
            mock.url
        );
        assert_eq!(rows(&mut client, &script).await, ["1,>\",2.0", "2,NULL,NULL", "3,>\"\"\",4.0"]);
        let windows = "SELECT SUM(vector[1]) FROM TUMBLE(TABLE embedded, DESCRIPTOR(ts), INTERVAL '5' SECOND)
            WHERE answer0 <> '>\"' GROUP BY window_start, window_end";
        assert_eq!(rows(&mut client, windows).await, ["13.0", "9.0"]);
        mock.take();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cut_answer_is_a_failure_unless_the_script_asks_for_it() {
    let mock = Mock::start().await;
    let mut client = client("BATCH").await;
    for (options, reason, content, expected) in [
        ("", "length", "go", None),
        ("'max-tokens' = '1'", "length", "", None),
        ("'max-tokens' = '1', 'response-format' = 'json_object'", "length", "{", None),
        ("'response-format' = 'json_object'", "length", "{}", Some("{}")),
        ("'max-tokens' = '1'", "length", "go", Some("go")),
        ("'max-completion-tokens' = '1'", "length", "go", Some("go")),
        ("'error-handling-strategy' = 'IGNORE'", "length", "go", Some("NULL")),
        ("", "content_filter", "go", Some("NULL")),
    ] {
        let choice = json!({ "finish_reason": reason, "message": { "content": content } });
        mock.faults.lock().push_back(Fault::Body(json!({ "choices": [choice] })));
        let script = chat(&mock, options) + ONE_ROW;
        match expected {
            Some(answer) => assert_eq!(rows(&mut client, &script).await, [answer], "{options}"),
            None => assert_contains(&failure(&mut client, &script).await, &["was cut", "`max-tokens`"]),
        }
    }
    assert!(mock.take().iter().any(|(body, _)| body["max_completion_tokens"] == 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn embeddings_allow_an_empty_text_and_a_response_without_index_0() {
    let mock = Mock::start().await;
    let script = |second: &str| {
        format!(
            "SET 'parallelism.default' = '1';
             CREATE OR REPLACE MODEL vectors INPUT (a STRING) OUTPUT (vector ARRAY<FLOAT>)
             WITH ('provider' = 'openai', 'endpoint' = '{}/embeddings', 'api-key' = '{KEY}', 'model' = 's');
             SELECT n, vector[1]
             FROM ML_PREDICT((SELECT * FROM (VALUES (1, 'one'), (2, '{second}')) t (n, a)),
               MODEL vectors, DESCRIPTOR(a))",
            mock.url
        )
    };
    for mode in ["BATCH", "STREAMING"] {
        assert_eq!(rows(&mut client(mode).await, &script("")).await, ["1,3.0", "2,NULL"]);
    }
    let data = json!([{ "index": 1, "embedding": [8] }, { "embedding": [7] }]);
    mock.faults.lock().push_back(Fault::Body(json!({ "data": data })));
    assert_eq!(rows(&mut client("BATCH").await, &script("two")).await, ["1,7.0", "2,8.0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_on_a_stream_limits_the_requests() {
    let mock = Mock::start().await;
    let mut client = client("STREAMING").await;
    client.sql(&format!("{} {}", events(30), chat(&mock, ""))).await.unwrap();
    assert_eq!(rows(&mut client, &ALL_EVENTS.replace(';', " LIMIT 3 OFFSET 2")).await.len(), 3);
    assert_eq!(mock.take().len(), 5);
    assert_eq!(rows(&mut client, &ALL_EVENTS.replace(';', " WHERE answer = '>N29' LIMIT 1")).await, [">N29"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_is_retried_when_the_server_says_and_only_if_that_can_help() {
    let (mock, mut client) = (Mock::start().await, client("BATCH").await);
    let limited = Fault::Status { status: 429, code: "rate_limit_exceeded", retry_after: Some("1") };
    mock.faults.lock().extend([limited, status(503, "overloaded"), Fault::Silence]);
    assert_eq!(rows(&mut client, &(chat(&mock, "'request-timeout' = '500 ms'") + ONE_ROW)).await, [">HI"]);
    let requests = mock.take();
    assert!(requests.len() >= 4 && requests[1].1 - requests[0].1 >= Duration::from_secs(1));

    let far =
        Fault::Status { status: 429, code: "slow_down", retry_after: Some("Tue, 31 Dec 2999 23:59:59 GMT") };
    for (options, faults, reason) in [
        ("'retry-num' = '1'", vec![status(500, "a"), status(502, "b")], "failed 2 times: 502 Bad Gateway: b"),
        ("'error-handling-strategy' = 'FAILOVER'", vec![status(500, "broken")], "failed: 500"),
        ("", vec![status(429, "insufficient_quota")], "failed: 429 Too Many Requests: insufficient_quota"),
        ("", vec![far], "slow_down"),
        ("", vec![Fault::Garbage], "not in OpenAI's format"),
        ("'timeout' = '500 ms'", vec![Fault::Silence], "no response within"),
        ("'api-key' = 'sk-wrong'", vec![], "401 Unauthorized: Incorrect API key provided: Bearer ******"),
    ] {
        let count = faults.len().max(1);
        *mock.faults.lock() = faults.into();
        assert_contains(&failure(&mut client, &(chat(&mock, options) + ONE_ROW)).await, &[reason]);
        assert_eq!(mock.take().len(), count, "{reason}");
    }
    mock.faults.lock().push_back(status(400, "context_length_exceeded"));
    assert_eq!(
        rows(&mut client, &(chat(&mock, "'retry-fallback-strategy' = 'IGNORE'") + ONE_ROW)).await,
        ["NULL"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn all_subtasks_share_the_rate_limit() {
    let (mock, mut client) = (Mock::start().await, client("STREAMING").await);
    client.sql(&(events(11) + &chat(&mock, "'requests-per-minute' = '600'"))).await.unwrap();
    let start = std::time::Instant::now();
    assert_eq!(rows(&mut client, ALL_EVENTS).await.len(), 11);
    assert!(mock.take()[10].1 - start >= Duration::from_secs(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_server_delays_neither_a_savepoint_nor_a_cancellation() {
    let (mock, folder) = (Mock::start().await, tempfile::tempdir().unwrap());
    let mut client = client("STREAMING").await;
    let settings = format!(
        "SET 'parallelism.default' = '1'; SET 'execution.checkpointing.savepoint-dir' = 'file://{}';",
        folder.path().display()
    );
    client.sql(&format!("{settings} {} {}", events(20), chat(&mock, ""))).await.unwrap();
    mock.is_paused.send_replace(true);
    let is_saturated = async || Ok(mock.requests.lock().len() == 3);

    client.sql("SET 'execution.runtime-mode' = 'BATCH'").await.unwrap();
    let job = submit(&mut client, ALL_EVENTS).await;
    wait::until("the requests", is_saturated).await.unwrap();
    client.jobs().cancel(job).await.unwrap();
    client.wait(job).await.unwrap_err();
    mock.take();

    let throttled =
        "SET 'execution.runtime-mode' = 'STREAMING'; ALTER TABLE events SET ('rows-per-second' = '4')";
    client.sql(throttled).await.unwrap();
    let job = submit(&mut client, ALL_EVENTS).await;
    wait::until("the requests", is_saturated).await.unwrap();
    let savepoint = client.jobs().stop_with_savepoint(job, false).await.unwrap();
    client.wait(job).await.unwrap();
    assert_eq!(mock.take().len(), 3);

    mock.is_paused.send_replace(false);
    let restore = format!(
        "ALTER TABLE events RESET ('rows-per-second');
         SET 'execution.state-recovery.path' = '{savepoint}'; {ALL_EVENTS}"
    );
    let answers = text(&client.sql(&restore).await.unwrap());
    assert_eq!(answers, Vec::from_iter((1..=20).map(|n| format!(">N{n}"))).join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn two_statements_that_read_one_view_ask_once_about_each_row() {
    let mock = Mock::start().await;
    let statements = "CREATE VIEW judged AS SELECT * FROM
          ML_PREDICT((SELECT n, CAST(n AS STRING) AS said FROM events), MODEL chat, DESCRIPTOR(said));
        CREATE TABLE ignored (n INT) WITH ('connector' = 'blackhole');
        EXECUTE STATEMENT SET BEGIN
          INSERT INTO ignored SELECT n FROM judged WHERE n <= 4 AND answer = '>1';
          INSERT INTO ignored SELECT n FROM judged WHERE n <= 6 AND answer <> '>1';
        END";
    for mode in ["BATCH", "STREAMING"] {
        let script = format!("{} {} {statements}", events(9), chat(&mock, "'seed' = '7'"));
        client(mode).await.sql(&script).await.unwrap();
        assert_eq!(mock.take().len(), 6, "{mode}");
    }
}
