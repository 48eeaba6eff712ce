//! A streaming job by which a test sees that a cluster still works, and has kept its state.

use std::fs;

use anyhow::ensure;
use thalweg_integration::{
    mesos::{Mesos, Session},
    wait::until,
};

/// Watches the folder `in`, and writes each number to `out` when it first sees it.
pub struct Stream<'a> {
    pub job: String,
    mesos: &'a Mesos,
    files: u32,
}

impl<'a> Stream<'a> {
    /// Writes the job to `stream.sql`.
    pub fn prepare(mesos: &'a Mesos) -> Self {
        fs::create_dir(mesos.folder().join("in")).unwrap();
        let folder = mesos.folder().display();
        let script = format!(
            "SET 'execution.runtime-mode' = 'STREAMING';
             SET 'execution.checkpointing.interval' = '200 ms';
             SET 'execution.checkpointing.dir' = '{folder}/checkpoints';
             SET 'execution.checkpointing.tolerable-failed-checkpoints' = '1000';
             SET 'restart-strategy.type' = 'fixed-delay';
             SET 'restart-strategy.fixed-delay.attempts' = '100';
             SET 'restart-strategy.fixed-delay.delay' = '100 ms';
             CREATE TABLE seen (n INT) WITH ('connector' = 'filesystem',
               'path' = '{folder}/in', 'format' = 'csv', 'source.monitor-interval' = '100 ms');
             CREATE TABLE firsts (n INT) WITH ('connector' = 'filesystem',
               'path' = '{folder}/out', 'format' = 'csv', 'sink.rolling-policy.rollover-interval' = '1 ms');
             INSERT INTO firsts SELECT DISTINCT n FROM seen;"
        );
        mesos.write("stream.sql", &script).unwrap();
        Self { job: String::new(), mesos, files: 0 }
    }

    /// Submits the job, and waits for its first output.
    pub async fn start(mesos: &'a Mesos, session: &Session<'_>) -> Self {
        let mut stream = Self::prepare(mesos);
        let output = session.succeed(&["run", "-d", "stream.sql"]).await.unwrap();
        stream.job = output.split_whitespace().skip_while(|word| *word != "JobID").nth(1).unwrap().into();
        stream.advance().await;
        stream
    }

    /// Adds a file with one new number and all the old ones, and waits until each is in the output once.
    pub async fn advance(&mut self) {
        self.files += 1;
        let expected: Vec<u32> = (1..=self.files).collect();
        self.mesos.write("draft", &String::from_iter(expected.iter().map(|n| format!("{n}\n")))).unwrap();
        let folder = self.mesos.folder();
        fs::rename(folder.join("draft"), folder.join(format!("in/{}.csv", self.files))).unwrap();
        let has_all = async || {
            let written = written(self.mesos);
            ensure!(written.contains(&self.files), "found {written:?}");
            Ok(true)
        };
        self.mesos.explain(until("the stream's output", has_all).await).await.unwrap();
        assert_eq!(written(self.mesos), expected);
    }
}

/// Returns the numbers in the committed files of the folder `out`, sorted.
pub fn written(mesos: &Mesos) -> Vec<u32> {
    let files = fs::read_dir(mesos.folder().join("out")).into_iter().flatten().map(Result::unwrap);
    let committed = files.filter(|file| !file.file_name().to_string_lossy().starts_with(['.', '_']));
    let text: String = committed.map(|file| fs::read_to_string(file.path()).unwrap()).collect();
    let mut numbers: Vec<u32> = text.lines().map(|line| line.parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}
