//! The tests that every connector must pass. A connector's tests implement [`Subject`] and call
//! [`conformance_tests!`](crate::conformance_tests).
//!
//! Expected rows come from the same query over literals, where nothing is pushed down, and from the system's
//! own client.

mod change_logs;
mod polling;
mod sinks;
mod sources;
mod stored;

use anyhow::Result;
use async_trait::async_trait;
use tempfile::TempDir;
use thalweg::{Client, Execution};
use thalweg_graph::JobId;

pub use self::{change_logs::*, polling::*, sinks::*, sources::*, stored::*};
use crate::{
    deployment::{Deployment, Exchange},
    expect::{assert_contains, failure, text, unwrapped},
};

/// The columns after the key `id BIGINT`. Only `n` is never NULL. `txt` must hold 1 MB of any text.
pub const COLUMNS: [(&str, &str); 9] = [
    ("n", "INT"),
    ("txt", "STRING"),
    ("order by", "STRING"),
    ("ratio", "DOUBLE"),
    ("price", "DECIMAL(12, 2)"),
    ("flag", "BOOLEAN"),
    ("born", "DATE"),
    ("seen", "TIMESTAMP(3)"),
    ("data", "BYTES"),
];

/// The [`Subject::split_options`] of `jdbc`.
pub const JDBC_RANGES: &str = "'scan.partition.column' = 'id', 'scan.partition.num' = '4',
    'scan.partition.lower-bound' = '-100', 'scan.partition.upper-bound' = '20000'";

/// A part of the suite that a system may lack. The suite then checks that the request is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capability {
    /// A sink with a primary key takes updates and deletions.
    Upsert,
    Lookup,
    Overwrite,
    /// `''` is not NULL. Without it, the suite writes no empty value.
    EmptyStrings,
}

/// A connector with its running system.
#[async_trait]
pub trait Subject: Sync {
    /// Creates an empty table with `id` as its primary key and the [`COLUMNS`], without the connector. Returns
    /// the options of its `WITH` clause, such as `'connector' = 'jdbc', 'table-name' = 't'`. `name` has
    /// lower-case letters and `_`, and each test has its own.
    async fn create(&self, name: &str) -> Result<String>;

    /// Reads `id` and `txt` of all rows with a client other than the connector, in any order.
    async fn stored(&self, name: &str) -> Result<Vec<(i64, Option<String>)>>;

    /// Returns whether the connector has the capability.
    fn can(&self, capability: Capability) -> bool;

    /// Returns whether the connector has a source. If not, only [`stored`](Self::stored) checks the rows.
    fn is_readable(&self) -> bool {
        true
    }

    /// Returns the ROW column that holds the [`COLUMNS`], for a system with column families.
    fn family(&self) -> Option<&str> {
        None
    }

    /// Returns whether the tables exist only in a catalog. [`create`](Self::create) then returns a script that
    /// selects the database `name`, which has the table as `t`, with `_` for spaces in its columns' names.
    fn is_catalog(&self) -> bool {
        false
    }

    /// Returns the options that split a stream's scan, if the table's own give only one split.
    fn split_options(&self) -> Option<&str> {
        None
    }

    /// Returns the secrets in the options, which no plan or error may show.
    fn secrets(&self) -> Vec<String> {
        Vec::new()
    }

    /// Starts a client. A system that is configured by a process's options overrides this.
    async fn client(&self, deployment: Deployment) -> Client {
        deployment.client().await
    }
}

/// Declares the suite's tests for the [`Subject`] that the expression returns. The expression may await.
/// To declare only some, list groups after `;` or tests after `=>`. A [`PolledSubject`] adds the group
/// `polls`, a [`CompactedSubject`] `compactions`, and a [`LoggedSubject`] `change_logs`.
#[macro_export]
macro_rules! conformance_tests {
    ($subject:expr) => {
        $crate::conformance_tests!($subject =>
            values_come_back_as_written
            pushed_filters_lose_no_row
            parallel_scans_read_each_row_once
            updates_and_deletions_are_applied_or_refused
            lookups_match_joins_or_are_refused
            an_overwrite_replaces_all_rows_or_is_refused
            columns_are_inferred
            mistakes_are_named_and_secrets_are_not
        );
        $crate::conformance_tests!($subject; sources sinks copies);
    };
    ($subject:expr; sources) => {
        $crate::conformance_tests!($subject =>
            a_scan_of_a_changing_table_reads_as_declared
            a_restored_scan_resumes_as_declared
        );
    };
    ($subject:expr; sinks) => {
        $crate::conformance_tests!($subject =>
            a_failed_insert_is_visible_as_declared
            a_restored_sink_ends_with_the_batch_answer
            a_value_that_does_not_fit_is_refused
        );
    };
    ($subject:expr; copies) => {
        $crate::conformance_tests!($subject =>
            a_copy_with_inferred_columns_keeps_every_value
            a_write_back_keeps_the_columns_that_it_lacks
        );
    };
    ($subject:expr; polls) => {
        $crate::conformance_tests!($subject => subtasks_that_poll_make_no_row_late);
    };
    ($subject:expr; change_logs) => {
        $crate::conformance_tests!($subject => a_change_log_adds_up_to_its_table);
    };
    ($subject:expr; compactions) => {
        $crate::conformance_tests!($subject => a_compaction_neither_loses_nor_repeats_rows);
    };
    ($subject:expr; $first:ident $($group:ident)+) => {
        $crate::conformance_tests!($subject; $first);
        $crate::conformance_tests!($subject; $($group)+);
    };
    ($subject:expr => $($test:ident)+) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $test() {
            $crate::conformance::$test(&$subject).await;
        }
    )+};
}

const EMBEDDED: Deployment = Deployment::Embedded(2);
const CLUSTER: Deployment = Deployment::Cluster(3, Exchange::Pipelined);
const STREAMING: &str = "SET 'execution.runtime-mode' = 'STREAMING';";
const NO_RESTARTS: &str = "SET 'restart-strategy.type' = 'none';";
const BATCH: &str = "SET 'execution.runtime-mode' = 'BATCH';";

/// Texts that differ only in what a collation ignores, and texts that end a literal or a query.
const TEXTS: [&str; 14] = [
    "a",
    "A",
    "á",
    "a ",
    "ab",
    "B",
    "😀",
    "😁",
    "it's",
    "back\\slash\\",
    "\"; DROP TABLE t; --",
    "50%_",
    "$gt",
    "line\nbreak\ttab",
];

/// A session with the subject's table as `t`, and the view `v` that shows `t` without a family.
struct Session<'a> {
    subject: &'a dyn Subject,
    name: &'a str,
    options: String,
    client: Client,
}

impl<'a> Session<'a> {
    async fn open(subject: &'a dyn Subject, name: &'a str, deployment: Deployment) -> Self {
        let options = subject.create(name).await.unwrap();
        Self::connect(subject, name, options, deployment).await
    }

    /// Opens a session on a table that exists.
    async fn connect(
        subject: &'a dyn Subject,
        name: &'a str,
        options: String,
        deployment: Deployment,
    ) -> Self {
        let mut session = Self { subject, name, options, client: subject.client(deployment).await };
        let fields = COLUMNS.map(|(name, data_type)| format!("`{name}` {data_type}")).join(", ");
        let fields = subject.family().map_or(fields.clone(), |family| format!("{family} ROW<{fields}>"));
        let key = if subject.can(Capability::Upsert) { ", PRIMARY KEY (id) NOT ENFORCED" } else { "" };
        let shown = COLUMNS.map(|(name, _)| format!("{} AS `{name}`", session.column(name))).join(", ");
        let table = match subject.is_catalog() {
            true => session.options.clone(),
            false => {
                format!("CREATE TABLE t (id BIGINT NOT NULL, {fields} {key}) WITH ({})", session.options)
            }
        };
        session.run(&table).await;
        if subject.is_readable() {
            session.run(&format!("CREATE TEMPORARY VIEW v AS SELECT id, {shown} FROM t")).await;
        }
        session
    }

    fn column(&self, name: &str) -> String {
        let name = name.replace(' ', if self.subject.is_catalog() { "_" } else { " " });
        self.subject.family().map_or(format!("t.`{name}`"), |family| format!("t.{family}.`{name}`"))
    }

    /// Returns the query that turns the rows of `source`, which has the columns of `v`, into those of `t`.
    fn rows_for_table(&self, source: &str) -> String {
        let columns = COLUMNS.map(|(name, _)| format!("`{name}`")).join(", ");
        let columns = self.subject.family().map_or(columns.clone(), |_| format!("ROW({columns})"));
        format!("SELECT id, {columns} FROM {source}")
    }

    async fn run(&mut self, script: &str) -> String {
        let shown: String = script.chars().take(400).collect();
        text(&self.client.sql(script).await.unwrap_or_else(|error| panic!("{shown}: {error:#}")))
    }

    /// Checks the answer of a query of `v`, if the connector has a source.
    async fn assert_reads(&mut self, query: &str, expected: &str) {
        if self.subject.is_readable() {
            let found = self.run(query).await;
            assert!(found == expected, "`{query}` gives\n{found:.5000}\ninstead of\n{expected:.5000}");
        }
    }

    async fn submit(&mut self, statement: &str) -> JobId {
        let parsed = thalweg_sql::Session::parse(statement).unwrap();
        match self.client.execute(&parsed[0]).await.unwrap() {
            Execution::Job { job, .. } => job,
            _ => panic!("`{statement}` started no job"),
        }
    }

    /// Returns the section `Guarantees` of the statement's plan.
    async fn guarantees(&mut self, statement: &str) -> String {
        let plan = unwrapped(&self.run(&format!("EXPLAIN {statement}")).await);
        plan.split_once("Guarantees").expect("the plan has guarantees").1.to_owned()
    }

    /// Makes later jobs slow streams. Returns the directory of their checkpoints and savepoints.
    async fn throttle(&mut self, rows_per_second: u32) -> TempDir {
        let folder = TempDir::new().unwrap();
        let script = format!(
            "{STREAMING} {NO_RESTARTS} SET 'table.exec.source.rows-per-second' = '{rows_per_second}';
             SET 'execution.checkpointing.interval' = '200 ms';
             SET 'execution.checkpointing.dir' = 'file://{0}/checkpoints';
             SET 'execution.checkpointing.savepoint-dir' = 'file://{0}/savepoints'",
            folder.path().display()
        );
        self.run(&script).await;
        folder
    }

    /// Stops the job with a savepoint, from which the next job starts at full speed.
    async fn stop(&mut self, job: JobId) {
        let savepoint = self.client.jobs().stop_with_savepoint(job, false).await.unwrap();
        self.client.wait(job).await.unwrap();
        self.run(&format!("SET 'execution.state-recovery.path' = '{savepoint}'")).await;
        self.run("SET 'table.exec.source.rows-per-second' = '0'").await;
    }

    async fn insert(&mut self, source: &str) {
        self.run(&format!("INSERT INTO t {}", self.rows_for_table(source))).await;
    }

    async fn stored(&self) -> Vec<(i64, Option<String>)> {
        let mut rows = self.subject.stored(self.name).await.unwrap();
        rows.sort();
        rows
    }

    /// Declares the view `samples`, and copies it into the table. Returns the samples' ids and texts.
    async fn insert_samples(&mut self) -> Vec<(i64, Option<String>)> {
        let empty = self.subject.can(Capability::EmptyStrings).then_some("");
        let texts = TEXTS.into_iter().chain(empty).map(Some).chain([None]);
        let ids =
            [i64::MIN, -256, -1, 0, 1, 255, 256, 1 << 53, (1 << 53) + 1, i64::MAX].into_iter().chain(10..);
        let mut samples: Vec<_> = ids.zip(texts.map(|text| text.map(str::to_owned))).collect();
        let values: [&[&str]; 6] = [
            &["'0'", "'-1.5'", "'0.1'", "'1e100'", "NULL"],
            &["'0'", "'-0.01'", "'9999999999.99'", "'12.50'", "NULL", "'-9999999999.99'"],
            &["'true'", "'false'", "NULL"],
            &["'1970-01-01'", "'1969-12-31'", "'2024-02-29'", "NULL", "'1900-01-01'", "'9999-12-31'"],
            &["'2024-03-31 02:30:00.123'", "'1969-12-31 23:59:59.999'", "NULL", "'2040-01-01 00:00:00'"],
            &["X'00'", "X'FF275C00'", "NULL"],
        ];
        let rows = samples.iter().enumerate().map(|(row, (id, text))| {
            let text =
                text.as_ref().map_or("NULL".to_owned(), |text| format!("'{}'", text.replace('\'', "''")));
            let n = format!("'{}'", [i32::MIN, -1, 0, 1, 7, i32::MAX][row % 6]);
            let others = values.map(|values| values[row % values.len()]);
            let cells = [&n, &text, &text].map(String::as_str).into_iter().chain(others).zip(COLUMNS);
            let cells = cells.map(|(value, (_, data_type))| format!("CAST({value} AS {data_type})"));
            format!("(CAST('{id}' AS BIGINT), {})", cells.collect::<Vec<_>>().join(", "))
        });
        let (rows, names) = (rows.collect::<Vec<_>>(), COLUMNS.map(|(name, _)| format!("`{name}`")));
        let (rows, names) = (rows.join(", "), names.join(", "));
        self.run(&format!(
            "CREATE TEMPORARY VIEW samples AS SELECT * FROM (VALUES {rows}) AS s (id, {names})"
        ))
        .await;
        self.insert("samples").await;
        samples.sort();
        samples
    }

    /// Declares the table `numbers`, whose column `i` counts from 1.
    async fn declare_numbers(&mut self, count: u32) {
        self.run(&format!(
            "CREATE TEMPORARY TABLE numbers (i BIGINT NOT NULL, pt AS PROCTIME()) WITH ('connector' = 'datagen',
               'fields.i.kind' = 'sequence', 'fields.i.start' = '1', 'fields.i.end' = '{count}')"
        ))
        .await;
    }
}

/// Returns a subquery with the columns of `v`, of which the last are NULL.
fn rows_of(id: &str, n: &str, txt: &str, from: &str) -> String {
    let nulls = COLUMNS[2..].iter().map(|(name, data_type)| format!("CAST(NULL AS {data_type}) AS `{name}`"));
    let nulls = nulls.collect::<Vec<_>>().join(", ");
    format!("(SELECT CAST({id} AS BIGINT) AS id, CAST({n} AS INT) AS n, {txt} AS txt, {nulls} FROM {from})")
}

/// Writes extreme values, NULLs, awkward texts and a cell of 1 MB.
pub async fn values_come_back_as_written(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_values", EMBEDDED).await;
    session.assert_reads("SELECT COUNT(*), MAX(txt) FROM v", "0,NULL").await;
    let samples = session.insert_samples().await;
    assert_eq!(session.stored().await, samples);
    let expected = session.run("SELECT * FROM samples ORDER BY id").await;
    session.assert_reads("SELECT * FROM v ORDER BY id", &expected).await;

    session.insert(&rows_of("99", "1", "REPEAT('é😀xy', 131072)", "(VALUES (1))")).await;
    let large = "é😀xy".repeat(131_072);
    assert!(session.stored().await.contains(&(99, Some(large.clone()))));
    session.assert_reads("SELECT txt FROM v WHERE id = 99", &large).await;
}

/// Runs filters that a collation, a byte order, a rounding or a NULL could answer differently.
pub async fn pushed_filters_lose_no_row(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_filters", EMBEDDED).await;
    session.insert_samples().await;
    let filters = [
        "id = -1",
        "id < 0",
        "id >= -256 AND id <= 255",
        "id > 9007199254740992",
        "id IN (-256, 0, 256, 12345, 9223372036854775807)",
        "id NOT IN (0, 1, 2, 3, 4)",
        "id > 5 AND id < 5",
        "id = 1 OR n = 7",
        "n <> 7 AND n > -2147483648",
        "txt = 'a'",
        "txt <> 'a'",
        "txt > 'B'",
        "txt <= 'a'",
        "txt = 'a '",
        "txt = '😀'",
        "txt = ''",
        "txt <> ''",
        "txt IN ('it''s', 'back\\slash\\', '\"; DROP TABLE t; --', '$gt', '')",
        "txt NOT IN ('a', 'b', 'c', 'd', '😀')",
        "txt LIKE 'a%'",
        "txt LIKE 'back%'",
        "txt IS NULL",
        "txt IS NOT NULL AND `order by` = 'A'",
        "`order by` < 'á' OR ratio > 1",
        "ratio = 0.1",
        "ratio <> 0",
        "price >= 12.50",
        "price = -0.01",
        "flag",
        "NOT flag",
        "flag IS NULL",
        "born < DATE '1970-01-01'",
        "born = DATE '9999-12-31'",
        "seen >= TIMESTAMP '2024-03-31 02:30:00.123'",
        "seen < TIMESTAMP '1970-01-01 00:00:00'",
        "data = X'FF275C00'",
        "NOT (n = 0 AND txt = 'á')",
    ];
    for filter in filters {
        let query = |view: &str| format!("SELECT id FROM {view} WHERE {filter} ORDER BY id");
        let expected = session.run(&query("samples")).await;
        assert_eq!(session.run(&query("v")).await, expected, "{filter}");
    }
    let limited = session.run("SELECT txt FROM v WHERE txt = 'A' LIMIT 1").await;
    assert_eq!(limited, "A");
}

/// Writes and reads on a cluster, in both modes.
pub async fn parallel_scans_read_each_row_once(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_scans", CLUSTER).await;
    session.declare_numbers(30_000).await;
    session.insert(&rows_of("i - 10000", "i", "CAST(i AS STRING)", "numbers")).await;
    let expected: Vec<_> = (1..=30_000).map(|i| (i - 10_000, Some(i.to_string()))).collect();
    assert!(session.stored().await == expected, "the system has other rows than were written");
    for mode in [BATCH, STREAMING] {
        let totals = format!("{mode} SELECT COUNT(*), COUNT(DISTINCT id), SUM(CAST(txt AS BIGINT)) FROM v");
        assert_eq!(session.run(&totals).await, "30000,30000,450015000");
        assert_eq!(session.run("SELECT COUNT(*) FROM v").await, "30000");
    }
    assert_eq!(session.run(&format!("{BATCH} SELECT n FROM v LIMIT 7")).await.lines().count(), 7);
}

/// Streams counts that change many times, of which some leave the result again.
pub async fn updates_and_deletions_are_applied_or_refused(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_updates", EMBEDDED).await;
    session.declare_numbers(30_005).await;
    let counts = "numbers GROUP BY MOD(i, 10) HAVING COUNT(*) <= 3000";
    let counts = rows_of("MOD(i, 10)", "COUNT(*)", "CAST(COUNT(*) AS STRING)", counts);
    let insert = format!("{STREAMING} INSERT INTO t {}", session.rows_for_table(&counts));
    if !subject.can(Capability::Upsert) {
        return assert_contains(&failure(&mut session.client, &insert).await, &["update"]);
    }
    session.insert(&rows_of("0", "0", "'old'", "(VALUES (1))")).await;
    session.run(&insert).await;
    assert_eq!(session.stored().await, [0, 6, 7, 8, 9].map(|id| (id, Some("3000".to_owned()))));

    // Each update moves its row to another subtask of the join, and its retraction may arrive last.
    let moving = "(SELECT MOD(i, 100) + 100 AS k, COUNT(*) AS c FROM numbers GROUP BY MOD(i, 100)) AS g
        JOIN (SELECT i FROM numbers WHERE i <= 300) AS d ON g.c = d.i";
    let moving = rows_of("k", "FLOOR(RAND() * 1000)", "CAST(c AS STRING)", moving);
    session.run(&format!("INSERT INTO t {}", session.rows_for_table(&moving))).await;
    let kept = (100..200).filter(|id| !(101..=105).contains(id)).map(|id| (id, Some("300".to_owned())));
    assert_eq!(session.stored().await[5..], Vec::from_iter(kept));

    session.run(BATCH).await;
    session.insert(&rows_of("6", "1", "CAST(NULL AS STRING)", "(VALUES (1))")).await;
    assert!(session.stored().await.contains(&(6, None)));
    session.assert_reads("SELECT n, txt FROM v WHERE id = 6", "1,NULL").await;
}

/// Looks up keys that exist, that are missing and that are NULL.
pub async fn lookups_match_joins_or_are_refused(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_lookups", EMBEDDED).await;
    session.insert_samples().await;
    session.declare_numbers(3_000).await;
    let keys = "(SELECT NULLIF(MOD(i, 600) - 300, 2) AS k, pt FROM numbers) AS o";
    let totals = |txt: &str| format!("SELECT COUNT(*), COUNT({txt}), MIN({txt}), SUM(CHAR_LENGTH({txt}))");
    let join = format!("{} FROM {keys} LEFT JOIN samples ON id = k", totals("txt"));
    let expected = session.run(&join).await;
    let lookup = format!(
        "{STREAMING} {} FROM {keys} LEFT JOIN t FOR SYSTEM_TIME AS OF o.pt ON t.id = o.k",
        totals(&session.column("txt"))
    );
    match subject.can(Capability::Lookup) {
        true => assert_eq!(session.run(&lookup).await, expected),
        false => assert_contains(&failure(&mut session.client, &lookup).await, &["lookups"]),
    }
}

/// Overwrites with a query that fails, and with one that succeeds.
pub async fn an_overwrite_replaces_all_rows_or_is_refused(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_overwrite", EMBEDDED).await;
    let samples = session.insert_samples().await;
    session.declare_numbers(20_000).await;
    let [failing, good] = [
        rows_of("i", "1 / (20000 - i)", "'new'", "numbers"),
        rows_of("i", "i", "'new'", "numbers WHERE i < 3"),
    ]
    .map(|rows| format!("INSERT OVERWRITE t {}", session.rows_for_table(&rows)));
    let error = failure(&mut session.client, &failing).await;
    assert_eq!(session.stored().await, samples);
    if !subject.can(Capability::Overwrite) {
        return assert_contains(&error.to_lowercase(), &["overwrite", "insert into"]);
    }
    assert_contains(&error.to_lowercase(), &["zero"]);
    session.run(&good).await;
    assert_eq!(session.stored().await, [1, 2].map(|id| (id, Some("new".to_owned()))));
}

/// Declares the table again without columns. A system without types need only find the names.
pub async fn columns_are_inferred(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_inferred", EMBEDDED).await;
    let samples = session.insert_samples().await;
    session.run(&format!("CREATE TABLE inferred WITH ({})", session.options)).await;
    assert_contains(&session.run("DESCRIBE inferred").await, &COLUMNS.map(|(name, _)| name));
    let count = format!("SELECT COUNT(*), COUNT({}) FROM inferred AS t", session.column("txt"));
    assert_eq!(session.run(&count).await, format!("{},{}", samples.len(), samples.len() - 1));
}

/// Misspells an option, and writes a NULL key.
pub async fn mistakes_are_named_and_secrets_are_not(subject: &dyn Subject) {
    let mut session = Session::open(subject, "conformance_mistakes", EMBEDDED).await;
    let misspelt = failure(&mut session.client, "SELECT * FROM t /*+ OPTIONS('conector' = 'x') */").await;
    assert_contains(&misspelt, &["`conector`", "`connector`"]);
    let rows = session.rows_for_table(&rows_of("NULLIF(i, 1)", "i", "'x'", "(VALUES (1)) AS s (i)"));
    let null_key = failure(&mut session.client, &format!("INSERT INTO t {rows}")).await;
    assert_contains(&null_key, &["`id`", "NULL"]);
    assert_eq!(session.stored().await, []);
    let mut plans = session.run(&format!("EXPLAIN INSERT INTO t {rows}")).await;
    if subject.is_readable() {
        plans += &session.run("EXPLAIN SELECT * FROM v").await;
    }
    let shown = [misspelt, null_key, plans].concat();
    for secret in subject.secrets() {
        assert!(!shown.contains(&secret), "a secret is in:\n{shown}");
    }
}
