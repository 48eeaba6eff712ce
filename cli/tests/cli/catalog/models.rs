//! Models in a lasting catalog, and the jobs that train and apply them.

use std::fs;

use super::{PASSWORD, Shell, assert_hidden_in, cluster::Cluster, write_key};
use crate::site::{Site, wait_until};

/// Returns a script that teaches the lasting model `line` to multiply by `slope`.
fn training(slope: u32) -> String {
    format!(
        "USE CATALOG thalweg; CREATE OR REPLACE MODEL line
         WITH ('algorithm' = 'linear-regression', 'label' = 'y', 'versions-retained' = '2')
         AS SELECT x, x * {slope} AS y FROM (VALUES (1), (2), (3)) t (x);"
    )
}

fn prediction(model: &str) -> String {
    format!(
        "SELECT CAST(ROUND(prediction) AS INT)
         FROM ML_PREDICT((SELECT 10 AS x), MODEL {model}, DESCRIPTOR(x));"
    )
}

fn names(site: &Site, folder: &str) -> Vec<String> {
    let files = fs::read_dir(site.path(folder)).into_iter().flatten().flatten();
    let mut names: Vec<_> = files.map(|file| file.file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn start(site: &Site, arguments: &[&str]) -> String {
    site.stdout(&[&["run", "-d"], arguments].concat()).split_whitespace().next_back().unwrap().to_owned()
}

#[test]
fn a_model_in_a_folder_keeps_its_newest_versions_and_hides_its_secret() {
    let site = Site::new();
    site.configure("table.catalog.dir: $SITE/catalogs\nsecurity.catalog.key-file: $SITE/key");
    write_key(&site, "a key of sixteen characters");
    let shell = Shell { site: &site, flags: Vec::new() };
    [2, 3, 4].into_iter().for_each(|slope| drop(shell.rows(&training(slope))));
    assert_eq!(shell.rows(&prediction("line")), ["40"]);
    let versions = names(&site, "catalogs/thalweg/models/default/line-0");
    assert_eq!(Vec::from_iter(versions.iter().map(|name| &name[..9])), ["v00000002", "v00000003"]);

    shell.refuses("DROP MODEL line", "to change the lasting model `thalweg.default.line`");
    shell.rows("USE CATALOG thalweg; ALTER MODEL line RENAME TO steep");
    shell.rows(&training(5));
    assert_eq!([shell.rows(&prediction("steep")), shell.rows(&prediction("line"))], [["40"], ["50"]]);
    let own = training(6).replace("USE CATALOG thalweg;", "");
    assert_eq!(shell.rows(&format!("{own} {}", prediction("line"))), ["60"]);
    assert_eq!(names(&site, "tmp"), [""; 0]);
    let view = format!("{own} CREATE VIEW thalweg.`default`.v AS {}", prediction("line"));
    shell.refuses(&view, "a lasting view cannot use model");

    shell.rows(&format!(
        "USE CATALOG thalweg; CREATE MODEL chat INPUT (a STRING) OUTPUT (b STRING)
         WITH ('provider' = 'openai', 'endpoint' = 'http://127.0.0.1:1/chat/completions', 'model' = 'm',
           'max-tokens' = '9', 'api-key' = '{PASSWORD}');"
    ));
    let shown = shell.rows("SHOW CREATE MODEL chat").concat();
    assert!(shown.contains("'api-key' = '******'") && shown.contains("'max-tokens' = '9'"), "{shown}");
    assert_hidden_in(&site.path("catalogs"));
    let redirect =
        "USE CATALOG thalweg; ALTER MODEL chat SET ('endpoint' = 'http://127.0.0.1:2/chat/completions')";
    shell.refuses(redirect, "was given for another address");
    assert_eq!(shell.rows("SHOW MODELS"), ["chat", "line", "steep"]);
}

#[test]
fn the_client_warns_of_ignored_requests_and_of_categories_that_trees_leave_out() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let script = format!(
        "CREATE MODEL chat INPUT (a STRING) OUTPUT (b STRING)
         WITH ('provider' = 'openai', 'endpoint' = 'http://{}/chat/completions', 'model' = 'm',
           'timeout' = '10 ms', 'error-handling-strategy' = 'IGNORE');
         SELECT b FROM ML_PREDICT((SELECT 'hi' AS a), MODEL chat, DESCRIPTOR(a));
         CREATE MODEL trees WITH ('algorithm' = 'boosted-trees', 'label' = 'y', 'max-iterations' = '1')
         AS SELECT * FROM (VALUES ('a', 1E0), ('b', 2E0)) t (shop, y);",
        silent.local_addr().unwrap()
    );
    let output = Site::new().run(&["sql", "-e", &script]);
    assert_eq!(output.code, 0, "{}", output.stderr);
    for warning in ["its rows get NULL", "2 of 2 rows count as missing"] {
        assert!(output.stderr.contains(warning), "{}", output.stderr);
    }
}

#[test]
fn a_model_needs_an_allowed_path_and_onnx_its_library() {
    let site = Site::new();
    site.configure("security.paths.allow: $SITE/models");
    // A model with nothing but its `ir_version`.
    site.write("models/m.onnx", "\x08\x07");
    let shell = Shell { site: &site, flags: Vec::new() };
    let elsewhere =
        training(2).replace("USE CATALOG thalweg;", "").replace("'label'", "'path' = 'other', 'label'");
    shell.refuses(&elsewhere, "security.paths.allow");
    shell.refuses(&elsewhere.replace("other", "models/m.onnx"), "must name a folder");
    let onnx = |path: &str| {
        let with = format!("WITH ('provider' = 'onnx', 'path' = '{path}')");
        format!("CREATE MODEL m INPUT (x FLOAT) OUTPUT (prediction FLOAT) {with}; {}", prediction("m"))
    };
    shell.refuses(&onnx("other/m.onnx"), "security.paths.allow");
    for library in [String::new(), site.path("models/m.onnx").display().to_string()] {
        let ran = site
            .command(&["sql", "-e", &onnx("models/m.onnx")])
            .env("ORT_DYLIB_PATH", library)
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.code() == Some(1) && stderr.contains("cannot load ONNX Runtime"), "{stderr}");
        assert!(!stderr.contains("job failed"), "the log repeats the error: {stderr}");
    }
}

#[test]
fn a_running_job_uses_what_a_schedule_retrains_and_the_model_survives_a_restart() {
    let cluster = Cluster::new();
    let (site, shell) = (&cluster.site, cluster.shell());
    let directory = format!("-Dtable.model.dir={}", site.path("models").display());
    let processes = cluster.start(&[&directory]);
    shell.rows(&training(2));
    shell.refuses(&training(2).replace("USE CATALOG thalweg;", ""), "`path`. To train the lasting model");
    site.write(
        "score.sql",
        "CREATE TABLE ticks (n INT, x AS 10) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
         CREATE TABLE scores (score STRING) WITH ('connector' = 'print');
         INSERT INTO scores SELECT 'score ' || CAST(CAST(ROUND(prediction) AS INT) AS STRING)
         FROM ML_PREDICT(TABLE ticks, MODEL line, DESCRIPTOR(x), MAP['refresh-interval', '50 ms']);",
    );
    let job = start(site, &["-p", "1", "score.sql"]);
    processes[1].wait_for_output("score 20");

    // A version that cannot be read does not end the job.
    site.write(&format!("models/thalweg/default/line-0/v00000007-{job}.json"), "{");
    processes[1].wait_for_output("cannot refresh the model");
    site.write("retrain.sql", &training(3));
    site.stdout(&["schedule", "add", "retrain", "retrain.sql", "--cron", "@yearly"]);
    site.stdout(&["schedule", "trigger", "retrain"]);
    processes[1].wait_for_output("score 30");
    wait_until("the run", || site.stdout(&["schedule", "runs", "retrain"]), |runs| runs.contains("FINISHED"));
    site.stdout(&["cancel", &job]);

    drop(processes);
    let _processes = cluster.start(&[]);
    assert_eq!(shell.rows(&prediction("line")), ["30"]);
}

#[test]
fn online_training_goes_on_from_a_savepoint() {
    let cluster = Cluster::new();
    let (site, shell, _processes) = (&cluster.site, cluster.shell(), cluster.start(&[]));
    site.write("rows/1.csv", &String::from_iter((0..300).map(|x| format!("{},{}\n", x % 20, x % 20 * 2))));
    site.write(
        "learn.sql",
        "SET 'execution.checkpointing.interval' = '100 ms';
         CREATE TABLE pairs (x INT, y INT)
         WITH ('connector' = 'filesystem', 'path' = '$SITE/rows', 'format' = 'csv',
           'source.monitor-interval' = '50 ms');
         CREATE OR REPLACE MODEL thalweg.`default`.line
         WITH ('algorithm' = 'linear-regression', 'label' = 'y', 'online' = 'true', 'path' = '$SITE/line')
         AS SELECT * FROM pairs;",
    );
    let wait_for_rows = |count: u32| {
        let summary = || {
            site.run(
                &[&["sql", "-o", "csv", "-e", "DESCRIBE MODEL EXTENDED line"], &shell.flags[..]].concat(),
            )
        };
        wait_until(
            "a version",
            || summary().stdout,
            |summary| summary.contains(&format!("\nrows,{count}\n")),
        );
    };
    let refused = site.run(&["run", "-D", "execution.checkpointing.dir=", "learn.sql"]);
    assert!(refused.stderr.contains("`execution.checkpointing.dir` cannot be"), "{}", refused.stderr);
    assert_eq!(shell.rows("SHOW MODELS"), [""; 0]);
    let job = start(site, &["-p", "2", "learn.sql"]);
    wait_for_rows(300);
    let savepoints = site.path("savepoints").display().to_string();
    site.stdout(&["stop", "--savepointPath", &savepoints, &job]);

    // Only the savepoint knows the first rows now.
    fs::remove_file(site.path("rows/1.csv")).unwrap();
    site.write("rows/2.csv", "1,2\n2,4\n");
    let savepoint = format!("{savepoints}/{}", names(site, "savepoints")[0]);
    let script = fs::read_to_string(site.path("learn.sql")).unwrap();
    site.write("unless.sql", &script.replace("OR REPLACE MODEL", "MODEL IF NOT EXISTS"));
    let skipped = site.run(&["run", "-s", &savepoint, "unless.sql"]);
    assert!(skipped.stderr.contains("would not go on from the savepoint"), "{}", skipped.stderr);
    start(site, &["-p", "1", "-s", &savepoint, "learn.sql"]);
    wait_for_rows(302);
    assert_eq!(shell.rows(&prediction("line")), ["20"]);
}

#[test]
fn info_plans_a_script_that_applies_the_model_that_it_trains() {
    let site = Site::new();
    let training =
        training(2).replace("USE CATALOG thalweg;", "").replace("'label'", "'path' = 'line', 'label'");
    site.write("script.sql", &(training + &prediction("line")));
    assert!(site.stdout(&["info", "script.sql"]).contains("ML_PREDICT"));
    assert!(!site.path("line").exists());
}
