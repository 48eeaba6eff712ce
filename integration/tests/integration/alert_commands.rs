//! Commands as targets of alerts: what they are given, and what happens if they fail or hang.

use std::{fs, path::Path};

use serde_json::Value;
use thalweg_integration::alerts::{
    AlertFixture, BAD_NUMBER, config, is_delivered, outcomes, text, was_tried,
};

/// Writes a shell script that runs in `folder`, and returns its entry for the operator's list.
fn listed(folder: &Path, name: &str, script: &str) -> String {
    let path = folder.join(name);
    fs::write(&path, format!("cd {}\n{script}\n", folder.display())).unwrap();
    format!("{name}=/bin/sh {}", path.display())
}

#[tokio::test]
async fn a_command_gets_the_message_and_nothing_of_the_job_managers_environment() {
    let folder = tempfile::tempdir().unwrap();
    let entry = listed(folder.path(), "keep", "cat >input; env >environment; echo \"$@\" >arguments");
    let mut config = config(&[("commands", &format!("{entry} --team $HOME"))]);
    config.environment.push(("A_PASSWORD".to_owned(), "s3cret".to_owned()));
    let fixture = AlertFixture::start(config).await;
    fixture.add(&["failure"], &["command:keep"]).await;
    let run = fixture.run_when(fixture.trigger().await, is_delivered).await;

    let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
    let message: Value = serde_json::from_str(&read("input")).unwrap();
    assert_eq!((&message["id"], &message["run"]), (&run["notices"][0]["id"], &run["run"]));
    assert!(text(&message["reason"]).contains(BAD_NUMBER), "{message}");
    let environment = read("environment");
    assert!(environment.contains("THALWEG_NOTICE_EVENT=failure\n"), "{environment}");
    assert!(!environment.contains("s3cret"), "{environment}");
    assert_eq!(read("arguments"), "--team $HOME\n", "no shell has read the arguments");
}

#[tokio::test]
async fn a_failing_command_says_why_and_a_hanging_one_is_killed_with_its_children() {
    let folder = tempfile::tempdir().unwrap();
    let entries = [
        listed(folder.path(), "fail", "seq 100000 >&2; echo 'no pager is on duty' >&2; exit 3"),
        // Only the first attempt hangs, and the child ends by itself if this test fails.
        listed(folder.path(), "hang", "test -e child && exit 4; sleep 300 & echo $! >child; wait"),
    ];
    let fixture = AlertFixture::start(config(&[("commands", &entries.join(", ")), ("timeout", "5 s")])).await;
    fixture.add(&["failure"], &["command:fail", "command:hang"]).await;
    let run = fixture.run_when(fixture.trigger().await, was_tried).await;
    assert!(
        outcomes(&run).contains(&"PENDING it ended with exit status: 3: no pager is on duty".to_owned()),
        "{run}"
    );
    assert!(fixture.cluster.logs().contains("it was killed, because it did not end within 5s"));

    let child = fs::read_to_string(folder.path().join("child")).unwrap();
    let state = async || fs::read_to_string(format!("/proc/{}/stat", child.trim())).ok();
    fixture.wait_until(state, |stat| stat.as_ref().is_none_or(|stat| stat.contains(") Z "))).await;
}
