//! Runs the example program `totals` on YARN.

use thalweg_integration::{
    binary::built,
    wait,
    yarn::{Gateway, Yarn},
    yarn_drill::new_directory,
};

use super::ONE_JOB_MANAGER;

/// In a container the executable is called `thalweg`, so only a variable can choose the example.
const EXAMPLE: [&str; 2] = [
    "-Dcontainerized.master.env.THALWEG_EXAMPLE=totals",
    "-Dcontainerized.taskmanager.env.THALWEG_EXAMPLE=totals",
];

/// Returns a gateway that runs the example, and the directory with its `in`.
async fn totals(yarn: &Yarn) -> (Gateway<'_>, String) {
    let mut gateway = Gateway::new(yarn, &built("thalweg-examples")).unwrap();
    gateway.environment.insert("THALWEG_EXAMPLE".to_owned(), "totals".to_owned());
    let directory = new_directory();
    yarn.hdfs.client().put(&format!("{directory}/in/rows.csv"), "a,1\nb,10\n".into()).await.unwrap();
    (gateway, directory)
}

fn files(directory: &str) -> [String; 2] {
    [format!("-Pinput=hdfs://{directory}/in"), format!("-Poutput=hdfs://{directory}-out")]
}

#[tokio::test]
async fn a_program_is_its_own_application() {
    let yarn = Yarn::shared();
    let (gateway, directory) = totals(yarn).await;
    let [input, output] = files(&directory);
    let run = ["run", "-t", "yarn-application", "-p", "2", ONE_JOB_MANAGER, &input, &output];
    let output = gateway.succeed(&[&run[..], &EXAMPLE].concat()).await.unwrap();
    let report = yarn.application(output.application_id().unwrap()).wait_for_end("SUCCEEDED").await.unwrap();
    assert_eq!(report["name"], "totals");
    assert_eq!(yarn.lines(&format!("{directory}-out")).await.unwrap(), ["a,1", "b,10"]);
}

#[tokio::test]
async fn a_session_with_the_right_runs_an_uploaded_program_at_once_and_on_a_schedule() {
    let yarn = Yarn::shared();
    let (program, directory) = totals(yarn).await;
    let operator = super::gateway(yarn);
    let options = [ONE_JOB_MANAGER, "-Dsecurity.user-code.enabled=true"];
    let session = operator.session(&[options, EXAMPLE].concat()).await.unwrap();
    let [input, output] = files(&directory);
    let ran = program.succeed(&["run", "-yid", &session.id, "-p", "1", &input, &output]).await.unwrap();
    assert!(ran.stderr.contains("uploading `thalweg`"), "{ran:?}");
    assert_eq!(yarn.lines(&format!("{directory}-out")).await.unwrap(), ["a,1", "b,10"]);

    let output = format!("{output}-nightly");
    let add = ["schedule", "add", "nightly", "--cron", "@yearly", "-yid", &session.id, &input, &output];
    let added = program.succeed(&add).await.unwrap();
    assert!(!added.stderr.contains("uploading"), "{added:?}");
    operator.succeed(&["schedule", "trigger", "nightly", "-yid", &session.id]).await.unwrap();
    let runs = ["schedule", "runs", "nightly", "-yid", &session.id];
    let has_finished = async || Ok(operator.succeed(&runs).await?.stdout.contains("FINISHED"));
    wait::until("the scheduled run", has_finished).await.unwrap();
    assert_eq!(yarn.lines(&format!("{directory}-out-nightly")).await.unwrap(), ["a,1", "b,10"]);
    operator.stop(&session).await.unwrap();
}
