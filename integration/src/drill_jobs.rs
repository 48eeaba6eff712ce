//! A streaming job and a batch job whose exact output is known, for the drills on container systems.

use crate::stream_drill::RowCounts;

const ROWS_PER_FILE: i64 = 2_000;
const BATCH_ROWS: u64 = 200_000;
const BATCH_KEYS: u64 = 1_000;

const RESTARTS: &str = "SET 'restart-strategy.type' = 'fixed-delay';
    SET 'restart-strategy.fixed-delay.attempts' = '100';";

/// Returns a checkpointed job that watches `url/in` and writes to `url/out`. It copies each id, which shows lost
/// and repeated input, and adds its negative on first sight, which shows lost state.
pub fn stream_script(url: &str) -> String {
    format!(
        "{RESTARTS}
         SET 'execution.runtime-mode' = 'STREAMING';
         SET 'execution.checkpointing.interval' = '1 s';
         SET 'execution.checkpointing.dir' = '{url}/checkpoints';
         SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000';
         CREATE TABLE ids (id BIGINT) WITH ('connector' = 'filesystem',
           'path' = '{url}/in', 'format' = 'csv', 'source.monitor-interval' = '200 ms');
         CREATE TABLE copies (id BIGINT) WITH ('connector' = 'filesystem',
           'path' = '{url}/out', 'format' = 'csv', 'sink.rolling-policy.rollover-interval' = '1 ms');
         INSERT INTO copies SELECT id FROM ids UNION ALL SELECT DISTINCT -id FROM ids;"
    )
}

/// The input that the stream has been given.
#[derive(Debug, Default)]
pub struct StreamInput {
    pub files: i64,
    /// The output that these files must cause.
    pub expected: RowCounts,
}

impl StreamInput {
    /// Returns the text of the next file. Half of its ids were also in the previous one.
    pub fn next_file(&mut self) -> String {
        let first = 1 + self.files * ROWS_PER_FILE / 2;
        self.files += 1;
        let mut text = String::new();
        for id in first..first + ROWS_PER_FILE {
            text += &format!("{id}\n");
            *self.expected.entry(id.to_string()).or_default() += 1;
            self.expected.insert((-id).to_string(), 1);
        }
        text
    }
}

/// Returns an aggregation into `url` that a throttled second sink keeps running for about ten seconds on any
/// machine.
pub fn batch_script(url: &str) -> String {
    format!(
        "{RESTARTS}
         SET 'execution.runtime-mode' = 'BATCH';
         CREATE TABLE ids (id BIGINT) WITH ('connector' = 'datagen',
           'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '{BATCH_ROWS}');
         CREATE TABLE brake (id BIGINT)
           WITH ('connector' = 'blackhole', 'sink.rows-per-second' = '10000');
         CREATE TABLE counts (k BIGINT, n BIGINT)
           WITH ('connector' = 'filesystem', 'path' = '{url}', 'format' = 'csv');
         EXECUTE STATEMENT SET BEGIN
           INSERT INTO brake SELECT id FROM ids;
           INSERT INTO counts SELECT id % {BATCH_KEYS}, COUNT(*) FROM ids GROUP BY id % {BATCH_KEYS};
         END;"
    )
}

/// Returns the lines that the batch job must write.
pub fn batch_output() -> RowCounts {
    (0..BATCH_KEYS).map(|key| (format!("{key},{}", BATCH_ROWS / BATCH_KEYS), 1)).collect()
}
