//! A task's health check (`checks/health_checker.cpp`).

use std::{sync::atomic::Ordering, time::Duration};

use serde_json::Value;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout},
};

use super::{Launch, command};
use crate::wire::Fields as _;

/// The real checker knows no other address, so a task that listens only on its host's name is unhealthy.
const ADDRESS: &str = "127.0.0.1";

/// Reports each failure and each recovery, and returns when the task must be killed.
pub async fn watch(launch: &Launch, report: impl Fn(bool)) {
    let check = &launch.info["health_check"];
    if check.is_null() {
        return std::future::pending().await;
    }
    let seconds = |field: &str, default| {
        Duration::try_from_secs_f64(check[field].as_f64().unwrap_or(default)).unwrap_or(Duration::MAX)
    };
    let (start, mut has_succeeded, mut failures) = (Instant::now(), false, 0);
    sleep(seconds("delay_seconds", 15.0)).await;
    loop {
        let is_healthy = timeout(seconds("timeout_seconds", 20.0), probe(launch, check)).await == Ok(true);
        let is_excused = launch.host.is_paused.load(Ordering::Relaxed)
            || (!has_succeeded && start.elapsed() <= seconds("grace_period_seconds", 10.0));
        if is_healthy {
            if !has_succeeded || failures > 0 {
                report(true);
            }
            (has_succeeded, failures) = (true, 0);
        } else if !is_excused {
            failures += 1;
            report(false);
            if failures >= check["consecutive_failures"].as_u64().unwrap_or(3) {
                return;
            }
        }
        sleep(seconds("interval_seconds", 10.0)).await;
    }
}

async fn probe(launch: &Launch, check: &Value) -> bool {
    match check["type"].text() {
        "TCP" => TcpStream::connect(format!("{ADDRESS}:{}", check["tcp"]["port"])).await.is_ok(),
        "HTTP" => {
            let (http, client) = (&check["http"], &launch.host.client);
            let scheme = http["scheme"].as_str().unwrap_or("http");
            let url = format!("{scheme}://{ADDRESS}:{}{}", http["port"], http["path"].text());
            client
                .get(url)
                .send()
                .await
                .is_ok_and(|response| (200..400).contains(&response.status().as_u16()))
        }
        _ => match command::spawn(launch, &check["command"]).await {
            Ok(mut group) => group.child.wait().await.is_ok_and(|status| status.success()),
            Err(_) => false,
        },
    }
}
