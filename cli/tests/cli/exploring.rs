//! Queries on paths, `DESCRIBE` and `SUMMARIZE` of them, and Markdown output.

use std::fs;

use crate::{site::Site, thalweg::in_package};

const ORDERS: &str = "id,customer,amount,day\n1,7,9.5,2026-01-01\n2,8,,2026-01-02\n3,7,20.5,2026-01-02\n";
const CUSTOMERS: &str =
    "{\"id\": 7, \"name\": \"Ada\"}\n{\"id\": 8, \"name\": \"Bo\", \"tags\": [\"new\"]}\n";

fn shop() -> Site {
    let site = Site::for_cluster();
    site.write("data/orders.csv", ORDERS);
    site.write("data/customers.jsonl", CUSTOMERS);
    site
}

fn csv(site: &Site, script: &str) -> String {
    site.stdout(&["sql", "-o", "csv", "-e", script])
}

fn error(site: &Site, script: &str) -> String {
    let failed = site.run(&["sql", "-e", script]);
    assert_eq!(failed.code, 1, "{script}: {}", failed.stdout);
    failed.stderr
}

fn table(name: &str, columns: &str, options: &str) -> String {
    format!("CREATE TABLE {name} {columns} WITH ('connector' = 'filesystem', 'path' = '{name}', {options});")
}

#[test]
fn paths_stand_wherever_a_table_is_read() {
    let site = shop();
    let join = "SELECT name, SUM(amount) AS total FROM 'data/orders.csv' \
                JOIN 'data/*.jsonl' AS c ON orders.customer = c.id GROUP BY name";
    let totals = "name,total\nAda,30.0\nBo,\n";
    let copy = table("copy", "(name STRING, total DOUBLE)", "'format' = 'parquet'");
    for script in [
        format!("WITH totals AS ({join}) SELECT * FROM totals ORDER BY name"),
        format!("CREATE VIEW totals AS {join}; SELECT * FROM totals ORDER BY name"),
        format!("{copy} INSERT INTO copy {join}; SELECT * FROM 'copy' ORDER BY name"),
        "SELECT * FROM 'copy' ORDER BY name".to_owned(),
        format!("SET 'execution.runtime-mode' = 'STREAMING'; {join} ORDER BY name LIMIT 5"),
    ] {
        assert_eq!(csv(&site, &script), totals, "{script}");
    }
    let hidden = "CREATE VIEW `data/orders.csv` AS SELECT 1 AS n; SELECT * FROM 'data/orders.csv'";
    assert_eq!(csv(&site, hidden), "n\n1\n");
}

#[test]
fn written_directories_are_read_back_with_their_partitions() {
    let site = shop();
    for (name, options) in [
        ("p", "'format' = 'parquet'"),
        ("j", "'format' = 'json', 'json.compression' = 'zstd'"),
        ("c", "'format' = 'csv', 'csv.header' = 'true', 'csv.compression' = 'gzip'"),
    ] {
        let declaration =
            table(name, "(id BIGINT, customer BIGINT, `day` DATE) PARTITIONED BY (`day`, customer)", options);
        csv(
            &site,
            &format!("{declaration} INSERT INTO {name} SELECT id, customer, `day` FROM 'data/orders.csv'"),
        );
        let query = format!(
            "SELECT * FROM '{name}/' WHERE `day` > DATE '2026-01-01' AND customer = 7; DESCRIBE '{name}/day=2026-01-01'"
        );
        let expected = "id,day,customer\n3,2026-01-02,7\nname,type,null,key,extras,watermark\n\
                        id,BIGINT,TRUE,,,\nday,DATE,TRUE,,,\ncustomer,BIGINT,TRUE,,,\n";
        assert_eq!(csv(&site, &query), expected, "{name}");
    }
}

#[test]
fn files_without_an_extension_are_known_by_their_content() {
    let site = shop();
    let samples = in_package("../integration/sql/columnar/data/flink");
    for name in ["times.orc", "times.avro", "int64.parquet"] {
        let sample = samples.join(name);
        fs::copy(&sample, site.path("part-0")).unwrap();
        let sample = sample.display();
        let count = format!("SELECT COUNT(*) AS n FROM 'part-0' AS a JOIN '{sample}' AS b ON a.s = b.s");
        assert_eq!(csv(&site, &count), "n\n8\n", "{name}");
    }
    site.write("part-0", CUSTOMERS);
    assert_eq!(csv(&site, "SELECT MAX(name) AS n FROM 'part-0'"), "n\nBo\n");
}

#[test]
fn csv_is_read_as_people_save_it() {
    let site = Site::new();
    let saved = [
        "\u{feff}id;name\r\n1;a, b\r\n2;c",
        "id \t name\n1\ta, b\n\n2\tc\n",
        "sep=|\nid|name\n1|a, b\n2|c\n",
        "\"id\",\"name\"\r\"1\",\"a, b\"\r\"2\",\"c\"\r",
        "Names of 2026;;\n;;\n\nid;name;\n1;a, b;\n2;c;\n",
    ];
    let mut script = String::new();
    for (number, text) in saved.iter().enumerate() {
        site.write(&format!("{number}.txt"), text);
        script.push_str(&format!("SELECT id + 1 AS n, name FROM '{number}.txt';"));
    }
    assert_eq!(csv(&site, &script), "n,name\n2,\"a, b\"\n3,c\n".repeat(saved.len()));

    site.write("bare.csv", "1,a\n2,b\n");
    assert_eq!(csv(&site, "TABLE 'bare.csv'"), "_c0,_c1\n1,a\n2,b\n");
    site.write("words.csv", "a,b\nc,d\n");
    let both =
        "SELECT * FROM 'words.csv' /*+ OPTIONS('csv.header' = 'false') */ AS x, 'words.csv' AS y ORDER BY 1";
    assert_eq!(csv(&site, both), "_c0,_c1,a,b\na,b,c,d\nc,d,c,d\n");
}

#[test]
fn the_options_that_warnings_name_read_a_spreadsheet() {
    let site = Site::new();
    site.write("sales/1.csv", "paid; amount\n31.12.2023; 7,25\n  \n2.1.2024; 1.250,5\n1.1.2024; n/a\n;\n");
    let query = "SELECT COUNT(*) AS n, MAX(paid) AS p, MAX(amount) AS a FROM 'sales'";
    let options = [
        "'csv.date-format' = 'dd.MM.yyyy'",
        "'csv.decimal-separator' = ','",
        "'csv.thousands-separator' = '.'",
        "'csv.trim-spaces' = 'true'",
        "'csv.null-literal' = 'n/a'",
        "'csv.ignore-blank-rows' = 'true'",
    ];
    let warnings = site.run(&["sql", "-e", query]).stderr;
    for words in options.into_iter().chain(["column `paid`", "column `amount`"]) {
        assert!(warnings.contains(words), "{words}: {warnings}");
    }
    let options = options.join(", ");
    let read = site.run(&["sql", "-o", "csv", "-e", &format!("{query} /*+ OPTIONS({options}) */")]);
    assert_eq!(read.stdout, "n,p,a\n3,2024-01-02,1250.5\n", "{}", read.stderr);
    assert!(!read.stderr.contains("WARN"), "{}", read.stderr);

    let sink = table("sales", "(amount DOUBLE)", &format!("'format' = 'csv', {options}"));
    let refusal = error(&site, &format!("{sink} INSERT INTO sales VALUES (1.125)"));
    assert!(refusal.contains("`csv.decimal-separator` cannot be written"), "{refusal}");
}

#[test]
fn the_shown_declaration_reads_the_same_rows() {
    let site = Site::new();
    site.write("sales/region=eu/1.csv", "Sales\nid\tname\n1\ta\n");
    let declaration = site.stdout(&["sql", "-e", "SHOW CREATE TABLE 'sales'"]);
    assert_eq!(csv(&site, &format!("{declaration}; TABLE sales")), "id,name,region\n1,a,eu\n");
    let refusal = error(&site, &format!("{declaration}; INSERT INTO sales VALUES (2, 'b', 'us')"));
    assert!(refusal.contains("`csv.skip-rows` cannot be written"), "{refusal}");
}

#[test]
fn a_view_keeps_its_columns_when_the_files_change() {
    let site = Site::new();
    site.write("t/1.json", "{\"a\": 1, \"b\": 2}\n");
    let rewrite = table("t", "(c INT, b INT, a INT)", "'format' = 'json'");
    let script = format!(
        "CREATE VIEW v AS SELECT * FROM 't/'; {rewrite} INSERT OVERWRITE t VALUES (30, 20, 10); TABLE v"
    );
    assert_eq!(csv(&site, &script), "a,b\n10,20\n");
}

#[test]
fn files_that_cannot_be_one_table_are_refused_with_the_reason() {
    let site = shop();
    for (name, text) in [
        ("mixed/1.csv", "a,b\n1,2\n"),
        ("mixed/2.csv", "a;b\n1;2\n"),
        ("headers/1.csv", "a,b\n1,2\n"),
        ("headers/2.csv", "3,4\n"),
        ("keys/k=1/1.csv", "1\n"),
        ("keys/2.csv", "2\n"),
        ("empty.csv", ""),
        ("book.xlsx", "PK\u{3}\u{4}"),
        ("ragged.csv", "a,b\n1,2\n3,4,5\n"),
    ] {
        site.write(name, text);
    }
    for (from, reason) in [
        ("'data'", "are different kinds of files; choose one kind with a pattern such as `*.jsonl`"),
        ("'mixed'", "differ in their delimiter"),
        ("'headers'", "differ in whether their first row is a header"),
        ("'keys'", "are not partitioned by the same keys"),
        ("'empty.csv'", "has no data"),
        ("'book.xlsx'", "holds ZIP or Excel data"),
        ("'ragged.csv'", "line 3"),
        ("'data/*.orc'", "data/*.orc` does not exist"),
        ("'nothing'", "nothing` does not exist"),
        ("'./nothing.csv'", "nothing.csv` does not exist"),
        ("'data/orders.csv' /*+ OPTIONS('csv.heder' = 'true') */", "did you mean `csv.header`?"),
        ("'data/orders.csv' /*+ OPTIONS('connector' = 'datagen') */", "cannot set `connector`"),
    ] {
        let error = error(&site, &format!("SELECT * FROM {from}"));
        assert!(error.contains("line 1, column 15: ") && error.contains(reason), "{from}: {error}");
    }
}

#[test]
fn a_summary_has_a_row_for_each_column_from_one_scan() {
    let site = shop();
    let header = "column_name,column_type,count,nulls,approx_unique,min,max,avg,std,q25,q50,q75\n";
    let customers = "id,BIGINT,2,0,2,7,8,7.5,0.7071067811865476,7.25,7.5,7.75\n\
                     name,STRING,2,0,2,Ada,Bo,,,,,\ntags,ARRAY<STRING>,2,1,,,,,,,,\n";
    let view = "CREATE VIEW v AS TABLE 'data/customers.jsonl'; SET 'execution.runtime-mode' = 'STREAMING';";
    for subject in ["'data/customers.jsonl'", "v", "TABLE v", "SELECT * FROM v", "(SELECT * FROM v)"] {
        assert_eq!(
            csv(&site, &format!("{view} SUMMARIZE {subject}")),
            format!("{header}{customers}"),
            "{subject}"
        );
    }
    let nothing =
        csv(&site, "SUMMARIZE SELECT amount AS `it's`, NULL AS n FROM 'data/orders.csv' WHERE id < 0");
    assert_eq!(nothing, format!("{header}it's,DOUBLE,0,0,0,,,,,,,\nn,NULL,0,0,,,,,,,,\n"));

    let intervals =
        csv(&site, "SUMMARIZE SELECT INTERVAL '1' MONTH m, INTERVAL '1' YEAR y, INTERVAL '40' DAY d");
    assert_eq!(
        intervals.lines().skip(1).filter_map(|row| row.split(',').nth(1)).collect::<Vec<_>>(),
        ["INTERVAL YEAR TO MONTH", "INTERVAL YEAR TO MONTH", "INTERVAL DAY TO SECOND(3)"]
    );

    let plan = site.stdout(&["sql", "-e", "EXPLAIN SUMMARIZE 'data/orders.csv'"]);
    let optimized = plan.split("== ").find(|section| section.starts_with("Optimized")).unwrap();
    assert_eq!(optimized.matches("TableScan").count(), 1, "{plan}");
    let endless = error(&site, "CREATE TABLE d (n INT) WITH ('connector' = 'datagen'); SUMMARIZE d");
    assert!(endless.contains("is unbounded, so it cannot be summarized"), "{endless}");
}

#[test]
fn a_cluster_reads_paths_within_its_allowlist() {
    let site = shop();
    site.write("private/pay.csv", "secret\n1\n");
    let allow = format!("-Dsecurity.paths.allow={}", site.path("data").display());
    let server = site.start_server("jobmanager", &["jobmanager", "--workers", "2", &allow]);
    let ready = server.wait_for_output("JobManager ready at");
    let address = ready.lines().find_map(|line| line.strip_prefix("JobManager ready at http://")).unwrap();
    // The client does not see the files: the paths are relative to the JobManager's directory.
    let client = Site::new();
    let remote = |script: &str| {
        client.run(&["sql", "-m", address, "-o", "csv", "-Dparallelism.default=2", "-e", script])
    };
    for script in [
        "SELECT COUNT(*) FROM 'data/orders.csv' JOIN 'data/*.jsonl' AS c ON customer = c.id",
        "SUMMARIZE 'data/orders.csv'",
    ] {
        let ran = remote(script);
        assert_eq!(ran.stdout, csv(&site, script), "{}", ran.stderr);
    }
    std::os::unix::fs::symlink(site.path("private/pay.csv"), site.path("data/link.txt")).unwrap();
    for script in [
        "TABLE 'private/pay.csv'",
        "SUMMARIZE 'data/../private'",
        "TABLE '*/pay.csv'",
        "TABLE 'data/link.txt'",
    ] {
        let refused = remote(script);
        assert_eq!((refused.code, refused.stdout.as_str()), (1, ""), "{script}");
        assert!(refused.stderr.contains("security.paths.allow"), "{script}: {}", refused.stderr);
    }
}

#[test]
fn markdown_has_tables_and_code_blocks() {
    let script = "SELECT id, amount, `day` FROM 'data/orders.csv' WHERE id < 3; EXPLAIN SELECT 1";
    let printed = shop().stdout(&["sql", "--output", "markdown", "-e", script]);
    let table = "| id | amount | day |\n| ---: | ---: | --- |\n| 1 | 9.5 | 2026-01-01 |\n| 2 | *NULL* | 2026-01-02 |\n";
    assert!(
        printed.starts_with(&format!("{table}\n````\n== ")) && printed.ends_with("\n````\n"),
        "{printed}"
    );
}
