//! Runs functions in Python and Java on YARN, with shipped files and files on HDFS.

use std::{fs, process::Command};

use thalweg_integration::{cache, checkout, yarn::Yarn, yarn_drill::new_directory};

use super::{ONE_JOB_MANAGER, gateway};

/// Packs an interpreter, a module, a data file and a class, and deletes the originals.
const PACK: &str = r#"
set -e
mkdir sources && cd sources
printf '#!/bin/sh\nFROM=archive exec "%s" "$@"\n' "$PYTHON" >python && chmod +x python
tar -czf ../env.tgz python
echo 'def rate(): return open("data/rate.txt").read()' >rates.py && printf 7 >rate.txt
"$PYTHON" -m zipfile -c ../rates.zip rates.py
"$PYTHON" -m zipfile -c ../data.zip rate.txt
echo 'public class Twice extends org.apache.flink.table.functions.ScalarFunction {
  public Integer eval(Integer n) { return 2 * n; }
}' >Twice.java
javac --release 8 -cp "$HOST_JAR" Twice.java
"$PYTHON" -m zipfile -c ../twice.jar Twice.class
cd .. && rm -r sources
"#;

const SHOP: &str = r#"
import os, rates
def label(n: int) -> str: return f"{os.environ['FROM']} {rates.rate()} {n}"
"#;

#[tokio::test]
async fn functions_get_their_dependencies_from_shipped_files_and_from_hdfs() {
    let (yarn, directory) = (Yarn::shared(), new_directory());
    let gateway = gateway(yarn);
    let mut pack = Command::new("sh");
    pack.args(["-c", PACK]).current_dir(gateway.home());
    pack.env("PYTHON", cache::folder().join("python-tools/bin/python"));
    assert!(
        pack.env("HOST_JAR", checkout::root().join("user-code/functions/java/host.jar"))
            .status()
            .unwrap()
            .success()
    );
    for name in ["rates.zip", "data.zip", "twice.jar"] {
        let content = fs::read(gateway.home().join(name)).unwrap();
        yarn.hdfs.client().put(&format!("{directory}/{name}"), content).await.unwrap();
    }
    let script = format!(
        "SET 'python.files' = 'shop.py, hdfs://{directory}/rates.zip';
         SET 'python.archives' = 'env.tgz, hdfs://{directory}/data.zip#data';
         SET 'python.executable' = 'env.tgz/python';
         CREATE FUNCTION label AS 'shop.label' LANGUAGE PYTHON;
         CREATE FUNCTION twice AS 'Twice' USING JAR 'hdfs://{directory}/twice.jar';
         SELECT label(twice(n)) AS labelled FROM (VALUES (21)) AS t (n);"
    );
    gateway.write("shop.py", SHOP).unwrap();
    gateway.write("job.sql", script).unwrap();

    // The worker gets a container of its own, so both kinds of container must find the files.
    let options = [ONE_JOB_MANAGER, "-Dyarn.appmaster.slots=0", "-Dyarn.ship-files=shop.py;env.tgz"];
    let run = ["run", "-t", "yarn-application", "-p", "1", "-o", "csv", "job.sql"];
    let output = gateway.succeed(&[&run[..], &options].concat()).await.unwrap();
    assert!(output.stdout.contains("labelled\narchive 7 42\n"), "{output:?}");
    yarn.application(output.application_id().unwrap()).wait_for_end("SUCCEEDED").await.unwrap();
}
