//! Reads a database's table from its log. Such a source neither ends nor writes, so the subject's own connector
//! makes the changes, and keeps a copy.

use super::{BATCH, EMBEDDED, Session, Subject, rows_of};
use crate::{
    expect::{assert_contains, failure, text},
    wait,
};

/// A database whose log has the changes of the tables that it creates.
pub trait LoggedSubject: Subject {
    /// Returns the options that read the table `name` from the log.
    fn log_options(&self, name: &str) -> String;
}

/// Copies the samples from a snapshot, and after a savepoint from the log, through a filter.
pub async fn a_change_log_adds_up_to_its_table(subject: &impl LoggedSubject) {
    let mut source = Session::open(subject, "conformance_logged", EMBEDDED).await;
    source.insert_samples().await;
    let mut copier = Session::open(subject, "conformance_logged_copy", EMBEDDED).await;
    let mut copy = Session::connect(subject, copier.name, copier.options.clone(), EMBEDDED).await;
    copier
        .run(&format!(
            "CREATE TABLE logged WITH ({}) LIKE t (EXCLUDING OPTIONS)",
            subject.log_options(source.name)
        ))
        .await;

    let misspelt = failure(&mut copier.client, "SELECT * FROM logged /*+ OPTIONS('conector' = 'x') */").await;
    assert_contains(&misspelt, &["`conector`", "`connector`"]);
    let written = failure(&mut copier.client, "INSERT INTO logged SELECT * FROM t").await;
    assert_contains(&written, &["not written"]);
    let rows = "FROM logged WHERE txt IS DISTINCT FROM 'A'";
    let insert = format!("INSERT INTO t SELECT * {rows}");
    assert_contains(&copier.guarantees(&insert).await, &["resumes exactly"]);
    let shown = [misspelt, written, copier.run(&format!("EXPLAIN {insert}")).await].concat();
    assert!(subject.secrets().iter().all(|secret| !shown.contains(secret)), "a secret is in:\n{shown}");

    let _folder = copier.throttle(0).await;
    for is_restored in [false, true] {
        if is_restored {
            source.insert("(SELECT * FROM samples WHERE id > 1)").await;
            source.insert(&rows_of("99", "1", "REPEAT('é😀xy', 131072)", "(VALUES (1))")).await;
            source.run("UPDATE t SET id = id + 1000, n = 3 WHERE id BETWEEN 1 AND 300; DELETE FROM t WHERE id = 0").await;
        }
        let job = copier.submit(&insert).await;
        let expected =
            source.run(&format!("{BATCH} SELECT * {} ORDER BY id", rows.replace("logged", "t"))).await;
        let is_equal = async || Ok(text(&copy.client.sql("SELECT * FROM t ORDER BY id").await?) == expected);
        wait::until("the copy to equal its source", is_equal).await.unwrap();
        copier.stop(job).await;
    }
}
