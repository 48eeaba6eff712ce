//! Tests text files that are large enough to be cut, or to be read on several threads.

use std::{io::Write as _, sync::Arc};

use datafusion::physical_plan::{ExecutionPlan, collect};
use flate2::{Compression, write::GzEncoder};
use thalweg_plan::{exec::ConnectorSourceExec, locality::BatchJob};

use super::harness::{Fixture, fixture, rows};

const SUMS: &str = "SELECT count(*) AS n, sum(a) AS s FROM t";

/// Returns 9 MB in 3000 records. Nearly every line is within quotes, and looks like a record.
fn records() -> String {
    (0..3000).map(|n| format!("{n},\"\n{}\"\n", format!("7,{}\n", "x".repeat(97)).repeat(30))).collect()
}

fn table(options: &[(&str, &str)]) -> Fixture {
    fixture(&["a BIGINT", "b STRING"], &[], &[&[("format", "csv")], options].concat())
}

fn splits(plan: &Arc<dyn ExecutionPlan>) -> usize {
    match plan.downcast_ref::<ConnectorSourceExec>() {
        Some(source) => source.splits.iter().map(Vec::len).sum(),
        None => plan.children().into_iter().map(splits).sum(),
    }
}

#[tokio::test]
async fn only_a_batch_job_cuts_records_that_span_lines() {
    let t = table(&[]);
    t.file("f.csv", records());
    assert_eq!(splits(&t.plan(SUMS).await.unwrap()), 1);

    let context = t.context().await.unwrap();
    context.state_ref().write().config_mut().set_extension(Arc::new(BatchJob));
    let plan = async |sql| context.sql(sql).await.unwrap().create_physical_plan().await.unwrap();
    assert_eq!(splits(&plan("SELECT a FROM t LIMIT 5").await), 1);
    let sums = plan(SUMS).await;
    assert_eq!(splits(&sums), 2);
    assert_eq!(rows(collect(sums, context.task_ctx()).await).unwrap(), ["3000|4498500"]);
}

#[tokio::test]
async fn a_large_gzip_file_is_read_to_its_end_or_its_fault() {
    let gzip = |text: String| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    };
    let (t, sound) = (table(&[]), gzip(records()));
    t.file("f.csv.gz", &sound);
    assert_eq!(t.query(SUMS).await.unwrap(), ["3000|4498500"]);

    t.file("f.csv.gz", gzip(records() + "x,y\n"));
    let error = t.query(SUMS).await.unwrap_err();
    assert!(error.contains("line 96001: column `a`"), "{error}");

    let (skipping, truncated) = (table(&[("scan.malformed-records", "skip")]), &sound[..sound.len() - 100]);
    t.file("f.csv.gz", truncated);
    assert!(t.query(SUMS).await.unwrap_err().contains("not a valid compressed file"));
    skipping.file("f.csv.gz", truncated);
    assert_eq!(skipping.query(SUMS).await.unwrap(), ["2999|4495501"]);
}

#[tokio::test]
async fn a_record_that_is_too_long_takes_no_other_rows_with_it() {
    let t = table(&[("scan.malformed-records", "skip")]);
    let long = "x".repeat(69 << 20);
    t.file("f.csv", format!("1,a\n2,{long}\n4,b\n"));
    assert_eq!(t.query(SUMS).await.unwrap(), ["2|5"]);
    t.file("f.csv", format!("1,\"a\n2,{long}\n4,b\n"));
    assert!(t.query(SUMS).await.unwrap_err().contains("cannot be skipped"));
}
