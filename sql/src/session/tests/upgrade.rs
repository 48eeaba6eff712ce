//! Tests which edits of a query keep its state.

use thalweg_graph::{
    CheckpointId, SubtaskId, VertexId,
    checkpoint::{Aspect, OperatorState, SubtaskSnapshot},
};
use thalweg_plan::warning_log::WarningLog;

use super::*;
use crate::planner::{growing, restore, restore_outcomes};

const TABLES: &str = "
    CREATE TABLE sales (item INT, shop INT, num INT, tags ARRAY<STRING>, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
    WITH ('connector' = 'stub', 'path' = '/endless');
    CREATE TABLE items (id INT, name STRING, price INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
    WITH ('connector' = 'stub', 'path' = '/endless');
    CREATE TABLE totals (total BIGINT) WITH ('connector' = 'stub');";

const BY_ITEM: &str = "SELECT item, SUM(num) FROM sales GROUP BY item";
const TUMBLE: &str = "SELECT SUM(num) FROM TABLE(TUMBLE(TABLE sales, DESCRIPTOR(ts), INTERVAL '1' HOUR)) \
                      GROUP BY window_start, window_end";
const SESSION: &str = "SELECT window_end, num * 2 FROM \
                       TABLE(SESSION(TABLE sales PARTITION BY item, DESCRIPTOR(ts), INTERVAL '1' HOUR))";
const JOIN: &str = "SELECT s.num, i.name FROM sales s JOIN items i ON s.item = i.id";
const SELF_JOIN: &str = "SELECT SUM(a.num), MAX(a.num + b.num) FROM sales a JOIN sales b ON a.item = b.shop";
const INTERVAL_JOIN: &str = "SELECT s.num FROM sales s JOIN items i \
                             ON s.item = i.id AND s.ts BETWEEN i.ts AND i.ts + INTERVAL '1' HOUR";
const TOP_N: &str = "SELECT item, num, shop FROM \
                     (SELECT *, ROW_NUMBER() OVER (PARTITION BY item ORDER BY num DESC) AS r FROM sales) WHERE r <= 3";
const LIMIT: &str = "SELECT item, num FROM sales ORDER BY num LIMIT 5";
const OVER: &str = "SELECT item, SUM(num) OVER (PARTITION BY item ORDER BY ts ROWS 2 PRECEDING) FROM sales";
const BY_DAY: &str = "SET 'table.local-time-zone' = 'UTC'; \
                      SELECT COUNT(*) FROM sales GROUP BY DATE_FORMAT(TO_TIMESTAMP_LTZ(num, 0), 'yyyy-MM-dd')";
const NESTED: &str = "SELECT MAX(n) FROM (SELECT SUM(num) AS n FROM sales GROUP BY item)";
const MATCH: &str = "SELECT * FROM sales MATCH_RECOGNIZE (PARTITION BY item ORDER BY ts MEASURES SUM(A.num) AS total \
                     PATTERN (A{2,} B) WITHIN INTERVAL '1' HOUR DEFINE B AS B.num > 2 * A.num)";

async fn plan(script: &str) -> JobGraph {
    job(&mut session_after(TABLES).await, script).await
}

/// Returns a checkpoint in which every source and stateful operator of the job has state.
fn checkpoint(graph: &JobGraph) -> Manifest {
    let meanings = graph.state_meanings();
    let uids = meanings.iter().map(|state| state.uid.clone());
    let operators = uids.map(|uid| OperatorState { uid, value: Default::default(), chunks: Vec::new() });
    let snapshot = SubtaskSnapshot { operators: operators.collect(), ..Default::default() };
    Manifest {
        version: Manifest::VERSION,
        job: graph.job,
        checkpoint: CheckpointId(1),
        triggered_ms: 0,
        stops_job: false,
        legacy_state: false,
        key_groups: graph.options.get(&options::MAX_PARALLELISM).unwrap() as u16,
        statement: graph.statement.clone(),
        savepoint: true,
        subtasks: vec![(SubtaskId { vertex: VertexId(0), index: 0 }, snapshot)],
        sinks: Vec::new(),
        meanings,
        owner: None,
    }
}

/// Returns the rows of `EXPLAIN UPGRADE` that report anything but unchanged state, without their last clause.
async fn changes(before: &str, after: &str) -> Vec<String> {
    let outcomes = restore_outcomes(&plan(after).await, &checkpoint(&plan(before).await)).unwrap();
    assert!(outcomes.len() > 1, "`{before}` has no state");
    let changed = outcomes.iter().filter(|outcome| outcome.what != "kept" || outcome.change.is_some());
    let line = |outcome: &crate::planner::RestoreOutcome| match &outcome.change {
        Some(change) => format!("{} {}: {change}", outcome.what, outcome.uid),
        None => format!("{} {}", outcome.what, outcome.uid),
    };
    changed.map(line).collect()
}

#[tokio::test]
async fn a_filter_keeps_the_text_of_its_interval() {
    let query = "SELECT COUNT(*) FROM sales WHERE ts - TIMESTAMP '2020-01-01 00:00:00' > INTERVAL '24' HOUR";
    let meanings = format!("{:?}", plan(query).await.state_meanings());
    assert!(meanings.contains("> 24 hours"), "{meanings}");
}

/// Returns a checkpoint without state, in a format that needs `table.exec.legacy-state`.
pub(super) async fn legacy_checkpoint() -> Manifest {
    let current = checkpoint(&plan(BY_ITEM).await);
    Manifest {
        version: Manifest::LEGACY_STATE_VERSION,
        subtasks: Vec::new(),
        meanings: Vec::new(),
        ..current
    }
}

#[tokio::test]
async fn legacy_state_is_warned_of() {
    let log = WarningLog::start();
    plan(&format!("SET '{}' = '/legacy'; {BY_ITEM}", options::RECOVERY_PATH.name)).await;
    assert_eq!(log.count("`table.exec.legacy-state` is on"), 1);
}

#[tokio::test]
async fn only_old_sums_of_floats_are_warned_of() {
    for (version, of, warns) in [(5, "DOUBLE", true), (6, "DOUBLE", false), (5, "BIGINT", false)] {
        let log = WarningLog::start();
        let mut graph = plan(&edited(NESTED, "MAX(n)", &format!("SUM(CAST(n AS {of}))"))).await;
        let manifest = Manifest { version, ..checkpoint(&graph) };
        restore(&mut graph, &manifest).unwrap();
        assert_eq!(log.count("is NaN or infinite") > 0, warns, "{version} {of}");
    }
}

fn edited(query: &str, from: &str, to: &str) -> String {
    assert!(query.contains(from), "`{from}` is not in `{query}`");
    query.replacen(from, to, 1)
}

fn statement_set(queries: &[&str]) -> String {
    let inserts: String = queries.iter().map(|query| format!("INSERT INTO totals {query};")).collect();
    format!("EXECUTE STATEMENT SET BEGIN {inserts} END")
}

/// Stored checkpoints contain these texts. If this test fails for a text that was released, restores of
/// unchanged queries would be refused: see docs/internals/decisions/0027.
#[tokio::test]
async fn meanings_are_stable() {
    let filtered = edited(BY_ITEM, "GROUP", "WHERE shop IN (1, 2, 3, 4) AND num - (shop - 1) > 0 GROUP");
    let unnested =
        "SELECT tag, COUNT(DISTINCT item) FROM sales, UNNEST(tags) AS t (tag) GROUP BY ROLLUP (tag)";
    let compared = "SELECT COUNT(*) FROM sales JOIN items ON name = item \
                    WHERE name BETWEEN 1 AND 5 AND CAST(num AS DECIMAL(38, 0)) > 1.5";
    let mut text = String::new();
    for query in [
        &filtered,
        TUMBLE,
        SESSION,
        JOIN,
        SELF_JOIN,
        INTERVAL_JOIN,
        TOP_N,
        LIMIT,
        OVER,
        NESTED,
        unnested,
        compared,
    ] {
        text += &format!("{query}\n");
        for state in plan(query).await.state_meanings() {
            for (aspect, items) in &state.aspects {
                text += &format!("  {}, {aspect:?}: {}\n", state.uid, items.join("; "));
            }
        }
    }
    insta::assert_snapshot!(text);
}

#[tokio::test]
async fn edits_that_change_what_state_means_are_refused() {
    let mut text = String::new();
    for (query, from, to) in [
        (TUMBLE, "SUM", "MAX"),
        (TUMBLE, "num", "num * 100"),
        (TUMBLE, "SUM(num)", "SUM(num) + COUNT(*)"),
        (TUMBLE, "'1'", "'2'"),
        (TUMBLE, "window_end", "window_end, item"),
        (BY_ITEM, "num", "DISTINCT num"),
        (BY_ITEM, "(num)", "(num) FILTER (WHERE shop = 1)"),
        (BY_ITEM, "sales", "(SELECT shop AS item, num FROM sales)"),
        (BY_ITEM, "sales", "(SELECT item, shop AS num FROM sales)"),
        (BY_ITEM, "sales", "sales WHERE shop = 1"),
        (BY_ITEM, "sales", "sales, UNNEST(tags) AS t (tag)"),
        (BY_ITEM, "sales", "(SELECT DISTINCT item, num FROM sales)"),
        (BY_ITEM, "sales", "(SELECT * FROM sales UNION ALL SELECT * FROM sales)"),
        (BY_ITEM, "SELECT", "ALTER TABLE sales MODIFY item BIGINT; SELECT"),
        ("SELECT MIN(num), MAX(num) FROM sales", "MIN(num), MAX(num)", "MAX(num), MIN(num)"),
        ("SELECT SUM(num - (shop - item)) FROM sales", "(shop - item)", "shop - item"),
        (SESSION, "'1'", "'2'"),
        (SESSION, "num * 2", "shop * 2"),
        (JOIN, "s.item", "s.shop"),
        (JOIN, "JOIN", "LEFT JOIN"),
        (JOIN, "i.name", "i.name, i.price"),
        (SELF_JOIN, "SUM(a.num)", "SUM(b.num)"),
        (INTERVAL_JOIN, "'1'", "'2'"),
        (TOP_N, "DESC", "ASC"),
        (TOP_N, "BY item", "BY shop"),
        (TOP_N, "3", "4"),
        (LIMIT, "BY num", "BY item"),
        (LIMIT, "5", "6"),
        (OVER, "2", "3"),
        (NESTED, "item", "shop"),
        (BY_DAY, "UTC", "Europe/Berlin"),
        ("SELECT COUNT(DISTINCT CAST(CAST(num AS DECIMAL(5, 1)) AS STRING)) FROM sales", "5, 1", "5, 2"),
    ] {
        let after = edited(query, from, to);
        let changes = changes(query, &after).await;
        assert!(changes.iter().any(|change| change.starts_with("refused")), "{after}: {changes:?}");
        text += &format!("{after}\n  {}\n", changes.join("\n  "));
    }
    insta::assert_snapshot!(text);
}

#[tokio::test]
async fn edits_that_leave_the_meaning_alone_keep_state() {
    for (query, from, to) in [
        (BY_ITEM, "item, SUM(num)", "SUM(num) * 2 AS twice, item + 1"),
        (BY_ITEM, "sales", "(SELECT x.num, x.shop, x.item FROM sales AS x) AS y"),
        (BY_ITEM, "BY item", "BY item HAVING SUM(num) > 5"),
        (BY_ITEM, "SELECT", "ALTER TABLE sales ADD note STRING FIRST; SELECT"),
        (BY_ITEM, "SELECT", "ALTER TABLE sales MODIFY WATERMARK FOR ts AS ts - INTERVAL '1' MINUTE; SELECT"),
        (BY_ITEM, "SELECT", "SET 'table.exec.mini-batch.enabled' = 'true'; SELECT"),
        (TUMBLE, "SUM(num)", "window_end, SUM(num)"),
        (SESSION, "* 2", "* 2 AS twice"),
        (BY_ITEM, "SELECT", "SET 'table.local-time-zone' = 'Asia/Tokyo'; SELECT"),
        (BY_DAY, "UTC", "+00:00"),
        (JOIN, "s.num, i.name", "UPPER(i.name), s.num"),
        (TOP_N, "item, num, shop", "shop, r, item, num"),
    ] {
        let after = edited(query, from, to);
        assert_eq!(changes(query, &after).await, [""; 0], "{after}");
    }
    for query in [BY_ITEM, TUMBLE, SESSION, JOIN, SELF_JOIN, INTERVAL_JOIN, TOP_N, LIMIT, OVER, NESTED] {
        assert_eq!(
            changes(query, &format!("SET 'parallelism.default' = '4'; {query}")).await,
            [""; 0],
            "{query}"
        );
    }
}

#[tokio::test]
async fn a_refusal_names_the_first_operator_that_changed() {
    let query = "SELECT MAX(s.num) FROM sales s JOIN items i ON s.item = i.id";
    let stored = checkpoint(&plan(query).await);
    let error = restore(&mut plan(&edited(query, "s.item", "s.shop")).await, &stored).unwrap_err();
    assert!(error.message.starts_with("the stored state of `Join 1` does not fit"), "{error}");
}

#[tokio::test]
async fn an_operator_that_had_no_state_may_change() {
    let mut stored = checkpoint(&plan(BY_ITEM).await);
    stored.subtasks[0].1.operators.retain(|operator| operator.uid != "GroupAggregate 1");
    let mut graph = plan(&edited(BY_ITEM, "SUM", "MAX")).await;
    let row = restore_outcomes(&graph, &stored).unwrap()[0].to_string();
    assert!(
        row.starts_with("rebuilt GroupAggregate 1: aggregate") && row.ends_with("it had no state"),
        "{row}"
    );
    restore(&mut graph, &stored).unwrap();
}

#[tokio::test]
async fn a_changed_view_changes_the_meaning() {
    let script = |value| format!("CREATE VIEW v AS SELECT {value} AS x FROM sales; SELECT MAX(x) FROM v");
    assert_eq!(
        changes(&script("num"), &script("shop")).await,
        ["refused GroupAggregate 1: aggregate `max(sales.num)` became `max(sales.shop)`"]
    );
}

#[tokio::test]
async fn state_follows_its_operator_when_inserts_are_added_or_reordered() {
    let (sum, count) =
        ("SELECT SUM(num) FROM sales WHERE shop = 1", "SELECT COUNT(*) FROM sales WHERE item > 5");
    let first = checkpoint(&plan(&statement_set(&[sum])).await);
    let mut second = plan(&statement_set(&[count, sum])).await;
    restore(&mut second, &first).unwrap();
    let uids = |graph: &JobGraph| Vec::from_iter(graph.state_meanings().into_iter().map(|state| state.uid));
    assert_eq!(uids(&second), ["Source: sales 1", "GroupAggregate 2", "GroupAggregate 1"]);

    let mut third = plan(&statement_set(&[sum, count])).await;
    restore(&mut third, &checkpoint(&second)).unwrap();
    assert_eq!(uids(&third), ["Source: sales 1", "GroupAggregate 1", "GroupAggregate 2"]);
}

#[tokio::test]
async fn options_rebuild_changed_state_or_accept_changed_filters() {
    let rebuilds = format!("SET '{}' = 'true';", options::RECOVERY_IGNORE_UNCLAIMED.name);
    assert_eq!(
        changes(NESTED, &format!("{rebuilds}{}", edited(NESTED, "item", "shop"))).await,
        [
            "rebuilt GroupAggregate 1: key `sales.item` became `sales.shop`",
            "rebuilt GroupAggregate 2: the operators before it changed"
        ]
    );
    let accepts = format!("SET '{}' = 'true';", options::RECOVERY_ALLOW_CHANGED_FILTERS.name);
    assert_eq!(
        changes(BY_ITEM, &format!("{accepts}{}", edited(BY_ITEM, "sales", "sales WHERE shop = 1"))).await,
        ["kept GroupAggregate 1: filter `sales.shop = 1` was added"]
    );
    let other = changes(BY_ITEM, &format!("{accepts}{}", edited(BY_ITEM, "SUM", "MAX"))).await;
    assert!(other[0].starts_with("refused"), "{other:?}");
}

#[tokio::test]
async fn columns_that_double_at_each_level_do_not_blow_up_the_meaning() {
    let nest = |query: String, _| format!("SELECT x * x + RAND_INTEGER(2) AS x FROM ({query})");
    let nested = (0..8).fold("SELECT num AS x FROM sales".to_owned(), nest);
    let graph = plan(&format!("SELECT MAX(x) FROM ({nested})")).await;
    assert!(serde_json::to_string(&graph.state_meanings()).unwrap().len() < 1000);
}

#[tokio::test]
async fn a_pattern_keeps_its_state_while_its_clause_means_the_same() {
    let meanings = plan(MATCH).await.state_meanings();
    let matcher = meanings.iter().find(|state| state.uid == "MatchRecognize 1").unwrap();
    assert_eq!(
        matcher.aspects[&thalweg_graph::checkpoint::Aspect::Functions],
        ["MEASURES SUM(A.num) AFTER MATCH SKIP TO NEXT ROW PATTERN (A{2,} B) WITHIN INTERVAL '1' HOUR \
          DEFINE B AS B.num > 2 * A.num"]
    );
    for (from, to) in
        [("AS total", "AS renamed"), ("{2,} B", " { 2 , }   B"), ("SELECT *", "SELECT total + 1")]
    {
        assert_eq!(changes(MATCH, &edited(MATCH, from, to)).await, [""; 0], "{to}");
    }
    for (from, to) in [("BY item", "BY shop"), ("2 *", "3 *"), ("SUM(A.num)", "SUM(A.shop)"), ("{2,}", "+")] {
        let changes = changes(MATCH, &edited(MATCH, from, to)).await;
        assert!(
            changes.iter().any(|change| change.starts_with("refused MatchRecognize 1")),
            "{to}: {changes:?}"
        );
    }
}

#[tokio::test]
async fn a_pattern_whose_state_can_grow_without_end_is_reported() {
    assert_eq!(growing(&plan(MATCH).await).unwrap(), [""; 0]);
    for (from, to, state) in [
        ("WITHIN INTERVAL '1' HOUR", "", "the rows of each partial match, since its pattern has no `WITHIN`"),
        ("2 * A.num", "PREV(B.num)", "the last rows or the number of matches of each partition"),
    ] {
        let reports = growing(&plan(&edited(MATCH, from, to)).await).unwrap();
        assert!(matches!(&reports[..], [only] if only.ends_with(state)), "{reports:?}");
    }
}

#[tokio::test]
async fn storing_volatile_values_keeps_the_other_state() {
    let query = "SELECT MAX(n * RAND()) FROM (SELECT SUM(num) AS n FROM sales GROUP BY item)";
    let before = format!("SET 'table.optimizer.non-deterministic-update.strategy' = 'IGNORE'; {query}");
    let changes = changes(&before, query).await;
    assert!(matches!(&changes[..], [only] if only.starts_with("rebuilt VolatileValues")), "{changes:?}");
}

#[tokio::test]
async fn rows_that_were_stored_without_their_random_key_still_fit() {
    let salted = [(JOIN, "ON s.item"), (TOP_N, "BY item"), (LIMIT, "BY num"), (OVER, "BY item")]
        .map(|(query, key)| edited(query, key, &format!("{key} + RAND_INTEGER(4)")));
    let others = [
        "SELECT num FROM sales WHERE RAND_INTEGER(4) IN (SELECT id FROM items)",
        "SELECT num FROM sales WHERE item + RAND_INTEGER(4) NOT IN (SELECT id FROM items)",
        "SELECT COUNT(*) FROM sales GROUP BY SESSION(ts, INTERVAL '1' HOUR), RAND_INTEGER(4)",
        "SELECT SUM(RAND()) FROM sales GROUP BY SESSION(ts, INTERVAL '1' HOUR), item + 1",
    ];
    for query in salted.iter().map(String::as_str).chain(others) {
        for is_legacy in [false, true] {
            let running =
                plan(&format!("SET 'table.exec.legacy-volatile-keys' = '{is_legacy}'; {query}")).await;
            let mut session = session_after(TABLES).await;
            running.pass_on_state(&mut session.options);
            let planned = job(&mut session, query).await;
            assert_eq!(planned.state_meanings(), running.state_meanings(), "{query}");
            assert_eq!(planned.options.get(&options::LEGACY_VOLATILE_KEYS).unwrap(), is_legacy, "{query}");
            // In either plan, a session stores the key by which it is partitioned.
            if !query.ends_with("HOUR), RAND_INTEGER(4)") {
                let states = planned.state_meanings();
                let mut columns =
                    states.iter().filter_map(|state| state.aspects.get(&Aspect::Columns)).flatten();
                assert_eq!(columns.any(|column| column.contains("rand")), !is_legacy, "{query}");
            }
        }
    }
}

#[tokio::test]
async fn a_corrected_query_keeps_the_plan_of_its_state() {
    for query in [
        "SELECT COUNT(*) FROM sales GROUP BY COALESCE(CAST(num AS STRING), 0)",
        "SELECT MAX(num * 1000L) FROM sales",
        "SELECT s.num, i.name FROM sales s JOIN items i ON s.item = i.id WHERE 10 / s.shop > 1",
        "SELECT MAX(name::VARCHAR(2)) FROM items",
        "SELECT MAX(num * DECIMAL '1.25') FROM sales",
        "SELECT MAX(n) FROM (SELECT num FROM sales) AS t (n DOUBLE)",
        "SELECT LAG(num, 1, 0.5) OVER (ORDER BY ts) FROM sales",
        "SELECT COUNT(i.*) FROM sales s LEFT JOIN items i ON s.item = i.id",
        "SELECT SUM(num) FROM sales GROUP BY item, num GROUPING SETS ((item))",
    ] {
        for is_legacy in [false, true] {
            let running = plan(&format!("SET 'table.exec.legacy-plan' = '{is_legacy}'; {query}")).await;
            assert_eq!(needs_legacy_plan(&running, query).await, is_legacy, "{query}");
        }
    }
}

#[tokio::test]
async fn a_running_statement_is_not_refused() {
    for statement in [
        "SELECT MAX(ABS(num) FILTER (WHERE num > 0)) FROM sales",
        "SELECT SUM(3)(num) FROM sales",
        "SELECT COUNT(DISTINCT s.*) FROM sales s",
        "SELECT MAX(num) FROM sales WITH ORDINALITY",
        "SELECT num FROM sales ORDER BY num LIMIT 1 FETCH FIRST 2 ROWS ONLY",
        "SELECT COUNT(*) FROM items WHERE name LIKE 'a' ESCAPE '!?'",
        "SELECT SUM(num) OVER (ORDER BY ts RANGE 1 PRECEDING) FROM sales",
        "INSERT INTO totals SELECT LAG(num, 1, 0.5) OVER (ORDER BY ts) FROM sales",
    ] {
        error_of(&mut session_after(TABLES).await, statement).await;
        let running = plan(&format!("SET 'table.exec.legacy-plan' = 'true'; {statement}")).await;
        assert!(needs_legacy_plan(&running, statement).await, "{statement}");
    }
}

#[tokio::test]
async fn earlier_operators_are_kept_with_or_without_the_corrections() {
    use thalweg_graph::job_graph::{has_legacy_operators, has_legacy_plan};
    let over = ["ROW_NUMBER()", "RANK()", "LAG(num)", "COUNT(DISTINCT num)"]
        .map(|call| format!("SELECT {call} OVER (PARTITION BY item ORDER BY ts) AS num FROM sales"));
    for input in over.into_iter().chain([edited(INTERVAL_JOIN, "JOIN", "LEFT JOIN")]) {
        // A legacy plan gives the literal another type.
        let query = format!("SELECT MAX(num * DECIMAL '1.25') FROM ({input})");
        for (set, expected) in [
            ("", [false, false]),
            ("SET 'table.exec.legacy-operators' = 'true';", [true, false]),
            ("SET 'table.exec.legacy-plan' = 'true';", [true, true]),
        ] {
            let restored = rescaled(&plan(&format!("{set} {query}")).await, &query).await;
            let chosen = [has_legacy_operators(&restored.options), has_legacy_plan(&restored.options)];
            assert_eq!(chosen, expected, "{set} {query}");
        }
    }
}

#[tokio::test]
async fn a_checkpoint_of_the_current_version_can_have_legacy_state() {
    for legacy_state in [false, true] {
        let manifest = Manifest { legacy_state, ..checkpoint(&plan(BY_ITEM).await) };
        assert_eq!(manifest.has_legacy_state(), legacy_state);
    }
}

#[tokio::test]
async fn state_fits_whether_a_filter_ran_before_or_after_the_watermarks() {
    let script = "
        CREATE TABLE marked (event_type INT, num INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'stub', 'path' = '/endless');
        SELECT MAX(num) FROM TABLE(TUMBLE(TABLE marked, DESCRIPTOR(ts), INTERVAL '1' HOUR))
        WHERE event_type = 2 GROUP BY window_start, window_end";
    let released = plan(&format!("SET 'table.exec.legacy-plan' = 'true'; {script}")).await;
    assert!(!needs_legacy_plan(&released, script).await);
}

#[tokio::test]
async fn the_integers_of_a_python_table_keep_their_stored_type() {
    let query = "SELECT num, n FROM sales JOIN (VALUES (-1), (2)) AS t (n) ON item = n";
    let widened = edited(query, "-1", "CAST(-1L AS BIGINT)");
    let script = format!("SET 'table.exec.narrow-bigint' = 'true'; {widened}");
    assert!(needs_legacy_plan(&plan(query).await, &script).await);
}

#[tokio::test]
async fn integers_stay_checked_unless_the_state_needs_another_plan() {
    for (query, stays_checked) in [
        (BY_ITEM, true),
        (NESTED, true),
        (INTERVAL_JOIN, true),
        ("SELECT MAX(ABS(num + shop + 1) * -num) FROM sales WHERE shop - 1 > 0 GROUP BY item + 1", true),
        ("SELECT SUM(num * 3000000000) FROM sales", false),
    ] {
        let script = format!("SET 'table.exec.checked-integers' = 'true'; {query}");
        let restored = rescaled(&plan(query).await, &script).await;
        assert_eq!(restored.options.get(&options::CHECKED_INTEGERS).unwrap(), stays_checked, "{query}");
        assert!(!restored.options.get(&options::LEGACY_PLAN).unwrap(), "{query}");
    }
}

#[tokio::test]
async fn a_clause_stays_ignored_for_state_from_without_it() {
    for (query, ignored) in [
        (
            "SELECT SUM(num) OVER (w ORDER BY ts) FROM sales WINDOW w AS (PARTITION BY item)",
            "PARTITION BY item",
        ),
        (
            "SELECT SUM(num) FROM sales GROUP BY item, shop GROUPING SETS ((item), ())",
            "GROUPING SETS ((item), ())",
        ),
    ] {
        let running = plan(&edited(query, ignored, "")).await;
        assert_ne!(plan(query).await.state_meanings(), running.state_meanings(), "{query}");
        assert!(rescaled(&running, query).await.options.get(&options::LEGACY_CLAUSES).unwrap(), "{query}");
    }
}

#[tokio::test]
async fn the_check_of_an_xor_operand_is_no_part_of_the_state() {
    let meanings = format!("{:?}", plan("SELECT MAX((num * 1.0) ^ 3) FROM sales").await.state_meanings());
    assert!(meanings.contains("BIT_XOR") && !meanings.contains("xor_operand"), "{meanings}");
}

async fn needs_legacy_plan(running: &JobGraph, script: &str) -> bool {
    rescaled(running, script).await.options.get(&options::LEGACY_PLAN).unwrap()
}

/// Plans the script as a rescale of the job does, which must keep all state.
async fn rescaled(running: &JobGraph, script: &str) -> JobGraph {
    let mut session = session_after(TABLES).await;
    running.pass_on_state(&mut session.options);
    let planned = job(&mut session, script).await;
    assert_eq!(planned.state_meanings(), running.state_meanings(), "{script}");
    planned
}

#[tokio::test]
async fn a_join_that_computes_its_keys_again_has_one_subtask() {
    let query = edited(JOIN, "ON s.item", "ON s.item + RAND_INTEGER(4)");
    for (is_legacy, parallelism) in [(false, 3), (true, 1)] {
        let set =
            format!("SET 'parallelism.default' = '3'; SET 'table.exec.legacy-volatile-keys' = '{is_legacy}'");
        let graph = plan(&format!("{set}; {query}")).await;
        let join = graph.vertices.iter().find(|vertex| vertex.name.starts_with("Join")).unwrap();
        assert_eq!(join.parallelism, parallelism);
    }
}
