//! Tests that a query lists only the partitions that it needs, and still finds every spelling of them.

use thalweg_plan::Connectors as _;

use super::harness::{Fixture, fixture};

/// Makes the listing of a directory fail.
fn poison(table: &Fixture, folder: &str) {
    let path = table.path().join(folder);
    std::fs::create_dir_all(&path).unwrap();
    std::os::unix::fs::symlink("loop", path.join("loop")).unwrap();
}

async fn numbers(table: &Fixture, filter: &str) -> Result<Vec<String>, String> {
    table.query(&format!("SELECT a FROM t WHERE {filter} ORDER BY a")).await
}

#[tokio::test]
async fn excluded_partitions_are_not_listed() {
    let t = fixture(&["a INT", "x INT", "y STRING"], &["x", "y"], &[("format", "csv")]);
    t.file("x=1/y=a/f", "1");
    t.file("x=2/y=a/f", "2");
    poison(&t, "x=1/y=b");
    poison(&t, "x=3");
    for (filter, expected) in [
        ("x = 2", &["2"][..]),
        ("x < 3 AND y = 'a'", &["1", "2"]),
        ("x IN (1, 2, 8, 9) AND y <> 'b' AND a > 1", &["2"]),
        ("x <> 3 AND (x = 2 OR upper(y) = 'A')", &["1", "2"]),
        ("x IS NULL", &[]),
    ] {
        assert_eq!(numbers(&t, filter).await.unwrap(), expected, "{filter}");
    }
    for filter in ["x = 1", "y = 'a'", "x = 2 OR a = 1"] {
        assert!(numbers(&t, filter).await.unwrap_err().contains("/loop"), "{filter}");
    }
}

#[tokio::test]
async fn pruning_agrees_with_a_filter_on_the_rows() {
    let cases: [(&str, &[&str], &[&str]); 5] = [
        ("INT", &["7", "007", "+7", "%37", "-7", "8"], &["7", "-7", "9"]),
        ("STRING", &["a b", "a%20b", "A b", "a%2Fb", "%"], &["'a b'", "'a/b'", "''", "'%'"]),
        ("DATE", &["2026-01-05", "2026-1-5", "2026-01-06"], &["DATE '2026-01-05'"]),
        ("DECIMAL(4, 2)", &["1.5", "1.50", "2"], &["1.5", "2"]),
        (
            "TIMESTAMP(3)",
            &["2026-01-05 10%3A00", "2026-01-05T10:00:00"],
            &["TIMESTAMP '2026-01-05 10:00:00'"],
        ),
    ];
    for (data_type, spellings, literals) in cases {
        let t = fixture(&["a INT", &format!("k {data_type}"), "j INT"], &["k", "j"], &[("format", "csv")]);
        let values = spellings.iter().chain(&["", "__DEFAULT_PARTITION__", "__HIVE_DEFAULT_PARTITION__"]);
        let layouts = ["k=@/j=1", "K=@/j=2", "%6B=@/j=1/deep", "j=2/k=@", "other/k=@/j=1"];
        let folders = values.flat_map(|value| layouts.map(|layout| layout.replace('@', value)));
        folders.enumerate().for_each(|(a, folder)| t.file(&format!("{folder}/f"), a.to_string()));
        let mut filters = vec!["k IS NULL".to_owned(), "k IS NOT NULL AND j = 2".to_owned()];
        for literal in literals {
            let forms = ["k = @", "k <> @", "k > @ OR j = 1", "k IS DISTINCT FROM @"];
            filters.extend(forms.map(|form| form.replace('@', literal)));
        }
        for filter in filters {
            // A condition on a stored column keeps the filter away from the listing.
            let expected = numbers(&t, &format!("({filter}) OR a < 0")).await.unwrap();
            assert_eq!(numbers(&t, &filter).await.unwrap(), expected, "{data_type}: {filter}");
        }
    }
}

#[tokio::test]
async fn what_is_no_partition_is_still_refused() {
    for (name, expected) in [("k=x/f", "the partition value `x`"), ("f", "is not in a folder `k=...`")] {
        let t = fixture(&["a INT", "k INT"], &["k"], &[("format", "csv")]);
        t.file("k=1/f", "1");
        t.file(name, "2");
        let error = numbers(&t, "k = 1").await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn only_a_directory_of_the_key_itself_decides() {
    let mut t = fixture(&["a INT", "k INT"], &["k"], &[("format", "csv")]);
    t.file("k=5/inner/x/k=1/f", "1");
    t.file("k=5/inner/y/f", "2");
    let inner = t.path().join("k=5/inner").display().to_string();
    for path in [inner.clone(), format!("{inner}/*")] {
        t.table.options.insert("path".to_owned(), path);
        assert_eq!(numbers(&t, "k = 1").await.unwrap(), ["1"]);
        assert_eq!(numbers(&t, "k = 5").await.unwrap(), ["2"]);
    }
    t.table.options.insert("path".to_owned(), format!("{inner}/x/*"));
    assert!(numbers(&t, "k = 2").await.unwrap().is_empty(), "the pattern does match a file");

    let t = fixture(&["a INT", "k INT", "K INT"], &["k", "K"], &[("format", "csv")]);
    t.file("k=1/K=2/f", "1");
    assert_eq!(numbers(&t, "\"K\" = 2").await.unwrap(), ["1"]);
}

#[tokio::test]
async fn columns_are_inferred_from_a_sample_of_many_partitions() {
    let t = fixture(&[], &["k"], &[("format", "json")]);
    let columns = async || {
        let columns = t.connectors.infer_columns(&t.table).await.unwrap();
        columns.into_iter().map(|column| column.name).collect::<Vec<_>>()
    };
    (0..1100).for_each(|k| t.file(&format!("k={k:04}/f"), ""));
    t.file("k=0001/f", r#"{"a":1}"#);
    assert_eq!(columns().await, ["a", "k"], "the sample of every second partition has no data");
    (0..1100).for_each(|k| t.file(&format!("k={k:04}/f"), r#"{"b":1}"#));
    poison(&t, "k=0001");
    assert_eq!(columns().await, ["b", "k"]);
}
