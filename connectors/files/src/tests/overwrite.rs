//! Tests which data INSERT OVERWRITE replaces, and that an interrupted overwrite is resumed.

use thalweg_connector_core::commit;

use super::{
    harness::{attempt, fixture, job},
    write::batch,
};

#[tokio::test]
async fn a_table_is_replaced_whole() {
    let t = fixture(&["a INT", "b STRING"], &[], &[("format", "json")]);
    t.insert(&t.sink(), job(1), &[batch(&[(1, None)])]).await;
    t.insert(&t.overwrite(), job(2), &[batch(&[(2, None)])]).await;
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["2"]);
    t.insert(&t.overwrite(), job(3), &[]).await;
    assert_eq!(t.query("SELECT a FROM t").await.unwrap(), [""; 0]);
    assert_eq!(t.files(), [""; 0]);
}

#[tokio::test]
async fn only_partitions_that_receive_rows_are_replaced() {
    let t = fixture(&["a INT", "b STRING"], &["b"], &[("format", "json")]);
    t.insert(&t.sink(), job(1), &[batch(&[(1, Some("x")), (2, Some("y"))])]).await;
    t.insert(&t.overwrite(), job(2), &[batch(&[(3, Some("y")), (4, Some("z"))])]).await;
    assert_eq!(t.query("SELECT a, b FROM t ORDER BY a").await.unwrap(), ["1|x", "3|y", "4|z"]);
    assert_eq!(t.files().len(), 3);
}

#[tokio::test]
async fn a_static_partition_is_overwritten_even_without_rows() {
    let t = fixture(&["a INT", "b STRING"], &["b"], &[("format", "json")]);
    t.insert(&t.sink(), job(1), &[batch(&[(1, Some("x")), (2, Some("y"))])]).await;
    let mut sink = t.overwrite();
    sink.static_partition.insert("b".to_owned(), Some("y".to_owned()));
    t.insert(&sink, job(2), &[]).await;
    assert_eq!(t.query("SELECT a, b FROM t").await.unwrap(), ["1|x"]);
}

#[tokio::test]
async fn an_overwrite_that_died_midway_is_finished_by_the_next() {
    let t = fixture(&["a INT", "b STRING"], &["b"], &[("format", "json")]);
    t.insert(&t.sink(), job(1), &[batch(&[(1, Some("x")), (2, Some("y"))])]).await;
    let sink = t.overwrite();
    let rows = [batch(&[(3, Some("x")), (4, Some("y"))])];
    let staged = [t.stage(&sink, attempt(job(2), 0, 0), &rows).await.unwrap()];
    // Block the second partition's directory with a file, so that the commit fails after the first partition.
    let staging = t.path().join(format!(".staging-{}/v0/new/1", job(2)));
    std::fs::create_dir_all(staging.parent().unwrap()).unwrap();
    std::fs::write(&staging, "").unwrap();
    commit::commit(&t.connectors, job(2), &sink, &staged).await.unwrap_err();
    assert_eq!(t.query("SELECT a, b FROM t ORDER BY a").await.unwrap(), ["2|y", "3|x"]);
    std::fs::remove_file(&staging).unwrap();
    commit::commit(&t.connectors, job(2), &sink, &staged).await.unwrap();
    assert_eq!(t.query("SELECT a, b FROM t ORDER BY a").await.unwrap(), ["3|x", "4|y"]);
    assert_eq!(t.files().len(), 2);
}

#[tokio::test]
async fn other_spellings_of_a_partition_are_overwritten_too() {
    let t = fixture(&["n INT", "a INT", "b STRING"], &["a", "b"], &[("format", "csv")]);
    for replaced in ["a=1/b=__DEFAULT_PARTITION__", "A=01/b=__HIVE_DEFAULT_PARTITION__"] {
        t.file(&format!("{replaced}/old.csv"), "1\n");
    }
    for kept in ["A=01/b=x", "a=10/b=__HIVE_DEFAULT_PARTITION__"] {
        t.file(&format!("{kept}/old.csv"), "2\n");
    }
    let mut sink = t.overwrite();
    sink.static_partition = [("a".to_owned(), Some("1".to_owned())), ("b".to_owned(), None)].into();
    t.insert(&sink, job(1), &[]).await;
    assert_eq!(t.query("SELECT n FROM t").await.unwrap(), ["2", "2"]);
}

#[tokio::test]
async fn an_overwrite_that_died_while_cleaning_up_keeps_its_rows() {
    for keeps_manifest in [false, true] {
        let t = fixture(&["a INT", "b STRING"], &[], &[("format", "csv")]);
        t.file("old.csv", "1,x\n");
        let sink = t.overwrite();
        let staged = [t.stage(&sink, attempt(job(1), 0, 0), &[batch(&[(2, None)])]).await.unwrap()];
        let staging = t.path().join(format!(".staging-{}/v0", job(1)));
        // A file in the way stops the commit right after it has written its manifest.
        std::fs::write(staging.join("old"), "").unwrap();
        commit::commit(&t.connectors, job(1), &sink, &staged).await.unwrap_err();
        let manifest = std::fs::read(staging.join("manifest.json")).unwrap();
        std::fs::remove_file(staging.join("old")).unwrap();
        commit::commit(&t.connectors, job(1), &sink, &staged).await.unwrap();

        // A local directory is deleted entry by entry, in any order.
        std::fs::create_dir_all(&staging).unwrap();
        if keeps_manifest {
            std::fs::write(staging.join("manifest.json"), manifest).unwrap();
        }
        commit::commit(&t.connectors, job(1), &sink, &staged).await.unwrap();
        assert_eq!(t.query("SELECT a FROM t").await.unwrap(), ["2"]);
        assert!(!staging.exists());
    }
}
