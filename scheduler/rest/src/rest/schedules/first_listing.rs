//! Delays the answer to a saved schedule until its source has been listed.
//!
//! The first listing has only the modification times to tell new files from old ones. It would take a file for old
//! that the caller moves in right after the answer.

use std::time::Duration;

use thalweg_scheduler_schedules::schedules::Schedules;
use tokio::time::{Instant, sleep};

use crate::rest::api::Api;

const TIMEOUT: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_millis(20);

/// Returns a warning for each of these schedules whose first listing fails or takes too long.
pub async fn wait(api: &Api, mut names: Vec<String>) -> Vec<String> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let asked = names.clone();
        let unlisted = move |all: &Schedules| {
            let records = asked.iter().filter_map(|name| all.get(name));
            Vec::from_iter(records.filter(|record| record.awaits_first_listing()).cloned())
        };
        // The schedules are saved, so a lost leadership must not fail the request.
        let Ok(records) = api.dispatcher.read_schedules(unlisted).await else { break };
        names = records.iter().map(|record| record.schedule.name.clone()).collect();
        if records.iter().all(|record| record.arrivals.problem().is_some()) || Instant::now() >= deadline {
            break;
        }
        sleep(INTERVAL).await;
    }
    let warning = |name: &String| {
        format!(
            "the first condition of `{name}` has not been listed yet; until it has, a file that is moved in with \
             an older modification time starts no run"
        )
    };
    names.iter().map(warning).collect()
}
