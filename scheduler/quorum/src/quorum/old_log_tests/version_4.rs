//! Checks that format 4 is read as it was first written.

use serde_json::json;
use thalweg_graph::{JobId, JobStatus};
use thalweg_scheduler_schedules::schedules::{RunStatus, WrittenFiles};

use super::{
    Command, Format,
    version_3::{attempt, change, check_log},
};

const VERSION_4: &str = "src/quorum/old_log_v4.hex";

#[test]
fn the_requests_of_an_earlier_build_are_read() {
    let schedule = json!({ "name": "orders", "script": "a;b", "cron": "0 0 * * *" });
    let create = json!({ "Create": { "schedule": schedule, "by": "token ci", "paused": true, "at": 5 } });
    let trigger = json!({ "Trigger": { "schedule": "orders", "time": 0, "key": "k", "parameters": { "n": "1" }, "at": 6 } });
    let key = json!({ "key": 1, "request": 2 });
    let mut commands = vec![
        change(json!({ "Checked": { "based_on": { "orders": null }, "command": create } })),
        change(json!({ "Once": { "schedule": "orders", "key": key, "commands": [trigger], "at": 6 } })),
    ];
    commands.extend(attempt(1, 0, &[("a", JobStatus::Finished), ("b", JobStatus::Failed)]));
    let Command::EndJob { files, .. } = &mut commands[3] else { panic!("the first job has no end") };
    *files = Some(WrittenFiles {
        job: JobId(10).to_string(),
        paths: vec!["/staged".to_owned()],
        count: 2,
        has_other_rows: false,
    });
    let state = check_log(VERSION_4, commands, Format::Requests);
    assert_eq!(state.schedules().get("orders").unwrap().ends, [(RunStatus::Failed, 1)].into());
}
