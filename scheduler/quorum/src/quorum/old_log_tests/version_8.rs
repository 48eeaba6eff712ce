//! Checks that format 8 is read as it was first written.

use serde_json::{from_value, json};
use thalweg_scheduler_core::clock::Timestamp;
use thalweg_scheduler_schedules::schedules::Command::{Arrive, Create, Suspend};

use super::{Command, Format, version_3::check_log};

#[test]
fn the_restored_schedules_of_an_earlier_build_are_read() {
    let at = Timestamp(200_000);
    let schedule =
        json!({ "name": "load", "script": "SELECT 1", "when": [{ "kind": "exists", "path": "/in/*" }] });
    let report = json!({
        "basis": [at, 1], "gone": [], "new": [[null, { "kind": "path", "path": "/in/a" }]], "may_have_run": true,
    });
    let suspend = |only_run| Suspend { schedule: "load".to_owned(), left_out: 0, only_run, at };
    let log = [
        Create { schedule: from_value(schedule).unwrap(), by: String::new(), paused: false, at },
        suspend(None),
        suspend(Some(1)),
        Arrive { schedule: "load".to_owned(), report: from_value(report).unwrap(), at },
    ];
    let log = Vec::from(log.map(Command::Schedule));
    assert!(log[2..].iter().all(|command| Format::of_command(command) == Format::Restores));
    check_log("src/quorum/old_log_v8.hex", log, Format::Restores);
}
