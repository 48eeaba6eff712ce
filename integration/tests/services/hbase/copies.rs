//! Tests copies of a table whose columns were inferred.

use thalweg_integration::{
    expect::{assert_contains, failure},
    hbase::HBase,
};

use super::{rows, session};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_has_the_same_cells_or_fails() {
    let hbase = HBase::shared().await;
    for command in [
        "create original f,g",
        "create duplicate f,g",
        "put original\na\tf:x\tnull\nb\tf:y\t2",
        "put duplicate\na\tf:y\tstale",
    ] {
        hbase.run(command).await.unwrap();
    }
    let script = format!(
        "CREATE TABLE a WITH ({}); CREATE VIEW v AS SELECT * FROM a; CREATE TABLE b WITH ({}) AS SELECT * FROM v",
        hbase.options("original"),
        hbase.options("duplicate")
    );
    let mut client = session(&script).await;
    let cells = hbase.run("scan original").await.unwrap();
    assert_eq!(hbase.run("scan duplicate").await.unwrap(), cells);

    let listed = "INSERT INTO b (f, rowkey) SELECT f, rowkey FROM a";
    hbase.run("put original\nc\tg:x\t3").await.unwrap();
    rows(&mut client, listed).await;
    assert_eq!(hbase.run("scan duplicate").await.unwrap(), cells);
    assert_contains(
        &failure(&mut client, "INSERT INTO b SELECT * FROM v").await,
        &["`g:x`", "`on-data-loss`"],
    );
    hbase.run("put original\nc\tf:z\t4").await.unwrap();
    assert_contains(&failure(&mut client, listed).await, &["`f:z`"]);
}
