//! Tests what jobs do with malformed records and damaged files: stop and go on, skip, or write dead letters.

use std::{
    fs,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use crate::site::{Process, Site, wait_until};

const DEAD_LETTERS: &str =
    "'scan.malformed-records' = 'dead-letter', 'scan.dead-letter.path' = '$SITE/letters'";
/// At this rate the files of these tests take minutes, so a job is killed in the middle of one.
const SLOW: &str = "table.exec.source.rows-per-second=200";
const FAST: &str = "table.exec.source.rows-per-second=0";

/// Returns a site with `stream.sql`, which copies the ids of the JSON files in `in` to `seen`.
fn landing(options: &str) -> Site {
    let site = Site::new();
    site.configure(
        "execution.runtime-mode: streaming\n\
         execution.checkpointing.interval: 200 ms\n\
         execution.checkpointing.dir: file://$SITE/checkpoints\n\
         execution.checkpointing.externalized-checkpoint-retention: RETAIN_ON_CANCELLATION\n\
         parallelism.default: 1",
    );
    let script = format!(
        "CREATE TABLE landing (id INT)
         WITH ('connector' = 'filesystem', 'path' = '$SITE/in', 'format' = 'json' {options});
         CREATE TABLE seen (id INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/seen', 'format' = 'csv',
             'sink.rolling-policy.rollover-interval' = '1 ms');
         INSERT INTO seen SELECT id FROM landing;"
    );
    site.write("stream.sql", &script);
    site
}

fn watched(options: &str) -> Site {
    landing(&format!(", 'source.monitor-interval' = '100 ms' {options}"))
}

fn objects(ids: RangeInclusive<u32>) -> String {
    ids.map(|id| format!("{{\"id\":{id}}}\n")).collect()
}

/// Adds or replaces a file in one step.
fn deliver(site: &Site, name: &str, content: impl AsRef<[u8]>) {
    fs::create_dir_all(site.path("in")).unwrap();
    fs::write(site.path("arriving"), content).unwrap();
    fs::rename(site.path("arriving"), site.path("in").join(name)).unwrap();
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path())
}

/// Returns the committed ids, sorted.
fn seen(site: &Site) -> Vec<u32> {
    let text: String = entries(&site.path("seen"))
        .filter(|path| path.is_file())
        .map(|path| fs::read_to_string(path).unwrap())
        .collect();
    let mut ids: Vec<u32> = text.lines().map(|line| line.parse().unwrap()).collect();
    ids.sort_unstable();
    ids
}

fn wait_for_id(site: &Site, job: &Process, id: u32) {
    wait_until(&format!("id {id}"), || (seen(site).contains(&id), job.output()), |(is_seen, _)| *is_seen);
}

/// Starts the job from the newest checkpoint of any earlier run, if there is one.
fn start(site: &Site, rate: &str) -> Process {
    let checkpoints = entries(&site.path("checkpoints")).flat_map(|job| entries(&job));
    let manifests = checkpoints.map(|checkpoint| checkpoint.join("_metadata")).filter(|path| path.exists());
    let newest = manifests.max_by_key(|path| path.metadata().unwrap().modified().unwrap());
    let restore = newest.map(|path| format!("execution.state-recovery.path=file://{}", path.display()));
    let mut arguments = vec!["sql", "-f", "stream.sql", "-D", rate];
    arguments.extend(restore.iter().flat_map(|restore| ["-D", restore]));
    site.start("job", &arguments)
}

/// Leaves a checkpoint within `1.json`, whose last line is broken, and lets the restored job fail on that.
fn fail_within_a_file(site: &Site) {
    deliver(site, "1.json", objects(1..=40_000) + "{\"id\":");
    wait_for_id(site, &start(site, SLOW), 1);
    let (code, output) = start(site, FAST).wait();
    assert_eq!(code, Some(1), "{output}");
    assert!(output.contains("/in/1.json`, line 40001: "), "{output}");
    assert!(output.contains("correct or remove the file"), "{output}");
}

/// Returns the rows of a query on the table `letters`, declared as in the manual.
fn letters(site: &Site, query: &str) -> Vec<String> {
    let table = "CREATE TABLE letters (
            `file` STRING, modified TIMESTAMP_LTZ(3), line BIGINT, reason STRING, record STRING, record_bytes BYTES
        ) WITH ('connector' = 'filesystem', 'path' = '$SITE/letters', 'format' = 'json')";
    site.write("letters.sql", &format!("{table}; {query};"));
    let rows =
        site.stdout(&["sql", "-D", "execution.runtime-mode=batch", "--output", "csv", "-f", "letters.sql"]);
    rows.lines().skip(1).map(str::to_owned).collect()
}

#[test]
fn a_stream_goes_on_after_a_truncated_gzip_file_and_says_so() {
    let site = watched(", 'json.ignore-parse-errors' = 'true'");
    // The ids from 1 to 2000.
    let whole = include_bytes!("data/ids.json.gz");
    deliver(&site, "1.json.gz", &whole[..whole.len() / 2]);
    let job = start(&site, FAST);
    job.wait_for_output("not a valid compressed file: it ends in the middle");
    deliver(&site, "2.json", objects(9000..=9000));
    wait_for_id(&site, &job, 9000);
    let ids = seen(&site);
    let salvaged = ids.len() as u32 - 1;
    assert!((500..1500).contains(&salvaged), "{salvaged} rows");
    assert_eq!(ids, (1..=salvaged).chain([9000]).collect::<Vec<_>>());
    assert!(job.output().contains(&format!("/in/1.json.gz` after {salvaged} rows")), "{}", job.output());
}

#[test]
fn a_stream_goes_on_without_a_removed_file_and_resumes_it_when_it_returns() {
    let site = watched("");
    fail_within_a_file(&site);
    fs::remove_file(site.path("in/1.json")).unwrap();
    deliver(&site, "2.json", objects(40_002..=40_002));
    let job = start(&site, FAST);
    wait_for_id(&site, &job, 40_002);
    assert!(job.output().contains("/in/1.json` was removed after "), "{}", job.output());
    deliver(&site, "1.json", objects(1..=40_001));
    wait_for_id(&site, &job, 40_001);
    assert_eq!(seen(&site), (1..=40_002).collect::<Vec<_>>());
}

#[test]
fn a_stream_resumes_a_corrected_file() {
    for site in [watched(""), landing("")] {
        fail_within_a_file(&site);
        deliver(&site, "1.json", objects(1..=40_001));
        wait_for_id(&site, &start(&site, FAST), 40_001);
        assert_eq!(seen(&site), (1..=40_001).collect::<Vec<_>>());
    }
}

#[test]
fn a_restored_bounded_scan_reports_only_a_changed_file() {
    let site = landing("");
    deliver(&site, "1.json", objects(1..=40_000));
    wait_for_id(&site, &start(&site, SLOW), 1);
    let job = start(&site, SLOW);
    wait_for_id(&site, &job, seen(&site).len() as u32 + 200);
    assert!(!job.output().contains("1.json"), "{}", job.output());
    drop(job);

    deliver(&site, "1.json", objects(0..=0) + &objects(2..=40_000));
    let (code, output) = start(&site, FAST).wait();
    assert!(code == Some(1) && output.contains("has changed within its first"), "{output}");
}

#[test]
fn a_restored_bounded_scan_warns_of_a_removed_file() {
    let site = landing("");
    deliver(&site, "1.json", objects(1..=40_000));
    deliver(&site, "2.json", objects(40_001..=40_001));
    wait_for_id(&site, &start(&site, SLOW), 1);
    fs::remove_file(site.path("in/1.json")).unwrap();
    let (code, output) = start(&site, FAST).wait();
    assert!(code == Some(0) && output.contains("1.json`, so their unread rows"), "{output}");
}

#[test]
fn dead_letters_come_once_although_the_process_is_killed() {
    let site = watched(&format!(", {DEAD_LETTERS}"));
    // The first block has more letters than one file of letters holds, so some are written before the kill.
    let broken: String = (1..=12_000).map(|number| format!("broken {number}\n")).collect();
    deliver(&site, "1.json", broken + &objects(1..=40_000) + "{\"id\":\"x\"}\n");
    wait_for_id(&site, &start(&site, SLOW), 1);
    assert_eq!(letters(&site, "SELECT COUNT(*) FROM letters"), ["10000"]);
    deliver(&site, "2.json.gz", "no gzip");
    deliver(&site, "3.json", objects(40_001..=40_001));
    wait_for_id(&site, &start(&site, FAST), 40_001);
    assert_eq!(seen(&site), (1..=40_001).collect::<Vec<_>>());
    let counts = "SELECT COUNT(*), COUNT(DISTINCT line), MAX(line), COUNT(record) FROM letters
                  GROUP BY `file` ORDER BY `file`";
    assert_eq!(letters(&site, counts), ["12001,12001,52001,12001", "1,1,1,0"]);
}

#[test]
fn a_batch_writes_its_dead_letters_once_however_often_it_runs() {
    let site = Site::new();
    deliver(&site, "a.csv", b"1,Ann\r\nx,Bo\r\n3\r\n4,K\xf6ln\r\n5,Eve\r\n");
    let script = format!(
        "CREATE TABLE people (id INT, name STRING)
         WITH ('connector' = 'filesystem', 'path' = '$SITE/in', 'format' = 'csv', {DEAD_LETTERS});
         SELECT name FROM people ORDER BY name;"
    );
    site.write("batch.sql", &script);
    for _ in 0..2 {
        let run = site.run(&["sql", "--output", "csv", "-f", "batch.sql"]);
        assert_eq!(run.stdout, "name\nAnn\nEve\n", "{}", run.stderr);
        assert!(run.stderr.contains("skipped 3 malformed records of `file://"), "{}", run.stderr);
    }
    let query = "SELECT line, SUBSTRING(reason, 1, 15), REPLACE(record, ',', ' '), record_bytes IS NULL
                 FROM letters WHERE `file` LIKE '%/in/a.csv' AND modified IS NOT NULL ORDER BY line";
    let expected =
        ["2,column `id`: 'x,x Bo,TRUE", "3,incorrect numbe,3,TRUE", "4,the text is not,4 K\u{fffd}ln,FALSE"];
    assert_eq!(letters(&site, query), expected);
}
