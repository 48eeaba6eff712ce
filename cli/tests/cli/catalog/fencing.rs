//! A former leader changes no external catalog.

use std::sync::{Arc, Barrier, Mutex};

use super::serve;
use crate::{quorum::Quorum, site::wait_until};

#[test]
fn a_leader_that_was_paused_within_ddl_does_not_complete_it() {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let paused = Arc::new(Barrier::new(2));
    let catalog =
        serve("200 OK".to_owned(), r#"{"identifiers": [], "overrides": {}, "defaults": {}}"#.to_owned(), {
            let requests = requests.clone();
            let paused = paused.clone();
            move |line| {
                requests.lock().unwrap().push(line.to_owned());
                if line.contains("/tables") && count(&requests, "/tables") == 1 {
                    paused.wait();
                }
            }
        });
    let quorum = Quorum::new();
    let members = quorum.start_three();
    let script = format!(
        "-- @cron @daily
         CREATE CATALOG lake WITH ('type' = 'iceberg', 'catalog-type' = 'rest', 'uri' = 'http://{catalog}');
         DROP DATABASE IF EXISTS lake.staging; IF TRUE THEN; END IF;"
    );
    quorum.site.write("drop.sql", &script);
    quorum.succeed(&["schedule", "apply", "-f", "drop.sql", "--paused"]);
    let leader = &members[quorum.leader() - 1];
    quorum.succeed(&["schedule", "trigger", "drop"]);
    wait_until("the listing", || count(&requests, "/tables"), |count| *count > 0);

    leader.signal(libc::SIGSTOP);
    wait_until("the next leader's request", || count(&requests, "DELETE"), |count| *count > 0);
    paused.wait();
    leader.signal(libc::SIGCONT);
    leader.wait_for_output("leaving a script for the next leader");
    assert_eq!(count(&requests, "DELETE"), 1);
}

fn count(requests: &Mutex<Vec<String>>, part: &str) -> usize {
    requests.lock().unwrap().iter().filter(|line| line.contains(part)).count()
}
